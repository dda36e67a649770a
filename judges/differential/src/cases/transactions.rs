//! Committing and aborting transactions, and invalid requests in them.

use ottla_wire::api::ApiKey::{
    AddOffsetsToTxn, AddPartitionsToTxn, DescribeTransactions, EndTxn, Fetch, FindCoordinator,
    InitProducerId, ListOffsets, ListTransactions, OffsetFetch, Produce, TxnOffsetCommit,
};
use serde_json::{Value, json};

use super::{Script, script};
use crate::answer::Answer;
use crate::play::{Play, produce_body};

pub(super) const SCRIPTS: &[Script] = &[
    script("lifecycle of transactions", InitProducerId, lifecycle),
    script("lifecycle of transactions", AddPartitionsToTxn, lifecycle),
    script("lifecycle of transactions", AddOffsetsToTxn, lifecycle),
    script("lifecycle of transactions", TxnOffsetCommit, lifecycle),
    script("lifecycle of transactions", EndTxn, lifecycle),
    script("lifecycle of transactions", Produce, lifecycle),
    script("transactions by state", ListTransactions, listed),
    script("transactions of unknown producers", EndTxn, unknown_producers),
    script("fenced producers", InitProducerId, fenced),
];

/// The maximum of both nodes. A shorter timeout may expire while other scripts run. Each node aborts such transactions
/// at its next check, so that the two would differ for a while.
pub(super) const TIMEOUT_MS: i32 = 900_000;

/// Finds the transaction coordinator and saves the producer's id and epoch.
pub(super) fn begin(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    let find = json!({ "key": "x@", "keyType": 1, "coordinatorKeys": ["x@"] });
    play.until(FindCoordinator, find, "/coordinators/0/errorCode", &json!(0))?;
    let body = json!({
        "transactionalId": "x@", "transactionTimeoutMs": TIMEOUT_MS, "producerId": -1, "producerEpoch": -1,
    });
    let answers = play.ask(InitProducerId, body)?;
    play.keep("producer", &answers, "/producerId")?;
    play.keep("epoch", &answers, "/producerEpoch")
}

/// Two records of the producer, from this sequence on.
fn records(sequence: i32) -> Value {
    json!({ "$transactional": { "producer": "$producer", "epoch": "$epoch", "sequence": sequence } })
}

pub(super) fn produce(play: &mut Play<'_, '_>, partition: i32, sequence: i32) -> anyhow::Result<[Answer; 2]> {
    let mut body = produce_body("t", partition, -1, records(sequence));
    body["transactionalId"] = json!("x@");
    play.ask(Produce, body)
}

pub(super) fn add(play: &mut Play<'_, '_>, topics: &Value) -> anyhow::Result<()> {
    let body = json!({
        "v3AndBelowTransactionalId": "x@",
        "v3AndBelowProducerId": "$producer",
        "v3AndBelowProducerEpoch": "$epoch",
        "v3AndBelowTopics": topics,
        "transactions": [{
            "transactionalId": "x@", "producerId": "$producer", "producerEpoch": "$epoch", "topics": topics,
        }],
    });
    play.ask(AddPartitionsToTxn, body).map(drop)
}

/// The producer's id and epoch with further fields.
pub(super) fn of(more: Value) -> Value {
    let mut body = json!({ "transactionalId": "x@", "producerId": "$producer", "producerEpoch": "$epoch" });
    if let (Some(body), Value::Object(more)) = (body.as_object_mut(), more) {
        body.extend(more);
    }
    body
}

fn commit_offset(play: &mut Play<'_, '_>, offset: i64) -> anyhow::Result<()> {
    play.ask(AddOffsetsToTxn, of(json!({ "groupId": "g@" })))?;
    let partition = json!({ "partitionIndex": 0, "committedOffset": offset, "committedMetadata": "m" });
    let topics = json!([{ "name": "t@", "topicId": "$t", "partitions": [partition] }]);
    play.ask(TxnOffsetCommit, of(json!({ "groupId": "g@", "topics": topics, "generationId": -1 }))).map(drop)
}

/// Fetches the partition with both isolation levels, and the group's offset.
pub(super) fn read_with_both_isolation_levels(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    for isolation in [0, 1] {
        let partition = json!({
            "partition": 0, "currentLeaderEpoch": -1, "fetchOffset": 0, "partitionMaxBytes": 1_000_000,
        });
        let topics = json!([{ "topic": "t@", "topicId": "$t", "partitions": [partition] }]);
        let body = json!({
            "replicaId": -1, "maxBytes": 1_000_000, "isolationLevel": isolation, "topics": topics,
        });
        play.ask(Fetch, body)?;
        let topics = json!([{ "name": "t@", "topicId": "$t", "partitionIndexes": [0] }]);
        let groups = json!([{ "groupId": "g@", "memberEpoch": -1, "topics": topics }]);
        play.ask(OffsetFetch, json!({ "groups": groups, "requireStable": isolation == 1 }))?;
    }
    play.ask(DescribeTransactions, json!({ "transactionalIds": ["x@", "absent@", ""] })).map(drop)
}

