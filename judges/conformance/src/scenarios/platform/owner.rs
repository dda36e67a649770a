//! A user with rights on its own topics alone uses all services. Its query and its connector have its rights, also after a restart.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use ottla_security::{AccessRule, AclOperation, PatternType, Permission, ResourceType};
use serde_json::json;

use super::acls::allow;
use super::cluster::{NODES, SecuredCluster};
use super::eventually;
use super::https::{Https, Login, Request};
use super::ports::connect::{self, names_denial};
use super::ports::sql;
use super::receiver::Receiver;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

const USER: &str = "ann";

/// The user's topics begin with this.
const PREFIX: &str = "ann-";
const TOPIC: &str = "ann-visits";

/// The name of the user's sink, and of its webhook. Each is its path at the receiver, too.
const SINK: &str = "ann-sink";
const WEBHOOK: &str = "ann-webhook";

pub(super) fn check(
    bed: &TestBed,
    report: &mut Report,
    cluster: &mut SecuredCluster,
    receiver: &Receiver,
) -> anyhow::Result<()> {
    cluster.admin.create_users(&[USER.to_owned()])?;
    cluster.admin.set_acls(&acls())?;
    let owner = Owner { cluster, receiver };
    let runs = report
        .check("a user registers schemas with Confluent's Python client", || owner.register(bed))
        && report
            .check("the user runs a query with an aggregation, and pull queries", || owner.create_query())
        && report.check("the user makes a connector", || owner.create_sink());
    if !runs {
        return Ok(());
    }
    report.check("the user makes a webhook", || owner.create_webhook());
    report.check("query and connector stop without READ, and go on with it", || owner.lose_right("before"));
    report.check("they run as the user after the restart of a node", || {
        let node = Owner { cluster, receiver }.node_of_task()?;
        cluster.restart(node)?;
        let owner = Owner { cluster, receiver };
        owner.insert("restarted")?;
        owner.wait_for("restarted")?;
        owner.lose_right("after")
    });
    Ok(())
}

fn acls() -> BTreeSet<AccessRule> {
    let rule = |operation| AccessRule {
        pattern_type: PatternType::Prefixed,
        ..allow(USER, operation, ResourceType::Topic, PREFIX)
    };
    [AclOperation::Create, AclOperation::Read, AclOperation::Write].map(rule).into()
}

struct Owner<'a> {
    cluster: &'a SecuredCluster,
    receiver: &'a Receiver,
}

