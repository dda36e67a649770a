//! Groups whose coordinator assigns the partitions or tasks: consumer, share and streams groups.

use ottla_wire::api::ApiKey::{
    AlterShareGroupOffsets, ConsumerGroupDescribe, ConsumerGroupHeartbeat, CreateTopics, DeleteGroups,
    DeleteShareGroupOffsets, DescribeShareGroupOffsets, IncrementalAlterConfigs, JoinGroup, ListGroups,
    OffsetCommit, OffsetFetch, ShareAcknowledge, ShareFetch, ShareGroupDescribe, ShareGroupHeartbeat,
    StreamsGroupDescribe, StreamsGroupHeartbeat, StreamsGroupTopologyDescriptionUpdate,
};
use serde_json::{Value, json};

use super::batches::{TIME, plain, text};
use super::groups::{TIMEOUT_MS, commit_body, join_body};
use super::{Script, script};
use crate::play::Play;

pub(super) const SCRIPTS: &[Script] = &[
    script("a consumer group", ConsumerGroupHeartbeat, consumer_group),
    script("a share group", ShareGroupHeartbeat, share_group),
    script("a share group", ShareFetch, share_group),
    script("a share group", ShareAcknowledge, share_group),
    script("offsets of a share group", AlterShareGroupOffsets, share_offsets),
    script("offsets of a share group", DescribeShareGroupOffsets, share_offsets),
    script("a streams group", StreamsGroupHeartbeat, streams_group),
    script(
        "a static member of a streams group",
        StreamsGroupTopologyDescriptionUpdate,
        static_streams_member,
    ),
];

/// Sets a configuration of the group `g@`.
fn configure(play: &mut Play<'_, '_>, name: &str, value: &str) -> anyhow::Result<()> {
    let config = json!({ "name": name, "configOperation": 0, "value": value });
    let group = json!({ "resourceType": 32, "resourceName": "g@", "configs": [config] });
    play.ask(IncrementalAlterConfigs, json!({ "resources": [group], "validateOnly": false })).map(drop)
}

/// The body with some fields replaced.
fn with(mut body: Value, fields: &Value) -> Value {
    for (name, value) in fields.as_object().into_iter().flatten() {
        body[name] = value.clone();
    }
    body
}

/// Requests of classic members, commits and deletions for a group of another protocol.
fn classic_requests(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.ask(JoinGroup, join_body("g@", ""))?;
    for (epoch, member) in [(1, "m"), (9, "m"), (-1, ""), (1, "absent")] {
        play.ask(OffsetCommit, commit_body("g@", epoch, member))?;
    }
    play.ask(DeleteGroups, json!({ "groupsNames": ["g@"] }))?;
    Ok(())
}

fn consumer_group(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 2)?;
    play.coordinator("g@")?;
    let beat = |epoch: i32| {
        json!({
            "groupId": "g@", "memberId": "m", "memberEpoch": epoch, "instanceId": null, "rackId": null,
            "rebalanceTimeoutMs": -1, "subscribedTopicNames": null, "serverAssignor": null, "topicPartitions": null,
        })
    };
    let join = with(
        beat(0),
        &json!({ "rebalanceTimeoutMs": TIMEOUT_MS, "subscribedTopicNames": ["t@"], "topicPartitions": [] }),
    );
    for wrong in [
        json!({ "groupId": "" }),
        json!({ "memberId": "" }),
        json!({ "memberEpoch": -3 }),
        json!({ "memberEpoch": 5 }),
        json!({ "memberEpoch": -1 }),
        json!({ "memberEpoch": -2 }),
        json!({ "instanceId": "" }),
        json!({ "rebalanceTimeoutMs": -1 }),
        json!({ "subscribedTopicNames": null }),
        json!({ "topicPartitions": null }),
        json!({ "serverAssignor": "nonsense" }),
    ] {
        play.ask(ConsumerGroupHeartbeat, with(join.clone(), &wrong))?;
    }
    play.ask(ConsumerGroupHeartbeat, join)?;
    for epoch in [2, 1, 7] {
        play.ask(ConsumerGroupHeartbeat, beat(epoch))?;
    }
    play.ask(ConsumerGroupDescribe, json!({ "groupIds": ["g@", "none@", ""] }))?;
    classic_requests(play)?;
    play.ask(ConsumerGroupHeartbeat, beat(-1))?;
    play.ask(ConsumerGroupDescribe, json!({ "groupIds": ["g@"] }))?;
    Ok(())
}

