//! What `balance` and `drain` do alike: show a plan, ask, and carry it out until it is done or the user stops it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_balance::{BrokerState, Move, Plan};
use ottla_cli_frame::config_units::bytes_per_second;
use ottla_cli_frame::{Arguments, Console, Stop, StopSignal, StopSignals, confirm};
use ottla_client::Admin;
use tokio::time::Instant;

use super::report::{self, ProgressLine};
use super::run::Run;
use super::survey::Survey;
use super::throttle::{Owner, Throttle};
use super::{DRY_RUN, LIST, THROTTLE};

/// The time limit of one request. A run repeats those that fail.
pub(super) const REQUEST_MAX: Duration = Duration::from_secs(15);
/// After this many plans in a row without a complete move, the cluster will not take the next one either.
const IDLE_PLANS_MAX: usize = 3;
/// Kafka's rate for no limit.
const UNLIMITED: u64 = i64::MAX.unsigned_abs();

pub(super) struct Command<'a> {
    arguments: &'a Arguments,
    pub(super) admin: Admin,
    /// Bytes per second.
    rate: u64,
    pub(super) survey: Survey,
    throttle: Throttle,
    /// The brokers that are being drained, and whether a survey has shown their cordon.
    pub(super) drained: BTreeMap<i32, bool>,
}

impl<'a> Command<'a> {
    pub(super) async fn connect(arguments: &'a Arguments) -> Result<Self, Stop> {
        let rate = match bytes_per_second(arguments.value(&THROTTLE)?.unwrap_or_default())? {
            0 => UNLIMITED,
            rate => rate.unsigned_abs(),
        };
        let admin = arguments.admin().await?.with_timeout(REQUEST_MAX);
        let survey = Box::pin(Survey::take(&admin)).await?;
        let throttle = Throttle::find(&admin, &survey).await?;
        Ok(Self { arguments, admin, rate, survey, throttle, drained: BTreeMap::new() })
    }

    /// Whether an earlier run has left its throttle, and perhaps moves.
    pub(super) fn has_leftovers(&self) -> bool {
        self.throttle.former_owner().is_some()
    }

    pub(super) fn former_moves(&self) -> Vec<Move> {
        self.throttle.former_moves(&self.survey)
    }

    fn rate_for(&self, plan: &Plan) -> u64 {
        self.rate.max(plan.throttle_min(&self.survey.cluster)).min(UNLIMITED)
    }

    /// Shows a plan, and asks. Returns false for a dry run.
    pub(super) fn propose(
        &self,
        console: &mut Console<'_>,
        plan: &Plan,
        question: &str,
    ) -> Result<bool, Stop> {
        let (cluster, rate) = (&self.survey.cluster, self.rate_for(plan));
        report::write_loads(console.out(), cluster, Some(plan))?;
        writeln!(console.out())?;
        if self.arguments.has(&LIST) {
            report::write_moves(console.out(), plan)?;
            writeln!(console.out())?;
        }
        let slowest = self.throttle.lowest_own_rate().map_or(rate, |own| own.min(rate));
        report::write_summary(console.out(), cluster, plan, Some(slowest).filter(|rate| *rate < UNLIMITED))?;
        if slowest < plan.throttle_min(cluster) {
            writeln!(
                console.out(),
                "Warning: under that throttle the busiest partition may never catch up."
            )?;
        } else if slowest > self.rate {
            writeln!(
                console.out(),
                "That rate exceeds --throttle, because the busiest partition would never catch up at the specified rate."
            )?;
        }
        let brokers = self.throttle.brokers_with_own_rate();
        if !brokers.is_empty() {
            writeln!(
                console.out(),
                "A throttle that is already set stays as it is, on {}; `ottla configs --describe --entity-type brokers` shows it.",
                report::brokers(&brokers)
            )?;
        }
        if let Some(owner) = self.throttle.former_owner() {
            let whose = if owner == Owner::Auto {
                "automatic balancing"
            } else {
                "an earlier run, which may still be running"
            };
            let moves = report::count(self.former_moves().len(), "running move");
            writeln!(console.out(), "This takes over the throttle and {moves} of {whose}.")?;
        }
        if self.arguments.has(&DRY_RUN) {
            return Ok(false);
        }
        confirm(self.arguments, console, question).map(|()| true)
    }

