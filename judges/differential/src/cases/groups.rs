//! Classic groups from their creation to their deletion.

use ottla_wire::api::ApiKey::{
    DeleteGroups, DescribeGroups, Heartbeat, JoinGroup, LeaveGroup, ListGroups, OffsetCommit, OffsetDelete,
    OffsetFetch, SyncGroup,
};
use serde_json::{Value, json};

use super::{Script, script};
use crate::answer::Answer;
use crate::play::Play;

pub(super) const SCRIPTS: &[Script] = &[
    script("lifecycle of one member", JoinGroup, lifecycle),
    script("lifecycle of one member", SyncGroup, lifecycle),
    script("lifecycle of one member", Heartbeat, lifecycle),
    script("lifecycle of one member", LeaveGroup, lifecycle),
    script("lifecycle of one member", DescribeGroups, lifecycle),
    script("lifecycle of one member", ListGroups, lifecycle),
    script("lifecycle of one member", DeleteGroups, lifecycle),
    script("lifecycle of one member", OffsetCommit, lifecycle),
    script("lifecycle of one member", OffsetFetch, lifecycle),
    script("lifecycle of one member", OffsetDelete, lifecycle),
    script("lifecycle of two members", JoinGroup, two_members),
    script("lifecycle of two members", SyncGroup, two_members),
    script("refused joins", JoinGroup, wrong_joins),
    script("refused syncs", SyncGroup, wrong_syncs),
    script("refused heartbeats", Heartbeat, wrong_heartbeats),
    script("refused leaves", LeaveGroup, wrong_leaves),
    script("unknown groups", DescribeGroups, unknown_groups),
    script("groups by state and type", ListGroups, listed),
    script("groups that cannot be deleted", DeleteGroups, undeletable),
];

/// The protocol "range", with a subscription to no topics.
pub(super) fn protocols() -> Value {
    json!([{ "name": "range", "metadata": "AAEAAAAAAAAAAAAA" }])
}

/// The maximum of Kafka. Members stay in their groups after a script. With a shorter timeout they would expire at
/// slightly different times on the two nodes while another script lists all groups.
pub(super) const TIMEOUT_MS: i32 = 1_800_000;

/// A JoinGroup request of `member`, which is a saved name or a literal.
pub(super) fn join_body(group: &str, member: &str) -> Value {
    json!({
        "groupId": group,
        "sessionTimeoutMs": TIMEOUT_MS,
        "rebalanceTimeoutMs": TIMEOUT_MS,
        "memberId": member,
        "protocolType": "consumer",
        "protocols": protocols(),
    })
}

/// Joins an empty group and saves the member's id as `name`.
pub(super) fn join(play: &mut Play<'_, '_>, group: &str, name: &str) -> anyhow::Result<[Answer; 2]> {
    let answers = play.ask(JoinGroup, join_body(group, ""))?;
    play.keep(name, &answers, "/memberId")?;
    if *answers[0].field("/errorCode") != 79 {
        return Ok(answers);
    }
    // The node first assigns an id and lets the member join when it repeats the request with it (KIP-394).
    play.ask(JoinGroup, join_body(group, &format!("${name}")))
}

/// A SyncGroup request. The leader assigns itself its own part.
pub(super) fn sync_body(group: &str, generation: i32, member: &str, gives: bool) -> Value {
    let assignments =
        if gives { json!([{ "memberId": member, "assignment": "AAEAAAAAAAAAAA==" }]) } else { json!([]) };
    json!({
        "groupId": group,
        "generationId": generation,
        "memberId": member,
        "protocolType": "consumer",
        "protocolName": "range",
        "assignments": assignments,
    })
}

pub(super) fn heartbeat(
    play: &mut Play<'_, '_>,
    group: &str,
    generation: i32,
    member: &str,
) -> anyhow::Result<()> {
    let body = json!({ "groupId": group, "generationId": generation, "memberId": member });
    play.ask(Heartbeat, body).map(drop)
}

