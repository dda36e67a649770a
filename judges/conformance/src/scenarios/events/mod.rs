//! Our events beside Debezium's: both connectors read the same database, and their topics must be equal.
//!
//! Each scenario is a file in the folder `events`. What stands before its marker is read as a snapshot, the rest as changes. Several
//! scenarios of a database run at once, because starting Java takes longest.
//!
//! Then come [`PARTS`] in which something happens to the connectors: they move to Debezium and back, nodes and databases are killed,
//! logs are lost, Kafka is away, or tables are read again. `--test` runs some of either kind.

mod compare;
mod explained;
mod handover;
mod idle_table;
mod kills;
mod loaded_pair;
mod lost_slots;
mod outage;
mod packages;
mod pair;
mod records;
mod rereading;
mod script;

use anyhow::{Context, ensure};

use self::compare::Differences;
use self::explained::Explained;
use self::pair::{Pair, Written};
use self::records::HEARTBEATS;
use self::script::{Connector, Script};
use super::Scenario;
use crate::report::Report;
use crate::test_bed::TestBed;
use ottla_rival::{Database, Kind};

pub(super) const SCENARIO: Scenario = Scenario {
    name: "events",
    about: "events of PostgreSQL and MariaDB beside Debezium's on the same database",
    is_of_our_tools: true,
    run,
};

/// Parts that no file of SQL can describe. `--test` takes their names, too.
const PARTS: &[(&str, Kind, Part)] = &[
    ("postgres/handover", Kind::Postgres, handover::check),
    ("mariadb/handover", Kind::MariaDb, handover::check),
    ("postgres/kills", Kind::Postgres, kills::check),
    ("mariadb/kills", Kind::MariaDb, kills::check),
    ("postgres/lost-slots", Kind::Postgres, lost_slots::check),
    ("postgres/idle-table", Kind::Postgres, idle_table::check),
    ("postgres/outage", Kind::Postgres, outage::check),
    ("mariadb/outage", Kind::MariaDb, outage::check),
    ("postgres/rereading", Kind::Postgres, rereading::check),
    ("mariadb/rereading", Kind::MariaDb, rereading::check),
];

type Part = fn(&TestBed, &mut Report, Kind) -> anyhow::Result<()>;

/// How many connectors start at the same time. A worker that starts more does not answer for so long that it counts as hung.
const AT_ONCE: usize = 8;

/// Each connector reads the log of all scripts beside it, so the work grows with the square of their number.
const SCRIPTS_AT_ONCE: usize = 12;

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    for kind in [Kind::Postgres, Kind::MariaDb] {
        let scripts = Script::all(kind, bed.only.as_deref())?;
        for scripts in scripts.chunks(SCRIPTS_AT_ONCE).filter(|_| bed.is_next_in_slice()) {
            if let Err(error) = compare(bed, report, kind, scripts) {
                report.check(&format!("{}: to its end", script::folder(kind)), || Err(error));
            }
        }
    }
    for (name, kind, part) in PARTS {
        if bed.selects(name)
            && let Err(error) = part(bed, report, *kind)
        {
            report.check(&format!("{name}: to its end"), || Err(error));
        }
    }
    Ok(())
}

fn compare(bed: &TestBed, report: &mut Report, kind: Kind, scripts: &[Script]) -> anyhow::Result<()> {
    scripts.iter().flat_map(Script::packages).try_for_each(packages::install)?;
    let database = Database::start(kind)?;
    database.run(&script::procedures(kind)?)?;
    for script in scripts {
        let ran = database.run(&script.before());
        ran.with_context(|| format!("the first part of {}", script.name))?;
    }
    let pair = Pair::start(bed, kind)?;
    let mut connectors = Vec::new();
    for connector in Script::connectors(scripts) {
        let created = pair.create(&database, &connector);
        if created.is_err() {
            report.check(&format!("{}: {}: created", script::folder(kind), connector.title()), || created);
            continue;
        }
        connectors.push(connector);
        if connectors.len() % AT_ONCE == 0 {
            pair.until_streaming(&database, &connectors)?;
        }
    }
    pair.until_streaming(&database, &connectors)?;

    // A pause lets a connector reach the end of the log only if no bulk of another script precedes it.
    let (pausing, others): (Vec<_>, Vec<_>) =
        scripts.iter().partition(|script| script.after().contains("sleep("));
    for script in pausing.into_iter().chain(others) {
        let ran = database.run(&script.after());
        ran.with_context(|| format!("the second part of {}", script.name))?;
    }
    let written = pair.read(&connectors)?;
    let mut explained = Explained::new(kind, scripts)?;
    for connector in &connectors {
        let what = format!("{}: {}", script::folder(kind), connector.title());
        report.check(&what, || check(&pair, &written, connector, &mut explained));
    }
    if bed.only.is_none() {
        report.check(&format!("{}: all explained differences exist", script::folder(kind)), || {
            explained.ensure_used()
        });
    }
    Ok(())
}

/// Compares the topics of a connector.
fn check(
    pair: &Pair<'_>,
    written: &Written,
    connector: &Connector,
    explained: &mut Explained,
) -> anyhow::Result<()> {
    let mut differences = differences(pair, written, connector)?;
    differences.retain(|path| !explained.explains(path));
    ensure!(differences.is_empty(), "{differences}");
    pair.ensure_equal_state(connector)
}

fn differences(pair: &Pair<'_>, written: &Written, connector: &Connector) -> anyhow::Result<Differences> {
    let [debezium, ours] = pair.topics(written, connector)?;
    let mut differences = Differences::default();
    for topic in debezium.keys().chain(ours.keys().filter(|topic| !debezium.contains_key(*topic))) {
        let [debezium, ours] = [&debezium, &ours].map(|topics| {
            let records = topics.get(topic).map_or(&[][..], Vec::as_slice);
            // Their number depends on the time.
            if topic.starts_with(HEARTBEATS) { &records[..records.len().min(1)] } else { records }
        });
        differences.compare(topic, debezium, ours, |line| records::tree(line))?;
    }
    Ok(differences)
}
