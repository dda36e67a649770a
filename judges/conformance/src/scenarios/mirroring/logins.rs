//! The mirror logs in to the source by SCRAM over TLS, with no more rights than the manual asks for. Records, offsets,
//! configurations, ACLs and users arrive, and the password is shown nowhere.

use std::fs;

use anyhow::ensure;
use ottla_rival::files::copy;
use ottla_rival::{Product, ports};

use super::super::security::Listeners;
use super::site::Site;
use super::{NEW, OLD, eventually, one_node};
use crate::process::{Output, TIMEOUT, execute};
use crate::report::Report;
use crate::test_bed::TestBed;

const PASSWORD: &str = "password-of-the-mirror";

/// The folder from which `--users` takes the SCRAM users.
const METADATA: &str = "__cluster_metadata-0";

const RIGHTS: [&str; 3] = [
    "--topic * --operation Read --operation Describe --operation DescribeConfigs",
    "--group * --operation Describe",
    "--cluster --operation Describe",
];

const TARGET: [(&str, &str); 5] = [
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    ),
    ("sasl.enabled.mechanisms", "SCRAM-SHA-512"),
    (
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let listeners = Listeners::new(&bed.work().join("nodes/mirroring-stores"))?;
    let settings = listeners.settings();
    let settings: Vec<(&str, &str)> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
    let old = one_node(bed, Product::Kafka, "logins-old", OLD, &settings)?;
    let [port] = ports::free()?;
    let listener = format!("SASL_PLAINTEXT://127.0.0.1:{port}");
    let settings = [&TARGET[..], &[("listeners", &listener)]].concat();
    let mut new = one_node(bed, Product::Ottla, "logins-new", NEW, &settings)?;
    let (source, target) = (Site::of_one(bed, &old), Site::of_one(bed, &new));
    prepare(&source)?;
    copy(&old.data().join(METADATA), &target.dir.join(METADATA))?;
    eventually(|| target.run("acls --add --allow-principal User:own --topic orders --operation Read"))?;

    report.check("logins: a wrong password starts no mirror", || {
        let said = start(&target, &listeners, "wrong")?;
        ensure!(said.status != Some(0) && target.mirrors()?.is_empty(), "the mirror has started: {said:?}");
        ensure!(said.stderr.to_lowercase().contains("authentication"), "no reason in {said:?}");
        Ok(())
    });
    let has_started = report.check("logins: records and offsets arrive with the least rights", || {
        start(&target, &listeners, PASSWORD)?.ok()?;
        target.until_same_bytes(&source, "orders")?;
        eventually(|| target.must_have_committed("billing", "orders", 40))
    });
    if !has_started {
        return Ok(());
    }
    report.check("logins: configurations and ACLs arrive, but not those of the cluster", || {
        until_shown(&target, CONFIGS, &["retention.ms=123456789", "max.message.bytes=2000000"], &[])?;
        until_shown(&target, "acls --list", &["User:ann", "User:bob", "PREFIXED", "DENY"], &["CLUSTER"])
    });
    report.check("logins: a user of the source has the same password and rights here", || {
        let topics = list_topics(&target, port, "password-of-ann")?.ok()?.stdout;
        ensure!(topics.trim() == "orders", "ann sees {topics:?}");
        ensure!(list_topics(&target, port, "wrong")?.status != Some(0), "a wrong password is accepted");
        Ok(())
    });
    report.check("logins: changes arrive after a restart, and the target's own ACLs stay", || {
        new.kill()?;
        source.run("acls --remove --force --allow-principal User:ann --topic orders --operation Read")?;
        source.run("acls --add --allow-principal User:cay --group billing --operation Read")?;
        let alter = "configs --alter --topic orders";
        source
            .run(&format!("{alter} --add-config retention.ms=987654321 --delete-config max.message.bytes"))?;
        new.start()?;
        until_shown(&target, CONFIGS, &["retention.ms=987654321"], &["max.message.bytes"])?;
        until_shown(&target, "acls --list", &["User:bob", "User:cay", "User:own"], &["User:ann"])
    });
    report.check("logins: the password is not shown", || {
        let brokers = "configs --describe --entity-type brokers";
        let shown = [&format!("{brokers} --entity-default"), &format!("{brokers} --all"), "mirror status"];
        for words in shown.into_iter().chain(["mirror status --json"]) {
            ensure!(!target.run(words)?.contains(PASSWORD), "`{words}` shows it");
        }
        ensure!(!fs::read_to_string(new.dir().join("server.log"))?.contains(PASSWORD), "the log has it");
        Ok(())
    });
    report.check("logins: promote needs no further rights, and leaves no key of the mirror", || {
        source.write("orders", 0, 100..200)?;
        source.commit("billing", "orders", 150)?;
        target.promote("old")?;
        target.must_have_committed("billing", "orders", 150)?;
        target.must_hold("orders", 0, 0..200)?;
        until_shown(&target, "acls --list", &["User:bob", "User:cay", "User:own"], &[])?;
        until_shown(&target, CONFIGS, &["retention.ms=987654321"], &["ottla."])?;
        until_shown(&target, "configs --describe --entity-type brokers --entity-default", &[], &["ottla."])
    });
    Ok(())
}

