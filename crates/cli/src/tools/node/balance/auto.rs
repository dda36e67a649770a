//! `ottla.balance=auto`: the node balances its cluster. Of the brokers with this setting, the one with the lowest id does it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use ottla_balance::{Cluster, PartitionId, Tolerance};
use ottla_broker_server::Node;
use ottla_cli_kafka::reassign_partitions::throttles::broker;
use ottla_client::Admin;
use ottla_client::admin::DescribeClusterOptions;
use tokio::time::{Instant, sleep};

use super::command::REQUEST_MAX;
use super::run::Run;
use super::survey::Survey;
use super::throttle::{self, Owner, Throttle};

/// How often the node looks at its configuration and at the list of brokers.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// How often it surveys an even cluster whose brokers have not changed.
const SURVEY_INTERVAL: Duration = Duration::from_secs(60);
/// A step is the part of a plan that takes about this many seconds. Then the node measures again.
const STEP_SECONDS: u64 = 120;
/// A step ends if no move advances for this long.
const STALLED_MAX: Duration = Duration::from_secs(300);
/// How many surveys wait for leaders to measure their traffic. Apache Kafka's never do.
const UNMEASURED_MAX: usize = 3;

fn is_on(node: &Node) -> bool {
    let config = node.config();
    config.process_roles.broker && config.keys.platform.balance == "auto"
}

/// Balances for as long as the configuration says so. `connect` makes a client with the node's own login.
pub(crate) async fn keep_balanced(node: &Node, connect: impl Fn() -> Result<Admin, String>) -> Infallible {
    loop {
        sleep(LOOK_INTERVAL).await;
        if !is_on(node) {
            continue;
        }
        match connect() {
            Ok(admin) => Box::pin(Balancer::new(node, admin.with_timeout(REQUEST_MAX)).run()).await,
            Err(error) => {
                tracing::warn!(error, "automatic balancing cannot connect to its own node");
                sleep(SURVEY_INTERVAL).await;
            }
        }
    }
}

struct Balancer<'a> {
    node: &'a Node,
    admin: Admin,
    brokers: Vec<i32>,
    survey_due: Instant,
    /// Whether the last step has left the cluster uneven.
    is_under_way: bool,
    unmeasured_surveys: usize,
    /// The replicas at the last survey, while a command has a throttle.
    replicas_of_command: Option<BTreeMap<PartitionId, Vec<i32>>>,
    /// What the log has last said that it waits for.
    awaited: Option<String>,
}

impl<'a> Balancer<'a> {
    fn new(node: &'a Node, admin: Admin) -> Self {
        Self {
            node,
            admin,
            brokers: Vec::new(),
            survey_due: Instant::now(),
            is_under_way: false,
            unmeasured_surveys: 0,
            replicas_of_command: None,
            awaited: None,
        }
    }

    async fn run(mut self) {
        while is_on(self.node) {
            if let Err(error) = self.look().await {
                tracing::warn!(error = format!("{error:#}"), "automatic balancing failed and will retry");
                self.survey_due = Instant::now() + SURVEY_INTERVAL;
            }
            sleep(LOOK_INTERVAL).await;
        }
        self.admin.close();
    }

    async fn look(&mut self) -> anyhow::Result<()> {
        let nodes = self.admin.describe_cluster(DescribeClusterOptions::default()).await?.nodes;
        let brokers: Vec<i32> = nodes.iter().map(|node| node.id).collect();
        if brokers != self.brokers {
            // A broker has come or gone. The next look shows whether that lasts.
            (self.brokers, self.survey_due) = (brokers, Instant::now());
            return Ok(());
        }
        if brokers.len() < 2 || Instant::now() < self.survey_due {
            return Ok(());
        }
        self.survey_due = Instant::now() + SURVEY_INTERVAL;
        if !self.is_in_charge().await? {
            return Ok(());
        }
        let survey = Box::pin(Survey::take(&self.admin)).await?;
        let throttle = Throttle::find(&self.admin, &survey).await?;
        let awaited = self.awaited(&survey, &throttle);
        if let Some(cause) = &awaited {
            if self.awaited != awaited {
                tracing::info!(cause, "automatic balancing waits");
            }
            self.survey_due = Instant::now() + LOOK_INTERVAL;
        }
        self.awaited = awaited;
        if self.awaited.is_some() { Ok(()) } else { Box::pin(self.step(survey, throttle)).await }
    }

