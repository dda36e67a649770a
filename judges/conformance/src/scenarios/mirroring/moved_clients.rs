//! Clients of Java and librdkafka move to the target in the same processes, in the order that the manual gives: producers,
//! `promote`, consumers. Their bootstrap addresses lead to the target from some moment on, and they lose the source's
//! brokers. The clients check themselves that the topics have each record once and in order, and that no group goes back
//! behind its committed offsets.

use std::fs::File;
use std::io::Write;
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::{Node, Product, ports};

use super::site::Site;
use super::{NEW, OLD, clients, formatted, three_nodes};
use crate::forwarder::Forwarder;
use crate::load::Load;
use crate::report::Report;
use crate::test_bed::TestBed;

/// How long the source takes records without the producers learning of it. They repeat these at the target.
const UNANSWERED: Duration = Duration::from_millis(500);

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut old = formatted(bed, Product::Kafka, "moved-old", OLD)?;
    let listeners: Vec<(u16, Forwarder)> =
        old.nodes().iter().map(add_listener_for_producers).collect::<Result<_, _>>()?;
    old.start()?;
    let new = three_nodes(bed, Product::Ottla, "moved-new", NEW)?;
    let (source, target) = (Site::of(bed, old.nodes()), Site::of(bed, new.nodes()));
    source.create("first", "--partitions 1")?;
    target.follow(&source, "old", "")?;

    let [producers_port, consumers_port] = ports::free()?;
    let [for_producers, for_consumers] =
        [producers_port, consumers_port].map(|port| format!("127.0.0.1:{port}"));
    let producers_name = Forwarder::open(producers_port, listeners[0].0)?;
    let consumers_name = Forwarder::open(consumers_port, old.nodes()[0].port())?;
    let mut producers = [
        clients::java(&source, &for_producers, &for_consumers)?,
        clients::librdkafka(&source, &for_producers)?,
    ];
    producers.iter_mut().try_for_each(|producer| producer.makes_progress(1500))?;
    let mut reader = clients::reader(&source, &for_consumers)?;
    reader.makes_progress(1500)?;
    target.until_state("java-copy", "COPYING")?;

    listeners.iter().for_each(|(_, forwarder)| forwarder.lose_responses());
    thread::sleep(UNANSWERED);
    drop((producers_name, listeners));
    let _producers_name = Forwarder::open(producers_port, new.nodes()[0].port())?;
    let is_promoted =
        report.check("moved-clients: producers wait at the target, and go on after promote", || {
            target.promote("old")?;
            producers.iter_mut().try_for_each(|producer| producer.makes_progress(3000))
        });
    if !is_promoted {
        return Ok(());
    }

    drop(consumers_name);
    let _consumers_name = Forwarder::open(consumers_port, new.nodes()[1].port())?;
    let at_switch = source.ends("java")?;
    drop(old);
    let [java, librdkafka] = producers;
    report.check("moved-clients: Java's clients see each record once and in order, without a reset", || {
        java.stop()?;
        let ends = target.ends("java")?;
        ensure!(ends > at_switch, "the target ends at {ends:?}, the source at {at_switch:?}");
        Ok(())
    });
    report.check(
        "moved-clients: librdkafka's clients see each record once and in order, without a reset",
        || [librdkafka, reader].into_iter().try_for_each(Load::stop),
    );
    Ok(())
}

/// Gives a node a listener whose advertised port is a forwarder, so that producers can lose the node while the mirror and
/// consumers keep it. Returns that port.
fn add_listener_for_producers(node: &Node<'_>) -> anyhow::Result<(u16, Forwarder)> {
    let [listening, advertised] = ports::free()?;
    let (plain, controller) = (node.bootstrap(), node.controller_port());
    // The last line with a key counts.
    write!(
        File::options().append(true).open(node.properties())?,
        "listeners=PLAINTEXT://{plain},CONTROLLER://127.0.0.1:{controller},PRODUCERS://127.0.0.1:{listening}\n\
         advertised.listeners=PLAINTEXT://{plain},PRODUCERS://127.0.0.1:{advertised}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PRODUCERS:PLAINTEXT\n"
    )?;
    Ok((advertised, Forwarder::open(advertised, listening)?))
}
