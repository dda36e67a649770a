//! Tiered storage. `java/Tiered.java` writes, reads and compares the records; the scenarios here give it commands, start and
//! stop nodes and stores, and compare the store's objects with the metadata topic.

mod clients;
mod faults;
mod handover;
mod mixed;
mod seaweed;
mod store;

use ottla_rival::{AivenPlugin, Product, Settings};

pub(super) use self::seaweed::Seaweed;
pub(super) use self::store::Folder;
use self::store::Store;
use super::Scenario;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "tiered",
    about: "Apache Kafka with LocalTieredStorage takes over our remote segments, and we its; both in one cluster",
    is_of_our_tools: false,
    run: with_folder,
};

pub(super) const FAULTS: Scenario = Scenario {
    name: "tiered-faults",
    about: "tiered storage in SeaweedFS under load, while nodes and the store are killed or hang",
    is_of_our_tools: false,
    run: faults::run,
};

pub(super) const AIVEN: Scenario = Scenario {
    name: "tiered-aiven",
    about: "the same as tiered with Aiven's plugin and SeaweedFS, plain and with zstd; needs AIVEN_PLUGIN",
    is_of_our_tools: false,
    run: with_aiven,
};

/// Settings by which nodes copy and delete soon. Apache Kafka ignores ours.
pub(super) const PROMPT: [(&str, &str); 7] = [
    ("remote.log.manager.task.interval.ms", "300"),
    ("log.retention.check.interval.ms", "300"),
    ("log.initial.task.delay.ms", "300"),
    ("log.segment.delete.delay.ms", "300"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "5"),
    ("ottla.remote.delete.delay.ms", "300"),
    ("ottla.remote.abandoned.copy.ms", "5000"),
];

/// A topic with segments of 64 KiB, of which two or three stay local.
const SMALL_SEGMENTS: &str =
    "remote.storage.enable=true internal.segment.bytes=65536 local.retention.bytes=100000";

fn with_folder(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let pick = |name: &str| {
        let folder = Folder::new(bed, name)?;
        Ok((folder.settings(), folder))
    };
    run_parts(bed, report, "folder", pick)
}

fn with_aiven(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let Some(plugin) = AivenPlugin::from_environment()? else {
        report.not_run(AivenPlugin::MISSING);
        return Ok(());
    };
    let all_fields = "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY";
    let zstd = [("rsm.config.compression.enabled", "true")];
    let plain = [("rsm.config.custom.metadata.fields.include", all_fields)];
    for (kind, more) in [("plain", plain), ("zstd", zstd)] {
        run_parts(bed, report, kind, |name| {
            let mut seaweed = Seaweed::start(bed, name)?;
            seaweed.is_compressed = more == zstd;
            // A segment has several chunks, and batches lie across their borders.
            let settings = plugin.settings(seaweed.bucket()).with(&[("rsm.config.chunk.size", "10000")]);
            Ok((settings.with(&more), seaweed))
        })?;
    }
    Ok(())
}

/// Runs the parts that `--test` and `--quick` select, each with a new store.
fn run_parts<S: Store>(
    bed: &TestBed,
    report: &mut Report,
    kind: &str,
    new_store: impl Fn(&str) -> anyhow::Result<(Settings, S)>,
) -> anyhow::Result<()> {
    let (ours, theirs) = (bed.subject, Product::Kafka);
    let parts = [("out-and-in", Some([ours, theirs])), ("in-and-out", Some([theirs, ours])), ("mixed", None)];
    for (part, products) in parts.into_iter().take(bed.pick(3, 1)) {
        let name = format!("{kind}-{part}");
        if !bed.selects(&name) {
            continue;
        }
        let (settings, store) = new_store(&name)?;
        let settings = settings.with(&PROMPT);
        match products {
            Some(products) => handover::run(bed, report, &name, products, settings, &store)?,
            None => mixed::run(bed, report, &name, &settings, &store)?,
        }
    }
    Ok(())
}
