//! The same question for the table sinks.
//!
//! Each seed runs two sinks into an [engine]: one keeps the tables equal to the source, whose [cells] are compared, and one appends all
//! records, whose [offsets] must each be there once. Besides the seed's blows, the sinks get [hits] in the middle of their writes.
//! Values for which a warehouse has no form are its [limits]. The long form also measures a [load].

pub(super) mod cells;
pub(crate) mod engine;
pub(super) mod hits;
pub(super) mod limits;
mod load;
pub(super) mod offsets;

use std::process::Command;

use anyhow::ensure;
use ottla_rival::files::renew;

use self::engine::{Program, SDK};
use super::super::Scenario;
use super::plan::{Length, Plan};
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(in super::super) const SCENARIO: Scenario = Scenario {
    name: "warehouses",
    about: "the same as copy, into ClickHouse, Iceberg and stand-ins for Snowflake, BigQuery and Redshift",
    is_of_our_tools: true,
    run,
};

/// The trials of `--quick`. Each has a kill between a write and its answer.
const QUICK: &[(Warehouse, u64)] = &[(Warehouse::ClickHouse, 0), (Warehouse::Snowflake, 0)];

/// How many seeds each warehouse gets without `--seed`, `--seeds` and `--quick`.
const SEEDS: u64 = 12;

/// So many seeds run at the same time. The engines need more processor time than a database.
const AT_ONCE: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Warehouse {
    ClickHouse,
    Snowflake,
    BigQuery,
    Redshift,
    Iceberg,
}

impl Warehouse {
    pub(crate) const ALL: [Self; 5] =
        [Self::ClickHouse, Self::Snowflake, Self::BigQuery, Self::Redshift, Self::Iceberg];

    /// The short name of its sink.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::ClickHouse => "clickhouse",
            Self::Snowflake => "snowflake",
            Self::BigQuery => "bigquery",
            Self::Redshift => "redshift",
            Self::Iceberg => "iceberg",
        }
    }
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let has_seeds = bed.seed.is_some() || bed.seeds.is_some();
    let with_each = |seed| Warehouse::ALL.map(|warehouse| (warehouse, seed));
    let trials: Vec<_> = match bed.quick && !has_seeds {
        true => QUICK.to_vec(),
        false => super::seeds(bed, 0..SEEDS)?.into_iter().flat_map(with_each).collect(),
    };
    let length = bed.pick(Length::Whole, Length::Short);
    let plans =
        trials.into_iter().map(|(warehouse, seed)| (seed, Plan::with_sink(seed, Some(warehouse), length)));
    let plans: Vec<_> =
        plans.filter(|(_, plan)| bed.only.as_ref().is_none_or(|only| plan.has(only))).collect();
    let mut parts = if bed.quick || has_seeds { Vec::new() } else { further_parts() };
    parts.retain(|(name, _)| bed.selects(name));
    ensure!(!plans.is_empty() || !parts.is_empty(), "no seed and no part is selected");

    for warehouse in Warehouse::ALL {
        if plans.iter().any(|(_, plan)| plan.warehouse == Some(warehouse)) {
            Program::of(warehouse).download(bed)?;
        }
    }
    if !plans.is_empty() {
        super::play(bed, report, &plans, AT_ONCE)?;
    }
    for (name, part) in parts {
        report.check(&name, || part(bed));
    }
    Ok(())
}

type Part = Box<dyn Fn(&TestBed) -> anyhow::Result<()>>;

/// What the long form runs after the seeds, one at a time.
fn further_parts() -> Vec<(String, Part)> {
    let mut parts: Vec<(String, Part)> = vec![
        ("snowflake/sdk".to_owned(), Box::new(vendors_sdk_uses_the_mock)),
        ("bigquery/emulator".to_owned(), Box::new(load::into_emulator)),
    ];
    for warehouse in Warehouse::ALL {
        parts
            .push((format!("{}/load", warehouse.name()), Box::new(move |bed| load::measure(bed, warehouse))));
    }
    parts
}

/// Our sink and our mock could share a misunderstanding, which Snowflake's own client would not.
fn vendors_sdk_uses_the_mock(bed: &TestBed) -> anyhow::Result<()> {
    let dir = bed.work().join("nodes").join("snowflake-sdk");
    renew(&dir)?;
    // The SDK knows only the port of HTTPS. In a network of its own that port is free, and nothing else can be reached.
    let program = SDK.command(bed, &dir, [80, 443])?;
    let mut apart = Command::new("unshare");
    apart.args(["--net", "sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"]);
    apart.arg(program.get_program()).args(program.get_args());
    execute_ok(apart, "").map(drop)
}
