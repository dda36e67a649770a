//! Google's sink in Java beside ours. It needs TLS, so both publish to the mock.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::usage;
use serde_json::Value;

use super::{Site, pubsub};
use crate::process::{execute_ok, until_within};
use crate::scenarios::connectors::Node;

const CLASS: &str = "com.google.pubsub.kafka.sink.CloudPubSubSinkConnector";
const RECORDS: u64 = 100_000;
const PATIENCE: Duration = Duration::from_secs(240);

/// Compares the messages, and prints what each sink costs together with the node from which it reads.
pub(super) fn check(site: &mut Site<'_>) -> anyhow::Result<()> {
    let mut keytool = Command::new("keytool");
    keytool
        .args("-importcert -noprompt -file ca.pem -keystore trust.p12 -storepass secret".split(' '))
        .current_dir(&site.mock.dir);
    execute_ok(keytool, "")?;
    site.node.kill()?;
    site.node = Node::start_with_java(site.bed, "pubsub")?;
    site.node.kill()?;
    let store = site.mock.dir.join("trust.p12");
    site.node.java_options = Some(format!(
        "-Djavax.net.ssl.trustStore={} -Djavax.net.ssl.trustStorePassword=secret",
        store.display()
    ));
    site.node.start_again()?;
    let (ours, theirs) = (publish(site, "ours", "")?, publish(site, "theirs", "ottla.runtime=java")?);
    let differs = ours.iter().zip(&theirs).find(|(ours, theirs)| ours != theirs);
    ensure!(ours == theirs, "{} messages in place of {}, with {differs:?}", ours.len(), theirs.len());
    Ok(())
}

/// The sorted messages of one sink.
fn publish(site: &Site<'_>, name: &str, runtime: &str) -> anyhow::Result<Vec<String>> {
    let until_published =
        |count| until_within(PATIENCE, || Ok(site.mock.order("countPublished")?.as_u64() >= Some(count)));
    site.mock.order("forgetPublished")?;
    site.produce(name, "first:0\n")?;
    site.create(name, &format!("{CLASS} {} cps.topic=out topics={name} {runtime}", pubsub::common(site)))?;
    until_published(1)?;
    site.connector(&format!("pause {name}"))?;
    site.until_status_has(name, "task 0: PAUSED")?;
    site.produce(name, &(0..RECORDS).map(|number| format!("k{number}:{number:0200}\n")).collect::<String>())?;
    let (before, start) = (cost(site.node.pid()?)?, Instant::now());
    site.connector(&format!("resume {name}"))?;
    until_published(1 + RECORDS)?;
    let (seconds, after) = (start.elapsed().as_secs_f64(), cost(site.node.pid()?)?);
    eprintln!(
        "      {name}: {RECORDS} records in {seconds:.1} s, {:.1} CPU seconds, {} MiB",
        after.0 - before.0,
        after.1 >> 10
    );
    site.connector(&format!("delete {name}"))?;
    let mut messages: Vec<_> =
        site.mock.order("published")?.as_array().context("no list")?.iter().map(Value::to_string).collect();
    messages.sort_unstable();
    // A busy machine may make a sink send a request again.
    messages.dedup();
    Ok(messages)
}

/// The CPU seconds and the resident KiB of a process and its children.
fn cost(pid: u32) -> anyhow::Result<(f64, u64)> {
    let mut total = (usage::cpu_seconds(pid)?, usage::memory_kib(pid, "VmRSS")?);
    for child in usage::children(pid)? {
        let (seconds, memory) = cost(child)?;
        total = (total.0 + seconds, total.1 + memory);
    }
    Ok(total)
}