    /// Carries out a plan, and then those that `next` makes of a new survey and the number of dropped moves, until one is empty.
    pub(super) async fn carry_out(
        &mut self,
        console: &mut Console<'_>,
        mut plan: Plan,
        next: impl Fn(&Survey, usize) -> Plan,
    ) -> Result<(), Stop> {
        let mut signals = StopSignals::listen_with_hangup().context("cannot install signal handlers")?;
        let mut idle_plans = 0;
        loop {
            let (rate, former) = (self.rate_for(&plan), self.former_moves());
            let mut line = ProgressLine::new(plan.moves.iter().chain(&former), Instant::now());
            let mut run =
                Run::new(&self.admin, &self.throttle, Owner::Command, rate, self.survey.clone(), plan.moves);
            let ended = tokio::select! {
                ended = Box::pin(follow(&mut run, &mut self.drained, &mut line, console)) => ended.map(|()| None),
                signal = signals.next() => Ok(Some(signal)),
            };
            let finished = tokio::select! {
                finished = Box::pin(run.finish()) => finished,
                signal = insistence(&mut signals) => return Err(Stop::Status(signal.exit_status())),
            };
            line.end(console, &run)?;
            let signal = ended?;
            let cancelled =
                finished.context("some moves or their throttle remain; use --cancel to remove them")?;
            if let Some(signal) = signal {
                writeln!(
                    console.err()?,
                    "Stopped: {} Run the same command to resume.",
                    cleaned_up(cancelled)
                )?;
                return Err(Stop::Status(signal.exit_status()));
            }
            let (progress, refusal) = (run.progress(), run.refusal.take());
            self.survey = run.survey;
            self.throttle = Throttle::find(&self.admin, &self.survey).await?;
            plan = next(&self.survey, progress.dropped);
            if plan.moves.is_empty() {
                return Ok(());
            }
            idle_plans = if progress.done == 0 { idle_plans + 1 } else { 0 };
            if idle_plans == IDLE_PLANS_MAX {
                let cause = refusal
                    .unwrap_or_else(|| "the cluster is changing too quickly to compute a plan".to_owned());
                return Err(
                    anyhow!("{} cannot begin: {cause}", report::count(plan.moves.len(), "move")).into()
                );
            }
            writeln!(
                console.out(),
                "The cluster has changed meanwhile: {} more.",
                report::count(plan.moves.len(), "move")
            )?;
        }
    }

    /// Cancels the moves of a killed run, and removes its throttle.
    pub(super) async fn cancel(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        if self.arguments.has(&DRY_RUN) {
            return Err(Stop::Usage("--cancel and --dry-run cannot be used together.".to_owned()));
        }
        if !self.has_leftovers() {
            return Ok(writeln!(
                console.out(),
                "There are no moves or throttles left over from an earlier run."
            )?);
        }
        let mut run =
            Run::new(&self.admin, &self.throttle, Owner::Command, self.rate, self.survey.clone(), Vec::new());
        let cancelled = Box::pin(run.finish()).await?;
        Ok(writeln!(console.out(), "{}", cleaned_up(cancelled))?)
    }
}

fn cleaned_up((cancelled, left): (usize, usize)) -> String {
    let cancelled = report::count(cancelled, "running move");
    match left {
        0 => format!("{cancelled} cancelled, and the throttle removed."),
        _ => format!(
            "{cancelled} cancelled. {left} must continue, with the throttle, because no old replica is in sync."
        ),
    }
}

/// A signal that ends the cleaning up. A closing terminal sends SIGHUP twice.
async fn insistence(signals: &mut StopSignals) -> StopSignal {
    loop {
        match signals.next().await {
            StopSignal::Hangup => {}
            signal => return signal,
        }
    }
}

async fn follow(
    run: &mut Run<'_>,
    drained: &mut BTreeMap<i32, bool>,
    line: &mut ProgressLine,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    while !run.is_done() {
        run.step().await?;
        line.update(console, run)?;
        for (id, was_cordoned) in drained.iter_mut() {
            match run.survey.cluster.brokers.get(id).map(|broker| broker.state) {
                Some(BrokerState::Cordoned) => *was_cordoned = true,
                Some(BrokerState::Serving) if *was_cordoned => {
                    return Err(anyhow!(
                        "the drain has stopped, because broker {id} was uncordoned in the meantime"
                    )
                    .into());
                }
                _ => {}
            }
        }
    }
    Ok(())
}