    async fn is_in_charge(&self) -> anyhow::Result<bool> {
        let own = self.node.config().node_id;
        let lower: Vec<_> = self.brokers.iter().filter(|id| **id < own).map(|&id| broker(id)).collect();
        let described = throttle::describe(&self.admin, &lower, &["ottla.balance"]).await?;
        let is_elsewhere = described
            .iter()
            .flat_map(|(_, entries)| entries)
            .any(|entry| entry.value.as_deref() == Some("auto"));
        Ok(self.brokers.contains(&own) && !is_elsewhere)
    }

    /// Why no step should begin now.
    fn awaited(&mut self, survey: &Survey, throttle: &Throttle) -> Option<String> {
        let cluster = &survey.cluster;
        let replicas = || {
            cluster
                .partitions
                .iter()
                .map(|(id, partition)| (id.clone(), partition.replicas.clone()))
                .collect()
        };
        let of_command = (throttle.former_owner() == Some(Owner::Command)).then(replicas);
        let former = std::mem::replace(&mut self.replicas_of_command, of_command);
        // A command whose moves have ceased was killed.
        if self.replicas_of_command.is_some()
            && (self.replicas_of_command != former || !survey.reassigning.is_empty())
        {
            return Some("`ottla drain` or `ottla balance` is running".to_owned());
        }
        if survey.reassigning.len() > throttle.former_moves(survey).len() {
            return Some("other reassignments are in progress".to_owned());
        }
        if let Some(id) = survey.missing_brokers().first() {
            return Some(format!("broker {id} is down"));
        }
        let mut settled = cluster.partitions.values().filter(|partition| !partition.is_reassigning);
        // Replicas on a full disk are never in sync.
        if settled.any(|partition| partition.in_sync.len() < partition.replicas.len())
            && !has_full_disk(cluster)
        {
            return Some("partitions are under-replicated".to_owned());
        }
        let is_measured = survey.unmeasured() * 100 <= cluster.partitions.len();
        self.unmeasured_surveys = if is_measured { 0 } else { self.unmeasured_surveys + 1 };
        (1..=UNMEASURED_MAX)
            .contains(&self.unmeasured_surveys)
            .then(|| "new leaders are still measuring their traffic".to_owned())
    }

    async fn step(&mut self, survey: Survey, mut throttle: Throttle) -> anyhow::Result<()> {
        let is_under_way = self.is_under_way;
        let planning = tokio::task::spawn_blocking(move || {
            let within = |tolerance| ottla_balance::balance(&survey.cluster, tolerance);
            let at_rest =
                (!is_under_way).then(|| within(Tolerance::Wide)).filter(|plan| plan.moves.is_empty());
            let plan = at_rest.unwrap_or_else(|| within(Tolerance::Narrow));
            (plan, survey)
        });
        let (mut plan, survey) = planning.await?;
        if !plan.obstacles.is_empty() {
            let cause = super::report::obstacles(&plan);
            tracing::warn!(
                cause = cause.trim(),
                "automatic balancing cannot move replicas into their region"
            );
        }
        if throttle.former_owner() == Some(Owner::Command) {
            throttle.remove(&survey).await?;
            throttle = Throttle::find(&self.admin, &survey).await?;
        }
        self.is_under_way = !plan.moves.is_empty();
        if !self.is_under_way && throttle.former_owner().is_none() {
            return Ok(());
        }
        let (planned, rate) =
            (plan.moves.len(), self.node.config().keys.platform.balance_throttle.unsigned_abs());
        plan.shorten(STEP_SECONDS, rate);
        let (rate, moves) = (rate.max(plan.throttle_min(&survey.cluster)), plan.moves.len());
        tracing::info!(moves, planned, "automatic balancing moves partitions");
        let mut run = Run::new(&self.admin, &throttle, Owner::Auto, rate, survey, plan.moves);
        let mut stepped = Ok(());
        while stepped.is_ok() && !run.is_done() && is_on(self.node) && run.stalled_for() < STALLED_MAX {
            stepped = run.step().await;
            if !run.survey.missing_brokers().is_empty() {
                run.mover.drop_waiting();
            }
        }
        run.finish().await?;
        let progress = run.progress();
        let (done, left) = (progress.done, planned.saturating_sub(progress.done));
        tracing::info!(
            done,
            left,
            bytes = progress.bytes,
            refusal = run.refusal,
            "automatic balancing has finished a step"
        );
        // After a whole plan the wide tolerance counts again, so that changing traffic does not keep partitions moving.
        self.is_under_way = done > 0 && left > 0;
        (self.unmeasured_surveys, self.awaited) = (0, None);
        if self.is_under_way {
            self.survey_due = Instant::now();
        }
        stepped
    }
}

fn has_full_disk(cluster: &Cluster) -> bool {
    cluster.brokers.values().filter_map(|broker| broker.disk).any(|disk| disk.free < disk.used / 10)
}