impl Owner<'_> {
    fn https(&self, service: &'static str, node: i32) -> Https {
        self.cluster.https(service, node, Some(&Login::of(USER)))
    }

    /// The program also writes one visit of the page `home` with each schema.
    fn register(&self, bed: &TestBed) -> anyhow::Result<()> {
        let (cluster, login) = (self.cluster, Login::of(USER));
        cluster.kafka(&login, NODES[0])?.create_topics(&[TOPIC])?;
        let mut python = bed.python("secured_registry");
        python
            .arg(format!("localhost:{}", cluster.kafka_port(NODES[0])))
            .arg(cluster.dir.join("certs/ca.pem"));
        python.args([&login.user, &login.password, TOPIC]);
        python.args(NODES.map(|node| format!("https://localhost:{}", cluster.port("registry", node))));
        execute_ok(python, "").map(drop)
    }

    fn create_query(&self) -> anyhow::Result<()> {
        let https = self.https("sql", NODES[1]);
        https.ok(&sql::statement(&format!(
            "CREATE STREAM IF NOT EXISTS visits WITH (KAFKA_TOPIC='{TOPIC}', VALUE_FORMAT='AVRO');"
        )))?;
        https.ok(&sql::statement(&format!(
            "CREATE TABLE IF NOT EXISTS counts WITH (KAFKA_TOPIC='{PREFIX}counts') AS \
             SELECT page, AS_VALUE(page) AS shown, COUNT(*) AS n FROM visits GROUP BY page;"
        )))?;
        self.wait_for_row(&json!(["home", NODES.len()]).to_string())
    }

    fn create_sink(&self) -> anyhow::Result<()> {
        let settings = connect::sink(TOPIC, &self.receiver.url(SINK));
        self.https("connect", NODES[2]).ok(&connect::put(SINK, &settings))?;
        self.receiver.wait_for(SINK, "home")
    }

    fn create_webhook(&self) -> anyhow::Result<()> {
        let url = self.receiver.url(WEBHOOK);
        let arguments = ["send", WEBHOOK, "--topic", TOPIC, "--to", &url, "--from-beginning"];
        self.cluster.webhook_tool(&Login::of(USER), &arguments, "")?;
        self.receiver.wait_for(WEBHOOK, "home")?;
        self.https("connect", NODES[0]).ok(&Request::new(format!("DELETE /connectors/{WEBHOOK}"))).map(drop)
    }

    /// Denies READ on the input, and allows it again. `page` is visited in between.
    fn lose_right(&self, page: &str) -> anyhow::Result<()> {
        let mut denied = acls();
        denied.insert(AccessRule {
            permission: Permission::Deny,
            ..allow(USER, AclOperation::Read, ResourceType::Topic, TOPIC)
        });
        self.cluster.admin.set_acls(&denied)?;
        for node in NODES {
            eventually(|| {
                let query = sql::query_of(&self.https("sql", node), "counts")?.unwrap_or_default();
                ensure!(
                    names_denial(&query.to_string()),
                    "node {node} shows no cause for the query: {query}"
                );
                let status = self.https("connect", node).ok(&connect::status(SINK))?;
                ensure!(names_denial(&status.body), "node {node} shows no cause for the connector: {status}");
                Ok(())
            })?;
        }
        self.insert(page)?;
        // As the administrator reads the record, a job with the node's rights would do so, too.
        ensure!(self.cluster.admin.all_values(&[TOPIC])?.contains(page), "{TOPIC} lacks {page}");
        let output = self.cluster.admin.all_values(&[&format!("{PREFIX}counts")]);
        ensure!(!self.receiver.received(SINK).contains(page), "the connector reads without the right");
        ensure!(!output?.contains(page), "the query reads without the right");
        self.cluster.admin.set_acls(&acls())?;
        self.wait_for(page)
    }

    fn insert(&self, page: &str) -> anyhow::Result<()> {
        let insert = sql::statement(&format!("INSERT INTO visits (page) VALUES ('{page}');"));
        self.https("sql", NODES[0]).ok(&insert).map(drop)
    }

    /// Waits until the query and the connector have passed on a visit of this page.
    fn wait_for(&self, page: &str) -> anyhow::Result<()> {
        self.wait_for_row(&format!("[\"{page}\","))?;
        self.receiver.wait_for(SINK, page).with_context(|| {
            let status = self.https("connect", NODES[0]).ask(&connect::status(SINK));
            format!("the connector has {:?}", status.map(|status| status.body))
        })
    }

    /// Waits until a pull query has this text on each node.
    fn wait_for_row(&self, text: &str) -> anyhow::Result<()> {
        NODES.into_iter().try_for_each(|node| {
            let https = self.https("sql", node);
            let waited = eventually(|| {
                let rows = https.ok(&sql::query("SELECT page, n FROM counts;"))?;
                ensure!(rows.body.contains(text), "node {node} lacks {text} in {rows}");
                Ok(())
            });
            waited.with_context(|| format!("the query is {:?}", sql::query_of(&https, "counts")))
        })
    }

    fn node_of_task(&self) -> anyhow::Result<i32> {
        let status = self.https("connect", NODES[0]).ok(&connect::status(SINK))?;
        let worker = status.json()["tasks"][0]["worker_id"].as_str().map(str::to_owned);
        let port = worker.and_then(|worker| worker.rsplit(':').next()?.parse().ok());
        port.and_then(|port| self.cluster.node_at(port))
            .with_context(|| format!("no node runs the task: {status}"))
    }
}