/// Commits offset 3 with metadata for the topic saved as `t`.
pub(super) fn commit_body(group: &str, generation: i32, member: &str) -> Value {
    let partition = json!({ "partitionIndex": 0, "committedOffset": 3, "committedLeaderEpoch": 0, "committedMetadata": "m" });
    json!({
        "groupId": group,
        "generationIdOrMemberEpoch": generation,
        "memberId": member,
        "topics": [{ "name": "t@", "topicId": "$t", "partitions": [partition] }],
    })
}

/// The topics as OffsetFetch takes them for a single group.
pub(super) fn without_ids(topics: &Value) -> Value {
    let mut topics = topics.clone();
    for topic in topics.as_array_mut().into_iter().flatten() {
        if let Some(topic) = topic.as_object_mut() {
            topic.remove("topicId");
        }
    }
    topics
}

/// Fetches the committed offsets of partitions 0 and 1 of the topic saved as `t`.
pub(super) fn fetch_offsets(play: &mut Play<'_, '_>, group: &str) -> anyhow::Result<()> {
    let topics = json!([{ "name": "t@", "topicId": "$t", "partitionIndexes": [0, 1] }]);
    let groups = json!([{ "groupId": group, "memberEpoch": -1, "topics": topics }]);
    let body = json!({ "groupId": group, "topics": without_ids(&topics), "groups": groups });
    play.ask(OffsetFetch, body).map(drop)
}

pub(super) fn describe(play: &mut Play<'_, '_>, group: &str) -> anyhow::Result<()> {
    for flag in [false, true] {
        play.ask(DescribeGroups, json!({ "groups": [group], "includeAuthorizedOperations": flag }))?;
    }
    Ok(())
}

/// A LeaveGroup request of one member in the format of all versions.
fn leave_body(group: &str, member: &str) -> Value {
    json!({
        "groupId": group, "memberId": member, "members": [{ "memberId": member, "reason": "done" }],
    })
}

fn lifecycle(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    play.coordinator("g@")?;
    describe(play, "g@")?;
    join(play, "g@", "member")?;
    describe(play, "g@")?;
    heartbeat(play, "g@", 1, "$member")?;
    play.ask(OffsetCommit, commit_body("g@", 1, "$member"))?;
    play.ask(SyncGroup, sync_body("g@", 1, "$member", true))?;
    play.ask(SyncGroup, sync_body("g@", 1, "$member", true))?;
    heartbeat(play, "g@", 1, "$member")?;
    describe(play, "g@")?;
    fetch_offsets(play, "g@")?;
    play.ask(OffsetCommit, commit_body("g@", 1, "$member"))?;
    fetch_offsets(play, "g@")?;
    play.ask(ListGroups, json!({ "statesFilter": [], "typesFilter": [] }))?;
    play.ask(DeleteGroups, json!({ "groupsNames": ["g@"] }))?;
    delete_offsets(play)?;
    // A member that joins again unchanged stays in its generation or starts the next one, depending on the version.
    play.ask(JoinGroup, join_body("g@", "$member"))?;
    play.ask(SyncGroup, sync_body("g@", 2, "$member", true))?;
    heartbeat(play, "g@", 1, "$member")?;
    heartbeat(play, "g@", 2, "$member")?;
    play.ask(LeaveGroup, leave_body("g@", "$member"))?;
    play.ask(LeaveGroup, leave_body("g@", "$member"))?;
    heartbeat(play, "g@", 2, "$member")?;
    describe(play, "g@")?;
    delete_offsets(play)?;
    fetch_offsets(play, "g@")?;
    play.ask(DeleteGroups, json!({ "groupsNames": ["g@", "absent@", "g@"] }))?;
    describe(play, "g@")?;
    fetch_offsets(play, "g@")
}

fn delete_offsets(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    let topics = json!([
        { "name": "t@", "partitions": [{ "partitionIndex": 0 }, { "partitionIndex": 5 }] },
        { "name": "absent@", "partitions": [{ "partitionIndex": 0 }] },
    ]);
    play.ask(OffsetDelete, json!({ "groupId": "g@", "topics": topics })).map(drop)
}

