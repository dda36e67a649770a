//! `balance --replication-factor`: adds replicas to topics that have too few.

use anyhow::anyhow;
use ottla_balance::{Obstacle, Plan};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};

use super::command::Command;
use super::report;
use super::survey::Survey;

pub(super) const FACTOR: OptionSpec = OptionSpec::value(
    "replication-factor",
    "N",
    "Instead of balancing, add replicas until each partition has at least this many.",
);
pub(super) const TOPIC: OptionSpec = OptionSpec::value(
    "topic",
    "TOPIC",
    "With --replication-factor: add replicas only to this topic. Can be repeated.",
)
.repeated();

/// The replication factor that the user asks for, if any.
pub(super) fn factor(arguments: &Arguments) -> Result<Option<usize>, Stop> {
    match arguments.value(&FACTOR)?.map(str::parse) {
        Some(Ok(factor @ 1..)) => Ok(Some(factor)),
        Some(_) => Err(Stop::Usage("--replication-factor must be a number of at least 1.".to_owned())),
        None if arguments.has(&TOPIC) => Err(Stop::Usage("--topic needs --replication-factor.".to_owned())),
        None => Ok(None),
    }
}

/// No `topics` stand for all.
pub(super) async fn run(
    mut command: Command<'_>,
    factor: usize,
    topics: &[&str],
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let known = command.survey.topics();
    if let Some(topic) = topics.iter().find(|topic| !known.iter().any(|known| known.as_str() == **topic)) {
        return Err(anyhow!("the topic {topic} does not exist").into());
    }
    let wanted = |topic: &str| if topics.is_empty() || topics.contains(&topic) { factor } else { 0 };
    let plan = |survey: &Survey| ottla_balance::replicate(&survey.cluster, wanted);
    let first = plan(&command.survey);
    if !first.moves.is_empty() || command.has_leftovers() {
        if !first.obstacles.is_empty() {
            writeln!(console.out(), "Note: {}\n", shortfall(&first, factor))?;
        }
        if !command.propose(console, &first, "Add the replicas?")? {
            return Ok(());
        }
        command.carry_out(console, first, |survey, _| plan(survey)).await?;
    }
    let left = plan(&command.survey);
    if !left.obstacles.is_empty() {
        return Err(anyhow!(shortfall(&left, factor)).into());
    }
    Ok(writeln!(console.out(), "Each partition has at least {}.", report::count(factor, "replica"))?)
}

fn shortfall(plan: &Plan, factor: usize) -> String {
    let partitions = report::count(plan.obstacles.len(), "partition");
    match plan.obstacles.iter().all(|(_, obstacle)| *obstacle == Obstacle::TooFewBrokers) {
        true => format!(
            "{partitions} cannot get {factor} replicas, because too few brokers accept replicas. Add a broker with \
             `ottla join`"
        ),
        false => format!("{partitions} cannot get {factor} replicas:\n{}", report::obstacles(plan)),
    }
}
