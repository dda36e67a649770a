//! Transactions in the way of current clients, where the first record adds a partition to the transaction (KIP-890);
//! producers that restart or are aborted halfway.

use ottla_wire::api::ApiKey::{
    AddOffsetsToTxn, DescribeProducers, DescribeTransactions, EndTxn, InitProducerId, JoinGroup,
    OffsetCommit, Produce, SyncGroup, TxnOffsetCommit, WriteTxnMarkers,
};
use serde_json::{Value, json};

use super::groups::{commit_body, join, join_body, sync_body};
use super::transactions::{TIMEOUT_MS, add, begin, end, of, produce, read_with_both_isolation_levels};
use super::{Script, script};
use crate::play::Play;

pub(super) const SCRIPTS: &[Script] = &[
    script("a transaction without AddPartitionsToTxn", Produce, unannounced),
    script("a transaction without AddPartitionsToTxn", TxnOffsetCommit, unannounced),
    script("a producer that restarts in a transaction", InitProducerId, restarted),
    script("group members that commit in transactions", TxnOffsetCommit, members),
    script("transactions aborted by an admin client", WriteTxnMarkers, aborted),
];

/// From this version on, Produce adds partitions to the transaction (KIP-890).
const ADDS_PARTITIONS: i16 = 12;

fn unannounced(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 2)?;
    play.coordinator("g@")?;
    begin(play)?;
    produce(play, 0, 0)?;
    let partition = json!({ "partitionIndex": 0, "committedOffset": 1, "committedMetadata": "m" });
    let topics = json!([{ "name": "t@", "topicId": "$t", "partitions": [partition] }]);
    play.ask(TxnOffsetCommit, of(json!({ "groupId": "g@", "topics": topics, "generationId": -1 })))?;
    read_with_both_isolation_levels(play)?;
    if play.version(Produce)? >= ADDS_PARTITIONS {
        end(play, true, 3)?;
        read_with_both_isolation_levels(play)?;
    }
    Ok(())
}

fn restarted(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    begin(play)?;
    let init = |producer: &Value, epoch: &Value| {
        json!({
            "transactionalId": "x@", "transactionTimeoutMs": TIMEOUT_MS, "producerId": producer, "producerEpoch": epoch,
        })
    };
    let stranger = init(&json!(-1), &json!(-1));
    let known = init(&json!("$producer"), &json!("$epoch"));
    for body in [&stranger, &known] {
        produce(play, 0, 0)?;
        // The first request aborts the open transaction and must be retried.
        play.ask(InitProducerId, body.clone())?;
        let described = json!({ "transactionalIds": ["x@"] });
        let pointer = "/transactionStates/0/transactionState";
        play.until(DescribeTransactions, described, pointer, &json!("CompleteAbort"))?;
        let answers = play.ask(InitProducerId, body.clone())?;
        for committed in [true, false] {
            play.ask(EndTxn, of(json!({ "committed": committed })))?;
        }
        produce(play, 0, 2)?;
        play.keep("producer", &answers, "/producerId")?;
        play.keep("epoch", &answers, "/producerEpoch")?;
    }
    Ok(())
}

fn members(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    play.coordinator("g@")?;
    begin(play)?;
    play.ask(AddOffsetsToTxn, of(json!({ "groupId": "g@" })))?;
    let commit = |play: &mut Play<'_, '_>, generation: i32, member: &str, instance: Value| {
        let partition = json!({ "partitionIndex": 0, "committedOffset": 1, "committedMetadata": "m" });
        let more = json!({
            "groupId": "g@",
            "generationId": generation,
            "memberId": member,
            "groupInstanceId": instance,
            "topics": [{ "name": "t@", "topicId": "$t", "partitions": [partition] }],
        });
        play.ask(TxnOffsetCommit, of(more)).map(drop)
    };
    let partitions = [0, 9]
        .map(|index| json!({ "partitionIndex": index, "committedOffset": 1, "committedMetadata": "m" }));
    let topics = [("absent@", "AAAAAAAAAAAAAAAAAAAAAA"), ("other@", "AAAAAAAAAAAAAAAAAAAABw"), ("t@", "$t")]
        .map(|(name, id)| json!({ "name": name, "topicId": id, "partitions": partitions }));
    play.ask(TxnOffsetCommit, of(json!({ "groupId": "g@", "generationId": 1, "topics": topics })))?;
    commit(play, 1, "absent", json!(null))?;
    join(play, "g@", "member")?;
    // The group waits for the leader's assignment.
    commit(play, 1, "$member", json!(null))?;
    play.ask(OffsetCommit, commit_body("g@", 1, "$member"))?;
    play.ask(SyncGroup, sync_body("g@", 1, "$member", true))?;
    for (generation, member, instance) in [
        (1, "$member", json!(null)),
        (0, "$member", json!(null)),
        (2, "$member", json!(null)),
        (-1, "", json!(null)),
        (-1, "$member", json!(null)),
        (1, "absent", json!(null)),
        (1, "$member", json!("i")),
    ] {
        commit(play, generation, member, instance)?;
    }
    read_with_both_isolation_levels(play)?;
    play.ask(JoinGroup, join_body("g@", "$member"))?;
    play.ask(EndTxn, of(json!({ "committed": true })))?;
    Ok(())
}

fn aborted(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    begin(play)?;
    add(play, &json!([{ "name": "t@", "partitions": [0] }]))?;
    produce(play, 0, 0)?;
    let described = json!({ "topics": [{ "name": "t@", "partitionIndexes": [0] }] });
    play.ask(DescribeProducers, described.clone())?;
    for (epoch, coordinator, partition) in
        [(json!(-1), 0, 0), (json!("$epoch"), 0, 7), (json!("$epoch"), 0, 0), (json!("$epoch"), -1, 0)]
    {
        let marker = json!({
            "producerId": "$producer",
            "producerEpoch": epoch,
            "transactionResult": false,
            "coordinatorEpoch": coordinator,
            "topics": [{ "name": "t@", "partitionIndexes": [partition] }],
        });
        play.ask(WriteTxnMarkers, json!({ "markers": [marker] }))?;
        play.ask(DescribeProducers, described.clone())?;
        read_with_both_isolation_levels(play)?;
    }
    play.ask(EndTxn, of(json!({ "committed": false })))?;
    Ok(())
}