/// The second member waits until the first one has joined again.
fn two_members(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    join(play, "g@", "first")?;
    play.ask(SyncGroup, sync_body("g@", 1, "$first", true))?;
    play.on("second");
    let mut second = "";
    if play.version(JoinGroup)? >= 4 {
        let answers = play.ask(JoinGroup, join_body("g@", ""))?;
        play.keep("second", &answers, "/memberId")?;
        second = "$second";
    }
    play.send(JoinGroup, join_body("g@", second))?;
    play.on("first");
    let body = json!({ "groupId": "g@", "generationId": 1, "memberId": "$first" });
    play.until(Heartbeat, body, "/errorCode", &json!(27))?;
    play.ask(SyncGroup, sync_body("g@", 1, "$first", false))?;
    describe(play, "g@")?;
    play.ask(JoinGroup, join_body("g@", "$first"))?;
    let answers = play.on("second").receive()?;
    play.keep("second", &answers, "/memberId")?;
    play.send(SyncGroup, sync_body("g@", 2, "$second", false))?;
    play.on("first");
    heartbeat(play, "g@", 2, "$first")?;
    let mut shares = sync_body("g@", 2, "$first", true);
    shares["assignments"] = json!([
        { "memberId": "$first", "assignment": "AQ==" },
        { "memberId": "$second", "assignment": "Ag==" },
        { "memberId": "absent", "assignment": "Aw==" },
    ]);
    play.ask(SyncGroup, shares)?;
    play.on("second").receive()?;
    describe(play, "g@")?;
    heartbeat(play, "g@", 2, "$second")?;
    play.ask(LeaveGroup, leave_body("g@", "$second"))?;
    play.on("first");
    heartbeat(play, "g@", 2, "$first")?;
    play.ask(JoinGroup, join_body("g@", "$first"))?;
    play.ask(LeaveGroup, leave_body("g@", "$first"))?;
    describe(play, "g@")
}

fn wrong_joins(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    // A blank group id. The number of blanks differs between versions, so that each has its own group.
    let blank = " ".repeat(play.walked().1.unsigned_abs().into());
    for (number, (field, value)) in [
        ("groupId", json!("")),
        ("groupId", json!(blank + " ")),
        ("sessionTimeoutMs", json!(1)),
        ("sessionTimeoutMs", json!(5999)),
        ("sessionTimeoutMs", json!(1_800_001)),
        ("sessionTimeoutMs", json!(-1)),
        ("memberId", json!("absent")),
        ("protocolType", json!("")),
        ("protocols", json!([])),
        ("protocolType", json!("connect")),
    ]
    .into_iter()
    .enumerate()
    {
        // Each request has a group of its own, so that the next does not wait for a member that was accepted.
        let mut body = join_body(&format!("g{number}@"), "");
        body[field] = value;
        play.ask(JoinGroup, body)?;
    }
    join(play, "h@", "member")?;
    for (field, value) in [
        ("protocolType", json!("connect")),
        ("protocols", json!([{ "name": "other", "metadata": "" }])),
        ("protocols", json!([])),
        ("memberId", json!("absent")),
    ] {
        let mut body = join_body("h@", "$member");
        body[field] = value;
        play.ask(JoinGroup, body)?;
    }
    let mut twice = join_body("h@", "$member");
    twice["protocols"] = json!([protocols()[0], protocols()[0]]);
    play.ask(JoinGroup, twice)?;
    play.ask(LeaveGroup, leave_body("h@", "$member"))?;
    Ok(())
}

