//! Both connectors against Google's emulator `pstest`.

use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::ports;

use super::pubsub::{AS_TEXT, records, repeats};
use super::{Site, eventually};
use crate::clients;
use crate::process::{follow_with_input, until};

const TIME_LIMIT: Duration = Duration::from_secs(600);

/// The emulator hands out one message of a key at a time.
const RECORDS: usize = 350;

pub(super) fn check(site: &mut Site<'_>) -> anyhow::Result<()> {
    let ([port], work) = (ports::free()?, site.bed.work());
    let binary = clients::go(work, "pstest")?;
    let (mut emulator, mut orders) =
        follow_with_input(Command::new(binary).arg(port.to_string()), TIME_LIMIT, &work.join("pstest.log"))?;
    let address = emulator.lines.next().context("the emulator has ended")??;
    let common = format!("cps.project=acme cps.useEmulator=true cps.endpoint={address} {AS_TEXT}");
    site.produce("there", &records(0..RECORDS))?;
    site.create(
        "there",
        &format!("CloudPubSubSink {common} cps.topic=relay topics=there orderingKeySource=key"),
    )?;
    site.create(
        "back",
        &format!(
            "CloudPubSubSource {common} cps.subscription=relay kafka.topic=back kafka.key.attribute=key"
        ),
    )?;
    until(|| Ok(site.consume("back").is_ok_and(|records| !records.is_empty())))?;
    site.node.kill()?;
    site.node.start_again()?;
    eventually(|| {
        let back = site.consume("back")?;
        repeats(&back, RECORDS)?;
        writeln!(orders)?;
        let published: usize = emulator.lines.next().context("the emulator has ended")??.parse()?;
        // The sink may repeat records, and the source must not.
        ensure!(published == back.len(), "{published} messages have given {} records", back.len());
        Ok(())
    })
}
