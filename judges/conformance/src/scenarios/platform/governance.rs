//! Contracts, residency and erasure, for users with few rights.

use anyhow::{Context, ensure};
use ottla_rival::process::{Output, TIMEOUT, execute};
use ottla_security::{AclOperation, ResourceType};

use super::acls::allow;
use super::cluster::{NODES, SecuredCluster};
use super::eventually;
use super::https::Login;
use crate::report::Report;
use crate::scenarios::forget::files_with;

const TOPIC: &str = "customers";

/// May read and write the topic, but not its subject or `_schemas`.
const CLERK: &str = "clerk";
/// May also delete its records.
const OFFICER: &str = "officer";
/// Has no rights.
const STRANGER: &str = "stranger";

const SCHEMA: &str = r#"{"type": "object", "properties": {"id": {"type": "integer"}}}"#;

/// The text that only the records to erase have.
const MARK: &str = "ann.secured@example.com";

pub(super) fn check(report: &mut Report, cluster: &SecuredCluster) -> anyhow::Result<()> {
    use AclOperation::{Delete, DescribeConfigs, Read, Write};
    cluster.admin.create_users(&[CLERK, OFFICER, STRANGER].map(String::from))?;
    let (site, admin) = (Site { cluster }, &cluster.admin_login);
    // Each node leads one partition.
    let layout = "--replica-assignment 1:2:3,2:3:1,3:1:2 --config ottla.value.contract=enforce";
    site.run(admin, &format!("topics --create --topic {TOPIC} {layout}"))?.ok()?;
    let of_clerk = [Read, Write, DescribeConfigs].map(|operation| (CLERK, operation));
    let of_officer = [Read, Delete, DescribeConfigs].map(|operation| (OFFICER, operation));
    let rights = of_clerk.into_iter().chain(of_officer);
    cluster.admin.set_acls(
        &rights.map(|(user, operation)| allow(user, operation, ResourceType::Topic, TOPIC)).collect(),
    )?;

    report.check("each node enforces a contract for a user without rights on schemas", || {
        site.check_contract()
    });
    report.check("forget needs Delete, names its user, and reaches all nodes", || site.check_erasure());
    report
        .check("only an administrator sets a region, and residency shows the breach", || site.check_region());
    Ok(())
}

struct Site<'a> {
    cluster: &'a SecuredCluster,
}

impl Site<'_> {
    fn run(&self, login: &Login, line: &str) -> anyhow::Result<Output> {
        let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let mut tool = self.cluster.tool(login, name)?;
        tool.arg("--bootstrap-server").arg(format!("localhost:{}", self.cluster.kafka_port(NODES[0])));
        tool.args(arguments.split_whitespace());
        execute(tool, "", TIMEOUT)
    }

    fn refuses(&self, login: &Login, line: &str, words: &str) -> anyhow::Result<()> {
        let said = self.run(login, line)?;
        let has_words = said.stdout.contains(words) || said.stderr.contains(words);
        ensure!(said.status == Some(1) && has_words, "{line}, as {}: {said:?}", login.user);
        Ok(())
    }

    fn check_contract(&self) -> anyhow::Result<()> {
        let mut register = self.cluster.tool(&self.cluster.admin_login, "schema")?;
        std::fs::write(self.cluster.dir.join("customer.json"), SCHEMA)?;
        register.args(["register", &format!("{TOPIC}-value"), "customer.json", "--registry"]);
        register.arg(format!("https://localhost:{}", self.cluster.port("registry", NODES[0])));
        execute(register, "", TIMEOUT)?.ok()?;
        let clerk = self.cluster.kafka(&Login::of(CLERK), NODES[0])?;
        // These keys reach all partitions.
        for id in 0..12 {
            let (key, mail) = (id.to_string(), if id % 2 == 0 { MARK } else { "bob@example.com" });
            clerk.produce(TOPIC, &key, &format!(r#"{{"id": {id}, "mail": "{mail}"}}"#))?;
            let refusal =
                clerk.produce(TOPIC, &key, r#"{"id": "one"}"#).err().context("a bad record is stored")?;
            ensure!(refusal.to_string().contains("field 'id'"), "{refusal}");
        }
        Ok(())
    }

    fn check_erasure(&self) -> anyhow::Result<()> {
        let [clerk, officer, stranger] = [CLERK, OFFICER, STRANGER].map(Login::of);
        let data = self.cluster.dir.join("data");
        let forget = format!("forget --topics {TOPIC} --text {MARK} --yes");
        self.refuses(&stranger, &forget, "no topic that you may describe")?;
        self.refuses(&clerk, &forget, "needs DELETE on the topic")?;
        ensure!(!files_with(&data, MARK)?.is_empty(), "the search of files finds nothing");
        let ordered = self.run(&officer, &forget)?.ok()?.stdout;
        let id = ordered.split("The order ").nth(1).and_then(|rest| rest.split(' ').next());
        let id = id.with_context(|| format!("no order in {ordered}"))?;
        let receipt = self.run(&officer, &format!("forget status --wait -- {id}"))?.ok()?.stdout;
        let has_all =
            ["Given by: User:officer", "Erased:   6 records"].iter().all(|line| receipt.contains(line));
        ensure!(has_all, "{receipt}");
        self.refuses(&stranger, &format!("forget status -- {id}"), "there is no erasure order")?;
        let files = files_with(&data, MARK)?;
        ensure!(files.is_empty(), "the text is in {files:?}");
        let left = self.run(&clerk, &format!("consume {TOPIC}"))?.ok()?.stdout;
        ensure!(left.matches("bob@example.com").count() == 6, "{left}");
        Ok(())
    }

    /// These nodes have no racks, so they are outside each region.
    fn check_region(&self) -> anyhow::Result<()> {
        let admin = &self.cluster.admin_login;
        let rule = format!("configs --alter --topic {TOPIC} --add-config ottla.placement=eu-*");
        self.refuses(&Login::of(CLERK), &rule, "uthoriz")?;
        self.run(admin, &rule)?.ok()?;
        eventually(|| self.refuses(admin, "residency", "Breach: "))?;
        let said = self.run(&Login::of(STRANGER), "residency")?;
        ensure!(!format!("{said:?}").contains(TOPIC), "{said:?}");
        self.refuses(admin, "topics --create --topic far --config ottla.placement=eu-*", "eu-*")?;
        self.cluster.admin.delete_topics(&[TOPIC])
    }
}
