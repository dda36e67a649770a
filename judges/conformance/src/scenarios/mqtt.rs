//! MQTT: paho-mqtt publishes and subscribes, Kafka's clients take part, and a node that is killed under load loses nothing.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Node, Product, ports};

use super::Scenario;
use crate::load::Load;
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "mqtt",
    about: "messages of paho-mqtt with each QoS, version and transport, wills, messages of Kafka's clients, and kill -9 under load",
    is_of_our_tools: true,
    run,
};

/// The time limit of the load.
const TIMEOUT: Duration = Duration::from_secs(600);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // Its node has no MQTT.
        return Ok(());
    }
    let [port] = ports::free()?;
    let address = format!("127.0.0.1:{port}");
    let topics = "load/#:load;#:mqtt";
    let settings = [("ottla.mqtt.listener", &*address), ("ottla.mqtt.topics", topics)];
    let mut node = bed.fresh_with("mqtt", &settings)?;
    for (version, name, transport) in [
        ("3", "3.1", "tcp"),
        ("4", "3.1.1", "tcp"),
        ("5", "5", "tcp"),
        ("3", "3.1", "websockets"),
        ("5", "5", "websockets"),
    ] {
        report.check(
            &format!("paho-mqtt, version {name} over {transport}: each QoS, from and to Kafka's topic"),
            || check_version(bed, &node, port, [version, transport]),
        );
    }
    report.check(
        "the will of a replaced connection comes first, unless it is delayed and the session goes on",
        || check_takeover(bed, port),
    );
    report
        .check("kill -9 under load: each acknowledged message is stored, those of QoS 2 once, and reaches a subscriber", || {
            check_kills(bed, &mut node, port)
        });
    Ok(())
}

fn check_version(
    bed: &TestBed,
    node: &Node<'_>,
    port: u16,
    [version, transport]: [&str; 2],
) -> anyhow::Result<()> {
    let mut client = bed.python("mqtt");
    client.args([&port.to_string(), version, transport, &node.bootstrap()]);
    let prefix = format!("check/{version}-{transport}");
    let said = execute_ok(client, "")?.stdout;
    let expected: String = (0..3).map(|qos| format!("{prefix}/{qos} {qos} message {qos}\n")).collect();
    ensure!(said == format!("{expected}{prefix}/kafka 1 a record\n"), "the subscriber got {said:?}");
    let stored = bed.committed_as("%k %s\\n", &node.bootstrap(), "mqtt")?;
    let mut stored: Vec<&str> =
        stored.lines().filter(|line| line.starts_with(&format!("{prefix}/"))).collect();
    stored.sort_unstable();
    let mut expected: Vec<String> = (0..3).map(|qos| format!("{prefix}/{qos} message {qos}")).collect();
    expected.push(format!("{prefix}/kafka a record"));
    ensure!(stored == expected, "the topic has {stored:?}");
    Ok(())
}

fn check_takeover(bed: &TestBed, port: u16) -> anyhow::Result<()> {
    let mut client = bed.python("mqtt_takeover");
    client.arg(port.to_string());
    let said = execute_ok(client, "")?.stdout;
    let expected = [
        "state/at-once offline",
        "state/at-once online",
        "state/resumed online",
        "state/discarded offline",
        "state/discarded online",
    ];
    ensure!(said.lines().eq(expected), "the subscriber got {said:?}");
    Ok(())
}

fn check_kills(bed: &TestBed, node: &mut Node<'_>, port: u16) -> anyhow::Result<()> {
    let [answered, received, stop] = ["answered", "received", "stop"].map(|name| node.dir().join(name));
    let mut load = bed.python("mqtt_load");
    load.arg(port.to_string()).args([&answered, &received, &stop]);
    let mut load = Load::start(&load, TIMEOUT, &stop, &node.dir().join("load.log"))?;
    for _ in 0..bed.pick(10, 2) {
        load.makes_progress(500)?;
        node.kill()?;
        node.start()?;
    }
    load.makes_progress(500)?;
    // It ends only once the subscriber has all messages.
    load.stop()?;
    let answered = fs::read_to_string(&answered).context("nothing was acknowledged")?;
    until(|| {
        let stored = bed.committed_as("%s\\n", &node.bootstrap(), "load")?;
        let mut seen = BTreeSet::new();
        let repeated: Vec<&str> = stored.lines().filter(|message| !seen.insert(*message)).collect();
        let exact = |message: &&&str| {
            message
                .split('-')
                .next()
                .and_then(|sender| sender.parse().ok())
                .is_some_and(|sender: u32| sender % 2 == 1)
        };
        let doubled: Vec<&&str> = repeated.iter().filter(exact).collect();
        ensure!(doubled.is_empty(), "messages of QoS 2 are stored twice: {doubled:?}");
        let missing: Vec<&str> = answered.lines().filter(|message| !seen.contains(message)).collect();
        ensure!(
            missing.is_empty(),
            "{} of {} are missing: {missing:?}",
            missing.len(),
            answered.lines().count()
        );
        Ok(true)
    })
}
