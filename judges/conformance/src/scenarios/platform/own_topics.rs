//! The topics in which the services keep schemas, queries and connectors are closed to a user with ACLs for `*`. A record
//! there could name any user as an owner.

use std::collections::BTreeSet;

use anyhow::ensure;
use ottla_security::{AclOperation, ResourceType};

use super::acls::allow;
use super::cluster::{NODES, SecuredCluster};
use super::fixture::{Fixture, STREAMS};
use super::https::Login;
use super::ports::connect::Sink;
use super::ports::{console, rest, sql};
use super::rights::{May, TopicRights};
use super::visit::Visit;

const USER: &str = "star";

/// One topic of each service that has records, with a text in its first one.
const WITH_RECORDS: [(&str, &str); 3] =
    [("_schemas", "NONE"), ("_confluent-ksql-default__command_topic", "CREATE"), ("connect-configs", "{")];

pub(super) fn check(cluster: &SecuredCluster, fixture: &Fixture) -> anyhow::Result<()> {
    let resources = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId];
    cluster.admin.create_users(&[USER.to_owned()])?;
    cluster
        .admin
        .set_acls(&resources.map(|resource| allow(USER, AclOperation::All, resource, "*")).into())?;
    let login = Login::of(USER);
    let kafka = cluster.kafka(&login, NODES[0])?;
    let open = TopicRights::find(&kafka, STREAMS[0].name)?;
    ensure!(open.read == May::Yes && open.write == May::Yes, "{USER} has only {open:?} on other topics");

    console::create_board(&cluster.admin_https("console", NODES[0]).with_own_origin(), "Own topics")?;
    let mut topics = cluster.admin.topics()?;
    topics.retain(|topic| {
        ["_schemas", "_confluent-ksql-", "connect-", "_ottla_"].iter().any(|prefix| topic.starts_with(prefix))
    });
    ensure!(
        WITH_RECORDS.iter().all(|(topic, _)| topics.contains(*topic)),
        "the services have only {topics:?}"
    );
    for topic in &topics {
        let rights @ TopicRights { read, write, delete, alter_configs, .. } =
            TopicRights::find(&kafka, topic)?;
        ensure!([read, write, delete, alter_configs] == [May::No; 4], "{USER} has {rights:?} on {topic}");
    }

    let mut faults = Vec::new();
    for ((topic, text), node) in WITH_RECORDS.into_iter().zip(NODES) {
        // The user may know the names of all topics, but these requests have no reason to show any.
        let [mut sql, mut rest, mut connect, mut console] = ["sql", "rest", "connect", "console"]
            .map(|port| Visit::new(port, cluster.https(port, node, Some(&login)), BTreeSet::new()));
        sql.change("PRINT", May::No, &sql::query(&format!("PRINT '{topic}' FROM BEGINNING LIMIT 1;")))?;
        if sql.look(&sql::declare("own_topic", topic))?.is_ok() {
            sql.change("push query", May::No, &sql::query("SELECT * FROM own_topic EMIT CHANGES LIMIT 1;"))?;
            sql.change(
                "INSERT",
                May::No,
                &sql::statement("INSERT INTO own_topic (id, note) VALUES ('a', 'b');"),
            )?;
            sql.https.ok(&sql::statement("DROP STREAM IF EXISTS own_topic;"))?;
        }
        rest.change("stream", May::No, &rest::stream(topic, "data:"))?;
        rest.change("produce", May::No, &rest::produce(topic, USER))?;
        let sink = Sink { name: &format!("own-topic-{node}"), topic, text };
        sink.try_out(May::No, &fixture.receiver, &cluster.admin_https("connect", node), &mut connect)?;
        console.https = console::sign_in(cluster, node, &login)?;
        console.read("messages", May::No, &console::messages(topic), "\"record\"")?;
        console.change("produce", May::No, &console::produce(topic, USER))?;
        faults.extend([sql, rest, connect, console].into_iter().flat_map(|visit| visit.faults));
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(())
}