fn wrong_syncs(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    play.ask(SyncGroup, sync_body("absent@", 1, "absent", true))?;
    play.ask(SyncGroup, sync_body("", 1, "absent", true))?;
    join(play, "g@", "member")?;
    for (generation, member) in [(0, "$member"), (2, "$member"), (-1, "$member"), (1, "absent"), (1, "")] {
        play.ask(SyncGroup, sync_body("g@", generation, member, true))?;
    }
    for (field, value) in [
        ("protocolType", json!("connect")),
        ("protocolName", json!("other")),
        ("protocolType", json!("")),
        ("protocolName", json!("")),
    ] {
        let mut body = sync_body("g@", 1, "$member", true);
        body[field] = value;
        // In versions without the field, Kafka accepts the request.
        if play.version(SyncGroup)? >= 5 {
            play.ask(SyncGroup, body)?;
        }
    }
    if play.version(SyncGroup)? >= 5 {
        let mut body = sync_body("g@", 1, "$member", true);
        body["protocolType"] = Value::Null;
        play.ask(SyncGroup, body)?;
    }
    play.ask(SyncGroup, sync_body("g@", 1, "$member", false))?;
    play.ask(SyncGroup, sync_body("g@", 1, "$member", false))?;
    Ok(())
}

fn wrong_heartbeats(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    heartbeat(play, "absent@", 1, "absent")?;
    heartbeat(play, "", 1, "absent")?;
    join(play, "g@", "member")?;
    play.ask(SyncGroup, sync_body("g@", 1, "$member", true))?;
    for (generation, member) in
        [(0, "$member"), (2, "$member"), (-1, "$member"), (1, "absent"), (1, ""), (1, "$member")]
    {
        heartbeat(play, "g@", generation, member)?;
    }
    Ok(())
}

fn wrong_leaves(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    for (group, member) in [("absent@", "absent"), ("", "absent"), ("g@", "")] {
        play.ask(LeaveGroup, leave_body(group, member))?;
    }
    join(play, "g@", "member")?;
    for members in [
        json!([]),
        json!([{ "memberId": "absent" }, { "memberId": "" }]),
        json!([{ "memberId": "$member", "groupInstanceId": "absent" }]),
        json!([{ "memberId": "", "groupInstanceId": "absent" }]),
        json!([{ "memberId": "$member" }, { "memberId": "$member" }]),
    ] {
        play.ask(LeaveGroup, json!({ "groupId": "g@", "memberId": "absent", "members": members }))?;
    }
    Ok(())
}

fn unknown_groups(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.coordinator("g@")?;
    for groups in
        [json!([]), json!(["absent@"]), json!([""]), json!(["absent@", "absent@"]), json!(["größe@", "a b"])]
    {
        for flag in [false, true] {
            play.ask(DescribeGroups, json!({ "groups": groups, "includeAuthorizedOperations": flag }))?;
        }
    }
    Ok(())
}

fn listed(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    play.coordinator("g@")?;
    play.ask(OffsetCommit, commit_body("g@", -1, ""))?;
    join(play, "h@", "member")?;
    for states in [
        json!([]),
        json!(["Empty"]),
        json!(["empty"]),
        json!(["EMPTY", "CompletingRebalance"]),
        json!(["PreparingRebalance"]),
        json!(["Dead"]),
        json!(["nonsense"]),
        json!(["", "Stable"]),
    ] {
        play.ask(ListGroups, json!({ "statesFilter": states }))?;
    }
    for types in [
        json!(["classic"]),
        json!(["Consumer"]),
        json!(["CLASSIC", "share"]),
        json!(["nonsense"]),
        json!([""]),
    ] {
        play.ask(ListGroups, json!({ "typesFilter": types }))?;
    }
    play.ask(ListGroups, json!({ "statesFilter": ["Empty"], "typesFilter": ["consumer"] }))?;
    play.ask(SyncGroup, sync_body("h@", 1, "$member", true))?;
    play.ask(ListGroups, json!({ "statesFilter": ["stable"] }))?;
    Ok(())
}

fn undeletable(play: &mut Play<'_, '_>) -> anyhow::Result<()> {
    play.topic("t", 1)?;
    play.coordinator("g@")?;
    play.ask(OffsetCommit, commit_body("g@", -1, ""))?;
    join(play, "h@", "member")?;
    for groups in
        [json!([]), json!([""]), json!(["h@"]), json!(["absent@", "absent@"]), json!(["g@", "h@", "absent@"])]
    {
        play.ask(DeleteGroups, json!({ "groupsNames": groups }))?;
    }
    fetch_offsets(play, "g@")
}