fn share_beat(epoch: i32, topics: &Value) -> Value {
    json!({ "groupId": "g@", "memberId": "m", "memberEpoch": epoch, "rackId": null, "subscribedTopicNames": topics })
}

/// Adds a member that has both partitions of `t@`; the first has ten records.
fn sharing(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 2)?;
    for batch in 0..2 {
        play.produce("t", 0, text(&plain(5, TIME + 10_000 * batch)?))?;
    }
    play.coordinator("g@")?;
    configure(play, "share.auto.offset.reset", "earliest")?;
    play.ask(ShareGroupHeartbeat, share_beat(0, &json!(["t@"])))?;
    // The member gets its partitions once the group's state is stored.
    play.until(ShareGroupHeartbeat, share_beat(2, &json!(["t@"])), "/memberEpoch", &json!(3)).map(drop)
}

fn share_fetch(epoch: i32, partitions: &[Value]) -> Value {
    json!({
        "groupId": "g@", "memberId": "m", "shareSessionEpoch": epoch, "maxWaitMs": 500, "minBytes": 1, "maxBytes": 1_000_000,
        "maxRecords": 100, "batchSize": 100, "forgottenTopicsData": [],
        "topics": [{ "topicId": "$t", "partitions": partitions }],
    })
}

fn acknowledged(partition: i32, first: i64, last: i64, types: &[i8]) -> Value {
    let batch = json!({ "firstOffset": first, "lastOffset": last, "acknowledgeTypes": types });
    json!({ "partitionIndex": partition, "acknowledgementBatches": [batch] })
}

fn share_group(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    sharing(play)?;
    play.ask(ShareGroupDescribe, json!({ "groupIds": ["g@", "none@", ""] }))?;
    let both = [0, 1].map(|index| json!({ "partitionIndex": index, "acknowledgementBatches": [] }));
    let first = "/responses/0/partitions/0/acquiredRecords/0/firstOffset";
    play.until(ShareFetch, share_fetch(0, &both[..1]), first, &json!(0))?;
    let acknowledge = |epoch: i32, partition: Value| {
        json!({
            "groupId": "g@", "memberId": "m", "shareSessionEpoch": epoch,
            "topics": [{ "topicId": "$t", "partitions": [partition] }],
        })
    };
    play.ask(ShareAcknowledge, acknowledge(1, acknowledged(0, 0, 1, &[1])))?;
    play.ask(ShareAcknowledge, acknowledge(2, acknowledged(0, 2, 4, &[3, 2, 1])))?;
    // Invalid acknowledgements: already acknowledged, never acquired, overlapping, of an unknown type, or in a wrong
    // session.
    for (epoch, partition) in [
        (3, acknowledged(0, 4, 4, &[1])),
        (4, acknowledged(0, 100, 101, &[1])),
        (5, acknowledged(1, 0, 0, &[1])),
        (6, acknowledged(0, 6, 5, &[1])),
        (7, acknowledged(0, 5, 6, &[1, 1, 1])),
        (8, acknowledged(0, 5, 5, &[9])),
        (9, acknowledged(7, 0, 0, &[1])),
        (20, acknowledged(0, 5, 5, &[1])),
        (0, acknowledged(0, 5, 5, &[1])),
    ] {
        play.ask(ShareAcknowledge, acknowledge(epoch, partition))?;
    }
    play.ask(ShareFetch, share_fetch(50, &both[..1]))?;
    for wrong in [json!({ "memberId": "" }), json!({ "memberId": null }), json!({ "groupId": null })] {
        play.ask(ShareFetch, with(share_fetch(0, &both[..1]), &wrong))?;
    }
    classic_requests(play)?;
    for wrong in [
        json!({ "memberEpoch": 9 }),
        json!({ "memberEpoch": -2 }),
        json!({ "memberId": "other", "memberEpoch": 1 }),
        json!({ "memberId": "x".repeat(40), "memberEpoch": 0 }),
        json!({ "groupId": "", "memberEpoch": 0 }),
        json!({ "rackId": "" }),
    ] {
        play.ask(ShareGroupHeartbeat, with(share_beat(3, &Value::Null), &wrong))?;
    }
    play.ask(ShareGroupHeartbeat, share_beat(-1, &Value::Null))?;
    play.ask(ShareGroupDescribe, json!({ "groupIds": ["g@"] }))?;
    Ok(())
}

