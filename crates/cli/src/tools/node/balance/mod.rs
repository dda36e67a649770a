//! `balance` and `drain`: move replicas and leaders between brokers. `ottla_balance` makes the plans.
//!
//! Both use only Kafka's requests for reassignments and throttles, and keep no state. What a killed run leaves in the cluster is a
//! wave of reassignments, which ends by itself, and a marked [throttle](throttle), which the next run takes over.

mod auto;
mod command;
mod drain;
mod replicate;
mod report;
mod residency;
mod run;
mod survey;
mod throttle;

use std::time::Duration;

use ottla_balance::{Plan, Tolerance};

pub(crate) use auto::keep_balanced;
pub(crate) use residency::RESIDENCY;

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES,
};

use command::Command;
use survey::Survey;

const THROTTLE: OptionSpec = OptionSpec::value(
    "throttle",
    "BYTES",
    "The maximum bytes per second that each broker sends or receives for replica moves. 0 means no limit.",
)
.with_default("50MiB");
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Show the plan without changing anything.");
const LIST: OptionSpec = OptionSpec::flag("list", "List every move in the plan.");
const CANCEL: OptionSpec = OptionSpec::flag(
    "cancel",
    "Clean up after a run that was killed: cancel its reassignments and remove its throttle.",
);

/// Internal topics that were created in a smaller cluster get this many replicas.
const INTERNAL_FACTOR: usize = 3;
/// For so many seconds a full broker may take to remove the replicas that have left it.
const REMOVAL_SECONDS: usize = 10;

pub(crate) const BALANCE: Tool = Tool {
    name: "balance",
    script: None,
    summary: "Balance disk usage, traffic and leaders across brokers.",
    description: "Moves replicas and leaders until disk usage, traffic and leader counts are about equal across brokers, \
        and spreads the replicas of each partition across racks. Replicas outside their topic's region \
        (ottla.placement) are moved into the region. Internal topics get up to three replicas. Use --replication-factor \
        to add replicas to other topics.\
        \n\nThe command shows its plan and asks for confirmation. It then moves a few partitions at a time under a \
        replication throttle, which it removes when it finishes. Press Ctrl-C to stop, and run the same command again \
        to resume. The exit status is 1 if a replica cannot be moved into its region or a disk remains full.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[
            replicate::FACTOR,
            replicate::TOPIC,
            THROTTLE,
            DRY_RUN,
            LIST,
            YES,
            CANCEL,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla balance --dry-run", "Show which replicas would move and how long the moves would take."),
            (
                "ottla balance --throttle 200MiB --yes",
                "Balance with a higher throttle and without asking for confirmation.",
            ),
            ("ottla balance --replication-factor 3", "Give all topics at least three replicas."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

pub(crate) const DRAIN: Tool = Tool {
    name: "drain",
    script: None,
    summary: "Move all partitions off a broker.",
    description: "Moves all replicas from a broker to the other brokers. The broker may be down. NODE is a broker ID or \
        a comma-separated list of IDs.\
        \n\nThe command shows its plan, asks for confirmation, and cordons the broker so that it receives no new \
        partitions. It then moves a few partitions at a time under a replication throttle, which it removes when it \
        finishes. Press Ctrl-C to stop, and run the same command again to resume. --cancel also uncordons the broker.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("NODE")],
        options: &[
            drain::UNREGISTER,
            THROTTLE,
            DRY_RUN,
            LIST,
            YES,
            CANCEL,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla drain 4 --unregister", "Drain broker 4 and remove it from the cluster."),
            ("ottla drain 4 --cancel", "Cancel the drain and keep broker 4 in service."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(drain::run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let factor = replicate::factor(arguments)?;
    let mut command = Command::connect(arguments).await?;
    if arguments.has(&CANCEL) {
        return command.cancel(console).await;
    }
    if let Some(factor) = factor {
        return Box::pin(replicate::run(command, factor, &arguments.values(&replicate::TOPIC), console))
            .await;
    }
    let plan = plan(&command.survey);
    report::write_notes(console.out(), &command.survey)?;
    if plan.moves.is_empty() && !command.has_leftovers() {
        report::write_loads(console.out(), &command.survey.cluster, None)?;
        check_regions(&plan)?;
        check_disks(&command.survey)?;
        return Ok(writeln!(console.out(), "\nNothing to move: no move would make the brokers more even.")?);
    }
    if !plan.obstacles.is_empty() {
        writeln!(
            console.out(),
            "Some replicas will stay outside their region:\n{}\n",
            report::obstacles(&plan)
        )?;
    }
    if !command.propose(console, &plan, "Balance?")? {
        return Ok(());
    }
    // Only what had to be dropped is planned again: a busy cluster would always have something new to move.
    command
        .carry_out(
            console,
            plan,
            |survey, dropped| if dropped > 0 { self::plan(survey) } else { Plan::default() },
        )
        .await?;
    for _ in 0..REMOVAL_SECONDS {
        if command.survey.full.is_empty() {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        command.survey = Box::pin(Survey::take(&command.admin)).await?;
    }
    report::write_loads(console.out(), &command.survey.cluster, None)?;
    if !command.survey.cluster.regions.is_empty() {
        check_regions(&self::plan(&command.survey))?;
    }
    check_disks(&command.survey)?;
    Ok(writeln!(console.out(), "\nDone.")?)
}

/// Fails if a broker refuses producers for lack of space.
fn check_disks(survey: &Survey) -> anyhow::Result<()> {
    if survey.full.is_empty() {
        return Ok(());
    }
    let remedy = match plan(survey).moves.iter().any(|one| one.copied_bytes() > 0) {
        true => "More replicas can move now: run this again",
        false => {
            "No move between brokers helps. Enlarge the volume, or add a broker in its rack with `ottla join` and run this again; \
                  `ottla disk` shows what takes the space"
        }
    };
    anyhow::bail!("a disk is still full on {}. {remedy}", report::brokers(&survey.full))
}

/// Fails if a plan of `balance` leaves replicas outside their region.
fn check_regions(plan: &Plan) -> anyhow::Result<()> {
    anyhow::ensure!(
        plan.obstacles.is_empty(),
        "replicas stay outside their region:\n{}",
        report::obstacles(plan)
    );
    Ok(())
}

fn plan(survey: &Survey) -> Plan {
    let factor = |topic: &str| if ottla_forget::is_internal(topic) { INTERNAL_FACTOR } else { 0 };
    let mut plan = ottla_balance::balance_with_replicas(&survey.cluster, Tolerance::Narrow, factor);
    plan.elect_preferred_leaders(&survey.cluster);
    plan
}