const CONFIGS: &str = "configs --describe --topic orders";

fn prepare(source: &Site<'_>) -> anyhow::Result<()> {
    source.create(
        "orders",
        "--partitions 1 --config retention.ms=123456789 --config max.message.bytes=2000000",
    )?;
    source.run(&format!("configs --alter --user mirror --add-config SCRAM-SHA-512=[password={PASSWORD}]"))?;
    source.run("configs --alter --user ann --add-config SCRAM-SHA-512=[password=password-of-ann]")?;
    source.create("closed", "--partitions 1")?;
    for right in RIGHTS {
        source.run(&format!("acls --add --allow-principal User:mirror {right}"))?;
    }
    source.run("acls --add --allow-principal User:ann --topic orders --operation Read")?;
    source.run(
        "acls --add --deny-principal User:bob --topic ord --resource-pattern-type prefixed --operation Write",
    )?;
    source.write("orders", 0, 0..100)?;
    source.commit("billing", "orders", 40)
}

fn start(target: &Site<'_>, listeners: &Listeners, password: &str) -> anyhow::Result<Output> {
    let file = target.dir.join("source.properties");
    let settings = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n{}",
        listeners.authority().display(),
        login("mirror", password)
    );
    fs::write(&file, settings)?;
    let mut start =
        target.command(&format!("mirror start old --from {} --yes --from-config", listeners.encrypted));
    start.arg(&file).arg("--users").arg(target.dir.join(METADATA));
    let said = execute(start, "", TIMEOUT)?;
    ensure!(!format!("{said:?}").contains(PASSWORD), "start prints the password");
    // The nodes need the trust store, but not the operator's file.
    fs::remove_file(file)?;
    Ok(said)
}

/// Lists the target's topics as the user `ann`.
fn list_topics(target: &Site<'_>, port: u16, password: &str) -> anyhow::Result<Output> {
    let file = target.dir.join("ann.properties");
    fs::write(&file, format!("security.protocol=SASL_PLAINTEXT\n{}", login("ann", password)))?;
    let mut topics = target.bed.tool(Product::Ottla, "topics")?;
    topics.args(["--bootstrap-server", &format!("127.0.0.1:{port}"), "--list", "--command-config"]).arg(file);
    execute(topics, "", TIMEOUT)
}

fn login(user: &str, password: &str) -> String {
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
    format!(
        "sasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config={module} required username=\"{user}\" password=\"{password}\";\n"
    )
}

/// Waits until a command prints all of `present` and nothing of `absent`.
fn until_shown(site: &Site<'_>, words: &str, present: &[&str], absent: &[&str]) -> anyhow::Result<()> {
    eventually(|| {
        let said = site.run(words)?;
        ensure!(present.iter().all(|text| said.contains(text)), "not all of {present:?} are in:\n{said}");
        ensure!(!absent.iter().any(|text| said.contains(text)), "one of {absent:?} is in:\n{said}");
        Ok(())
    })
}