fn share_offsets(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    sharing(play)?;
    let describe =
        |group: &str, topics: &Value| json!({ "groups": [{ "groupId": group, "topics": topics }] });
    // Apache Kafka never answers a request with an unknown topic or partition.
    let named = json!([{ "topicName": "t@", "partitions": [0, 1] }]);
    play.ask(DescribeShareGroupOffsets, describe("g@", &Value::Null))?;
    play.ask(DescribeShareGroupOffsets, describe("g@", &named))?;
    play.ask(DescribeShareGroupOffsets, describe("none@", &Value::Null))?;
    let alter = |group: &str, topic: &str, partition: i32, offset: i64| {
        let partition = json!({ "partitionIndex": partition, "startOffset": offset });
        json!({ "groupId": group, "topics": [{ "topicName": topic, "partitions": [partition] }] })
    };
    let delete = |group: &str| json!({ "groupId": group, "topics": [{ "topicName": "t@" }, { "topicName": "none@" }] });
    play.ask(AlterShareGroupOffsets, alter("g@", "t@", 0, 3))?;
    play.ask(DeleteShareGroupOffsets, delete("g@"))?;
    play.ask(ShareGroupHeartbeat, share_beat(-1, &Value::Null))?;
    for (topic, partition, offset) in [("t@", 0, 3), ("t@", 9, 3), ("none@", 0, 3)] {
        play.ask(AlterShareGroupOffsets, alter("g@", topic, partition, offset))?;
    }
    play.ask(DescribeShareGroupOffsets, describe("g@", &named))?;
    play.ask(DeleteShareGroupOffsets, delete("g@"))?;
    // The group has no offsets of this topic any more.
    play.ask(DeleteShareGroupOffsets, delete("g@"))?;
    play.ask(DeleteShareGroupOffsets, delete("none@"))?;
    play.ask(DescribeShareGroupOffsets, describe("g@", &named))?;
    // A new group, with a partition that does not exist.
    play.ask(AlterShareGroupOffsets, alter("new@", "t@", 9, 3))?;
    play.ask(ShareGroupDescribe, json!({ "groupIds": ["new@"] }))?;
    let without_partitions = ["t@", "none@"].map(|topic| json!({ "topicName": topic, "partitions": [] }));
    play.ask(AlterShareGroupOffsets, json!({ "groupId": "new@", "topics": without_partitions }))?;
    // Neither request finds offsets, so the first must leave no trace for the second.
    play.ask(DeleteShareGroupOffsets, delete("new@"))?;
    play.ask(DeleteShareGroupOffsets, delete("new@"))?;
    play.ask(DescribeShareGroupOffsets, describe("new@", &Value::Null))?;
    play.ask(DeleteGroups, json!({ "groupsNames": ["new@"] }))?;
    play.ask(DeleteGroups, json!({ "groupsNames": ["g@"] }))?;
    Ok(())
}

fn streams_topology(source: &str) -> Value {
    let subtopology = json!({
        "subtopologyId": "0", "sourceTopics": [source], "sourceTopicRegex": [], "repartitionSinkTopics": [],
        "stateChangelogTopics": [{ "name": "g@-changelog", "partitions": 0, "replicationFactor": 1, "topicConfigs": [] }],
        "repartitionSourceTopics": [], "copartitionGroups": [],
    });
    json!({ "epoch": 0, "subtopologies": [subtopology] })
}

fn streams_beat(epoch: i32) -> Value {
    json!({
        "groupId": "g@", "memberId": "m", "memberEpoch": epoch, "endpointInformationEpoch": 0, "instanceId": null,
        "rackId": null, "rebalanceTimeoutMs": -1, "topology": null, "activeTasks": null, "standbyTasks": null,
        "warmupTasks": null, "processId": null, "userEndpoint": null, "clientTags": null, "taskOffsets": null,
        "taskEndOffsets": null, "shutdownApplication": false,
    })
}

/// Prepares a streams group without delays. Returns the request by which a member joins it.
fn prepare_streams_group(play: &mut Play<'_, '_>) -> anyhow::Result<Value> {
    play.topic("t", 2)?;
    play.coordinator("g@")?;
    configure(play, "streams.initial.rebalance.delay.ms", "0")?;
    configure(play, "streams.assignment.interval.ms", "0")?;
    let joining = json!({
        "rebalanceTimeoutMs": TIMEOUT_MS, "topology": streams_topology("t@"), "activeTasks": [], "standbyTasks": [],
        "warmupTasks": [], "processId": "p",
    });
    Ok(with(streams_beat(0), &joining))
}

