//! Part `recovery`: opens and closes copies of the directories, intact and damaged, with Kafka's loader and with ours,
//! and compares the reports and all remaining bytes.

use std::fs;
use std::path::Path;

use ottla_rival::Kafka;
use ottla_rival::files::{self, renew};

use crate::compare::{Case, Finding, compare_files, compare_findings, print_findings};
use crate::damage::{self, Damage};
use crate::data::{CLEAN, KILLED, WRITTEN};
use crate::load;

/// A directory, and whether the loader assumes a clean shutdown.
#[derive(Debug, Clone, Copy)]
struct Source {
    directory: &'static str,
    clean_shutdown: bool,
}

const SOURCES: &[Source] = &[
    Source { directory: CLEAN, clean_shutdown: true },
    Source { directory: KILLED, clean_shutdown: false },
    Source { directory: WRITTEN, clean_shutdown: false },
];

pub(crate) fn compare(kafka: &Kafka) -> anyhow::Result<()> {
    let work = kafka.work.join("recovery");
    renew(&work)?;
    let mut cases = Vec::new();
    for source in SOURCES {
        let wanted = |damage: &&Damage| match source.clean_shutdown {
            true => damage.after_clean_shutdown,
            false => damage.after_crash,
        };
        for damage in damage::ALL.iter().filter(wanted) {
            cases.push((prepare(kafka, &work, *source, *damage)?, source.clean_shutdown));
        }
    }

    eprintln!("Apache Kafka opens {} directories", cases.len());
    let loads: Vec<_> = cases.iter().map(|(case, clean)| (*clean, case.kafka.as_path())).collect();
    load::kafka_loads(kafka, &loads)?;

    eprintln!("ottla opens {} directories", cases.len());
    let mut findings = Vec::new();
    let mut partitions = 0;
    for (case, clean_shutdown) in &cases {
        let ours = load::ottla_loads(&case.ottla, *clean_shutdown)?;
        let theirs = fs::read_to_string(load::found(&case.kafka))?;
        partitions += compare_findings(case, &ours, &theirs, &mut findings);
        compare_files(case, |_| true, &mut findings)?;
    }
    let found = findings.len();
    findings.retain(|finding| !ALLOWED.iter().any(|allowed| allowed.covers(finding)));
    let allowed = found - findings.len();
    let scope =
        format!("{} directories, {partitions} partitions, {allowed} differences with a reason", cases.len());
    print_findings("recovery", &scope, &findings)
}

/// An intended difference.
struct Allowed {
    /// The kinds of damage that cause it; any if there are none.
    damage: &'static [&'static str],
    /// The beginning of the partition's or file's name.
    place: &'static str,
    /// The end of the file's name.
    suffix: &'static str,
}

const ALLOWED: &[Allowed] = &[
    // If a time index is missing and its segment is not recovered, Kafka leaves the index empty, so that lookups by
    // time miss the segment. We rebuild its indexes.
    Allowed { damage: &["time-indexes-gone", "indexes-gone"], place: "", suffix: "index" },
    // Kafka refuses a log whose transaction index has an unknown version. We rebuild the index from the records.
    Allowed { damage: &["transaction-index-noise"], place: "transactions-", suffix: "" },
    Allowed { damage: &["transaction-index-noise"], place: "__consumer_offsets-", suffix: "" },
    // Without any snapshot we write one more on the way to where recovery begins.
    Allowed { damage: &["snapshots-gone"], place: "", suffix: ".snapshot" },
    // If the oldest segment is missing and no checkpoint has the log's new start, Kafka keeps the epochs that ended in
    // that segment until the start moves again.
    Allowed { damage: OLDEST_GONE, place: "", suffix: "/epochs" },
    Allowed { damage: OLDEST_GONE, place: "", suffix: "/leader-epoch-checkpoint" },
    // Kafka moves the recovery point to the log start; we leave it where the indexes are known to be on disk.
    Allowed { damage: &[], place: "", suffix: "/recovery_point" },
    // After all records were deleted, Kafka's recovery forgets their producers and epochs. We know them from the
    // records that are still in the file.
    Allowed { damage: &[], place: "delete-records-1/", suffix: "/producer" },
    Allowed { damage: &[], place: "delete-records-1/", suffix: ".snapshot" },
    Allowed { damage: &[], place: "delete-records-1/", suffix: "/epochs" },
    Allowed { damage: &[], place: "delete-records-1/", suffix: "/leader-epoch-checkpoint" },
    // After compaction has left empty batches of producers, Kafka's recovery of the segment replaces the producers'
    // state from the snapshot by less, and then treats them as expired.
    Allowed { damage: RECOVERED, place: "compacted-", suffix: "/producer" },
    Allowed { damage: RECOVERED, place: "compacted-", suffix: ".snapshot" },
];

/// Damage that makes Kafka recover segments, including intact ones.
const RECOVERED: &[&str] = &["indexes-gone", "offset-indexes-gone", "snapshots-gone"];

const OLDEST_GONE: &[&str] = &["oldest-log-gone", "half-cleaned", "half-deleted"];

impl Allowed {
    fn covers(&self, finding: &Finding) -> bool {
        // A case is named after its source and the damage.
        let damage = finding.case.split_once('-').map_or("", |(_, damage)| damage);
        let follows = self.damage.is_empty() || self.damage.contains(&damage);
        follows && finding.place.starts_with(self.place) && finding.place.ends_with(self.suffix)
    }
}

fn prepare(kafka: &Kafka, work: &Path, source: Source, damage: Damage) -> anyhow::Result<Case> {
    let name = format!("{}-{}", source.directory, damage.name);
    let copy = |product: &str| work.join(format!("{name}-{product}"));
    let case = Case::new(&name, &copy("ottla"), &copy("kafka"));
    files::copy(&kafka.work.join(source.directory), &case.kafka)?;
    damage::apply(damage, &case.kafka)?;
    files::copy(&case.kafka, &case.ottla)?;
    Ok(case)
}