/// Ends the transaction and waits until the last stable offset is `stable`.
pub(super) fn end(play: &mut Play<'_, '_>, committed: bool, stable: i64) -> anyhow::Result<()> {
    let answers = play.ask(EndTxn, of(json!({ "committed": committed })))?;
    // From version 5 on, the response has the producer's next id and epoch (KIP-890).
    if answers.iter().all(|answer| answer.field("/producerEpoch").as_i64().is_some_and(|epoch| epoch >= 0)) {
        play.keep("producer", &answers, "/producerId")?;
        play.keep("epoch", &answers, "/producerEpoch")?;
    }
    let partition = json!({ "partitionIndex": 0, "timestamp": -1, "currentLeaderEpoch": -1 });
    let topics = json!([{ "name": "t@", "partitions": [partition] }]);
    let body = json!({ "replicaId": -1, "isolationLevel": 1, "topics": topics });
    play.until(ListOffsets, body, "/topics/0/partitions/0/offset", &json!(stable))?;
    let state = if committed { "CompleteCommit" } else { "CompleteAbort" };
    let body = json!({ "transactionalIds": ["x@"] });
    let pointer = "/transactionStates/0/transactionState";
    play.until(DescribeTransactions, body, pointer, &json!(state)).map(drop)
}

fn lifecycle(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 2)?;
    play.coordinator("g@")?;
    begin(play)?;
    read_with_both_isolation_levels(play)?;
    let topics = json!([{ "name": "t@", "partitions": [0, 1] }]);
    let (mut stable, mut sequence) = (0, 0);
    for committed in [true, false] {
        add(play, &topics)?;
        add(
            play,
            &json!([{ "name": "t@", "partitions": [0, 9] }, { "name": "absent@", "partitions": [0] }]),
        )?;
        produce(play, 0, sequence)?;
        commit_offset(play, 7 + stable)?;
        read_with_both_isolation_levels(play)?;
        stable += 3;
        end(play, committed, stable)?;
        read_with_both_isolation_levels(play)?;
        // A new epoch starts with sequence 0.
        sequence = if play.version(EndTxn)? >= 5 { 0 } else { sequence + 2 };
    }
    play.ask(EndTxn, of(json!({ "committed": false })))?;
    Ok(())
}

fn listed(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    begin(play)?;
    add(play, &json!([{ "name": "t@", "partitions": [0] }]))?;
    for body in [
        json!({ "stateFilters": ["nonsense"], "producerIdFilters": ["$producer"] }),
        json!({ "stateFilters": ["Ongoing"], "producerIdFilters": ["$producer"] }),
        json!({ "stateFilters": ["ongoing", ""], "producerIdFilters": ["$producer"] }),
        json!({ "stateFilters": ["Empty"], "producerIdFilters": ["$producer"] }),
        json!({ "producerIdFilters": ["$producer", -1] }),
        json!({ "producerIdFilters": ["$producer"], "durationFilter": 0 }),
        json!({ "producerIdFilters": ["$producer"], "durationFilter": 3_600_000 }),
        json!({ "producerIdFilters": ["$producer"], "transactionalIdPattern": "x.*" }),
        json!({ "producerIdFilters": ["$producer"], "transactionalIdPattern": "y.*" }),
        json!({ "producerIdFilters": ["$producer"], "transactionalIdPattern": "(" }),
        json!({ "producerIdFilters": ["$producer"], "transactionalIdPattern": "" }),
    ] {
        play.ask(ListTransactions, body)?;
    }
    play.ask(EndTxn, of(json!({ "committed": false })))?;
    Ok(())
}

/// Requests with an unknown transactional id, producer id or epoch.
fn unknown_producers(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    play.coordinator("g@")?;
    begin(play)?;
    for (id, producer, epoch) in [
        ("absent@", json!("$producer"), json!("$epoch")),
        ("", json!("$producer"), json!("$epoch")),
        ("x@", json!(12_345_678), json!("$epoch")),
        ("x@", json!("$producer"), json!(7)),
        ("x@", json!("$producer"), json!(-1)),
    ] {
        for committed in [false, true] {
            let body = json!({
                "transactionalId": id, "producerId": producer, "producerEpoch": epoch, "committed": committed,
            });
            play.ask(EndTxn, body)?;
        }
        let body = json!({
            "transactionalId": id, "producerId": producer, "producerEpoch": epoch, "groupId": "g@",
        });
        play.ask(AddOffsetsToTxn, body)?;
    }
    play.ask(EndTxn, of(json!({ "committed": true })))?;
    play.ask(EndTxn, of(json!({ "committed": false })))?;
    Ok(())
}

fn fenced(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    begin(play)?;
    for timeout in [0, -1, 900_001, i32::MAX] {
        let body = json!({
            "transactionalId": "y@", "transactionTimeoutMs": timeout, "producerId": -1, "producerEpoch": -1,
        });
        play.ask(InitProducerId, body)?;
    }
    let init = |producer: Value, epoch: Value| {
        json!({
            "transactionalId": "x@", "transactionTimeoutMs": TIMEOUT_MS, "producerId": producer, "producerEpoch": epoch,
        })
    };
    play.ask(InitProducerId, init(json!("$producer"), json!("$epoch")))?;
    play.ask(InitProducerId, init(json!("$producer"), json!("$epoch")))?;
    play.ask(InitProducerId, init(json!(12_345_678), json!(0)))?;
    play.ask(InitProducerId, init(json!(-1), json!(-1)))?;
    play.ask(InitProducerId, init(json!("$producer"), json!(9)))?;
    // The saved epoch is outdated now.
    produce(play, 0, 0)?;
    add(play, &json!([{ "name": "t@", "partitions": [0] }]))?;
    play.ask(EndTxn, of(json!({ "committed": true })))?;
    Ok(())
}
