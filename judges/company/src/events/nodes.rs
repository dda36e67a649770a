//! Work on the nodes, while a day's records are under way.

use rand::RngExt;

use super::{Event, Forms};
use crate::cluster::Cluster;
use crate::firm::Firm;

pub(crate) const UPGRADE: Event = Event {
    name: "upgrade",
    about: "one node after the other starts again, with the newest binary",
    forms: Forms::One,
    weight: 1,
    play: upgrade,
};

pub(super) const EVENTS: &[Event] = &[
    UPGRADE,
    Event {
        name: "crash",
        about: "a node is killed, and starts again",
        forms: Forms::One,
        weight: 2,
        play: crash,
    },
    Event {
        name: "drain",
        about: "a new broker takes all replicas of another",
        forms: Forms::One,
        weight: 2,
        play: drain,
    },
];

fn upgrade(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    firm.day()?;
    for cluster in firm.standby.iter_mut().chain([&mut firm.main]) {
        cluster.terminal.ottla.clone_from(&firm.newest);
        roll(cluster)?;
    }
    Ok(())
}

fn roll(cluster: &mut Cluster) -> anyhow::Result<()> {
    for node in 1..=cluster.size() {
        cluster.run(&format!("ottla cluster ready-to-stop {node} --wait 10m --ignore-too-few-replicas"))?;
        cluster.stop(node)?;
        cluster.start()?;
    }
    Ok(())
}

fn crash(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    firm.day()?;
    firm.main.kill(firm.random.random_range(1..=firm.main.size()));
    firm.main.start()
}

/// The drained node stays, since it is a controller.
fn drain(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    let node = firm.random.random_range(1..=firm.main.size());
    firm.main.format_node()?;
    firm.main.start()?;
    firm.day()?;
    firm.main.run(&format!("ottla drain {node} --yes")).map(drop)
}