/// What 4.4 adds to streams groups.
fn static_streams_member(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    let join = prepare_streams_group(play)?;
    play.ask(CreateTopics, json!({ "topics": [{ "name": "g@-changelog", "numPartitions": 2, "replicationFactor": 1 }], "timeoutMs": 20000 }))?;
    play.leaders("g@-changelog", 2)?;
    play.settle_metadata()?;
    let of = |request: &Value, member: &str, instance: &str| {
        with(request.clone(), &json!({ "memberId": member, "instanceId": instance }))
    };
    let offsets = json!([{ "subtopologyId": "0", "partition": 1, "offset": 7 }]);
    let report = with(streams_beat(2), &json!({ "taskOffsets": offsets, "taskEndOffsets": offsets }));
    for request in [
        of(&join, "a", ""),
        of(&join, "a", "i"),
        of(&report, "a", "i"),
        of(&join, "b", "i"),
        of(&streams_beat(2), "b", "i"),
        of(&streams_beat(2), "a", "j"),
        of(&streams_beat(-2), "b", "i"),
        of(&streams_beat(-2), "a", "i"),
        of(&join, "b", "i"),
        of(&streams_beat(2), "a", "i"),
        of(&streams_beat(-1), "b", "i"),
    ] {
        play.ask(StreamsGroupHeartbeat, request)?;
        play.ask(
            StreamsGroupDescribe,
            json!({ "groupIds": ["g@", "none@"], "includeTopologyDescription": true }),
        )?;
    }
    let description = json!({ "subtopologies": [], "globalStores": [] });
    let update = json!({ "groupId": "g@", "memberId": "b", "topologyDescription": description });
    play.ask(StreamsGroupTopologyDescriptionUpdate, update).map(drop)
}

fn streams_group(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    let (join, beat, topology) = (prepare_streams_group(play)?, streams_beat, streams_topology);
    for wrong in [
        json!({ "groupId": "" }),
        json!({ "memberId": "" }),
        json!({ "memberEpoch": 3 }),
        json!({ "memberEpoch": -1, "topology": null }),
        json!({ "memberEpoch": -3, "topology": null }),
        json!({ "instanceId": "" }),
        json!({ "rebalanceTimeoutMs": -1 }),
        json!({ "topology": null }),
        json!({ "activeTasks": null }),
        json!({ "activeTasks": null, "standbyTasks": null, "warmupTasks": null }),
        json!({ "activeTasks": [{ "subtopologyId": "0", "partitions": [0] }] }),
        json!({ "topology": topology("__consumer_offsets") }),
        json!({ "topology": topology("a b") }),
    ] {
        play.ask(StreamsGroupHeartbeat, with(join.clone(), &wrong))?;
    }
    play.ask(StreamsGroupHeartbeat, join.clone())?;
    // Once the internal topic exists, the member gets its tasks.
    play.leaders("g@-changelog", 2)?;
    play.settle_metadata()?;
    play.ask(StreamsGroupHeartbeat, beat(2))?;
    play.ask(StreamsGroupHeartbeat, with(join, &json!({ "topology": topology("other@") })))?;
    let owned = json!([{ "subtopologyId": "0", "partitions": [0, 9] }]);
    let odd = json!({ "activeTasks": owned, "standbyTasks": [], "warmupTasks": [] });
    play.ask(StreamsGroupHeartbeat, with(beat(3), &odd))?;
    play.ask(StreamsGroupDescribe, json!({ "groupIds": ["g@", "none@", ""] }))?;
    classic_requests(play)?;
    play.ask(
        OffsetFetch,
        json!({ "groups": [{ "groupId": "g@", "memberId": "m", "memberEpoch": 3, "topics": null }] }),
    )?;
    play.ask(StreamsGroupHeartbeat, beat(9))?;
    play.ask(StreamsGroupHeartbeat, beat(-1))?;
    play.ask(StreamsGroupDescribe, json!({ "groupIds": ["g@"] }))?;
    play.ask(ListGroups, json!({ "statesFilter": ["Empty"], "typesFilter": ["streams"] }))?;
    Ok(())
}
