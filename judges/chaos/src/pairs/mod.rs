//! Pairs of faults: the second strikes while the first lasts or is repaired. The judge asks whether the product's advice repairs them.
//!
//! A seed makes a [`plan`]. Its [`trial`] has a sandbox of its own with a [`site`]: three [`machine`]s, a [`store`], [`backups`] and
//! a [`load`]. After the [`faults`], the [`person`] on call reads the product's [`advice`], and follows that and the [`runbook`].
//! The person never sees what the judge knows: the [`copies`] on the disks, and what the judge's [`client`] can read and write.
//! From these the [`verdict`], which has no IO, makes its findings.

pub(crate) mod advice;
mod backups;
mod bucket;
mod certificate;
mod client;
mod copies;
mod faults;
mod load;
mod machine;
mod person;
mod plan;
mod runbook;
mod site;
mod store;
pub(crate) mod terminal;
mod trial;
mod verdict;

use std::ffi::OsString;
use std::fs;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Instant;

use ottla_rival::sandbox::side_by_side;
use parking_lot::Mutex;
use plan::{Pair, Plan};

use crate::install::Installed;
use crate::sandbox;

const FINDINGS: &str = "findings.txt";

#[derive(Debug, clap::Args)]
#[group(id = "pairs-of-faults", conflicts_with_all = ["rounds", "blows", "against", "hold", "quick", "flush"])]
pub(crate) struct Options {
    /// Play so many pairs of faults, 200 by default, and judge the advice for their repair
    #[arg(long, value_name = "COUNT", num_args = 0..=1, default_missing_value = "200")]
    pairs: Option<NonZeroUsize>,
    /// Play this pair, such as lost,wipe: once, or with as many seeds as --pairs says
    #[arg(long, value_name = "FIRST,SECOND")]
    pair: Option<Pair>,
    /// The most pairs at once; by default six for each core. A busy machine plays fewer
    #[arg(long, value_name = "COUNT", requires = "pairs")]
    jobs: Option<NonZeroUsize>,
}

impl Options {
    pub(crate) fn is_chosen(&self) -> bool {
        self.pairs.is_some() || self.pair.is_some()
    }
}

/// Plays each pair in a sandbox, and returns whether all have passed.
pub(crate) fn play_all(options: &crate::Options) -> anyhow::Result<bool> {
    Installed::at(&options.work)?.complete_network()?;
    let (dir, _lock) = sandbox::claim_directory(&options.work)?;
    let count = options.pairs.pairs.map_or(1, NonZeroUsize::get);
    let (failed, begin) = (Mutex::new(Vec::new()), Instant::now());
    side_by_side((options.seed..=u64::MAX).take(count), options.pairs.jobs, |seed| {
        let plan = Plan { has_zones: options.cross_zone, ..Plan::new(seed, options.pairs.pair) };
        if let Some(findings) = play_in_sandbox(&plan, &options.ottla, &dir) {
            failed.lock().push((plan, findings));
        }
    });
    let mut failed = failed.into_inner();
    failed.sort_by_key(|(plan, _)| plan.seed);
    for (plan, findings) in &failed {
        let zones = if plan.has_zones { " --cross-zone" } else { "" };
        println!("\ncargo xtask chaos --seed {} --pair {}{zones}\n{findings}", plan.seed, plan.pair);
    }
    let (seconds, dir) = (begin.elapsed().as_secs(), dir.display());
    println!("\n{count} pairs in {seconds} s, {} failed; transcripts and logs are in {dir}", failed.len());
    Ok(failed.is_empty())
}

/// Returns the findings of a pair that has failed.
fn play_in_sandbox(plan: &Plan, ottla: &Path, run: &Path) -> Option<String> {
    let (dir, begin) = (run.join(format!("seed-{}", plan.seed)), Instant::now());
    let words = [format!("--seed={}", plan.seed), format!("--pair={}", plan.pair), "--ottla".to_owned()];
    let arguments = words
        .into_iter()
        .map(OsString::from)
        .chain([ottla.into()])
        .chain(plan.has_zones.then(|| "--cross-zone".into()));
    let played = fs::create_dir(&dir).map_err(Into::into).and_then(|()| sandbox::run_inside(&dir, arguments));
    let seconds = begin.elapsed().as_secs();
    let findings = match played {
        Ok(true) => {
            println!("passed in {seconds:>3} s: {plan}");
            return None;
        }
        Ok(false) => fs::read_to_string(dir.join(FINDINGS)).unwrap_or_else(|_| "no verdict".to_owned()),
        Err(error) => format!("no verdict: {error:#}"),
    };
    let transcript = fs::read_to_string(dir.join(terminal::TRANSCRIPT)).unwrap_or_default();
    println!("FAILED in {seconds:>3} s: {plan}\n{transcript}{findings}\nlogs are in {}\n", dir.display());
    Some(findings)
}

/// Plays the pair of this sandbox, and returns whether it has passed.
pub(crate) fn play_one(options: &crate::Options, dir: &Path) -> anyhow::Result<bool> {
    sandbox::furnish()?;
    let plan = Plan { has_zones: options.cross_zone, ..Plan::new(options.seed, options.pairs.pair) };
    let findings = match trial::play(&plan, &options.ottla.canonicalize()?, dir) {
        Ok(findings) => findings.iter().map(ToString::to_string).collect(),
        Err(error) => vec![format!("no verdict: {error:#}")],
    };
    fs::write(dir.join(FINDINGS), findings.join("\n"))?;
    Ok(findings.is_empty())
}
