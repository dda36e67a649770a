//! Runs the steps of a plan, and keeps the inventory.
//!
//! A claim is stored as pending before its object is created, and confirmed afterwards. A run can therefore be killed at any point: the
//! next one finds what is missing, and confirms the claims to what exists.
//!
//! A killed run therefore leaves no object that `--prune` does not know. Labels on the objects could not replace the inventory topic,
//! because Kafka's ACLs and quotas have no field for a label.

use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use ottla_cli_frame::{Console, Stop};
use ottla_client::ClientError;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_manifest::{Claim, Inventory, Key, PROJECT_FILE, Place, Problem};
use ottla_service::INVENTORY_SUFFIX;
use ottla_wire::ErrorCode;

use super::cluster::{Cluster, cause_of};
use super::plan::{Action, Plan, Purpose, Stage, Step};
use super::report;
use crate::tools::platform::compacted_topic::{self, Writer};

/// How many independent steps run at the same time.
const STEPS_AT_ONCE: usize = 64;

/// The time in which all brokers learn of a new ACL. A request that comes sooner would be denied, and not repeated.
const ACL_DELAY: Duration = Duration::from_millis(500);

/// The topic with a project's inventory.
pub(super) struct StoredInventory<'a> {
    cluster: &'a Cluster,
    topic: String,
    exists: bool,
    pub(super) content: Inventory,
}

impl<'a> StoredInventory<'a> {
    pub(super) async fn read(cluster: &'a Cluster, project: &str) -> Result<Self, Stop> {
        let topic = format!("{project}{INVENTORY_SUFFIX}");
        let mut content = Inventory::default();

        let mut replay = |key: &[u8], value: Option<&[u8]>| content.replay(key, value);
        let read =
            Box::pin(compacted_topic::replay(&cluster.admin, &cluster.properties, &topic, &mut replay)).await;
        let exists =
            read.map_err(|stop| anyhow!("{}", inventory_problem(&topic, "read", &cause_of(stop))))?;
        Ok(Self { cluster, topic, exists, content })
    }

    /// Tells the plan which objects other projects declare or have created, as far as the user may read their inventories.
    pub(super) async fn read_others(&self, plan: &mut Plan<'_>) -> Result<(), Stop> {
        let topics = self.cluster.admin.list_topics().await?;
        let others = topics.iter().map(|topic| topic.name.as_str()).filter(|topic| *topic != self.topic);
        let projects: Vec<&str> = others.filter_map(|topic| topic.strip_suffix(INVENTORY_SUFFIX)).collect();

        for projects in projects.chunks(STEPS_AT_ONCE) {
            let inventories =
                join_all(projects.iter().map(|project| Self::read(self.cluster, project))).await;
            for (project, found) in projects.iter().zip(inventories) {
                let Some(other) = plan.unless_denied("other projects", found)? else { continue };

                // A claim with an id may be one to an earlier object with that name, whose id the plan compares itself.
                let created = other.content.0.iter().filter(|(_, claim)| **claim == Claim::Created(None));
                let keys = created.map(|(key, _)| key.clone()).chain(other.content.shared());
                plan.ownership.of_others.extend(keys.map(|key| (key, (*project).to_owned())));
            }
        }
        Ok(())
    }

    /// Adds a problem if the plan needs the topic, and the user cannot create it.
    pub(super) async fn check_permissions(&self, plan: &mut Plan<'_>) {
        let is_needed =
            plan.purpose != Purpose::Compare && plan.steps.iter().any(|step| step.action == Action::Create);
        if is_needed
            && !self.exists
            && let Err(error) = self.create(true).await
        {
            let cause = inventory_problem(&self.topic, "create", &error.to_string());
            plan.problems.push(Place::new(PROJECT_FILE, 0).problem(cause));
        }
    }

    async fn create(&self, validate_only: bool) -> Result<(), ClientError> {
        let mut topic = NewTopic::new(self.topic.as_str(), Some(1), None);
        topic.configs = compacted_topic::SETTINGS.map(|(key, value)| (key.into(), value.into())).into();

        let created =
            self.cluster.admin.create_topics(&[topic], CreateTopicsOptions { validate_only }).await?;
        created
            .into_values()
            .filter_map(Result::err)
            .find(|error| error.code() != ErrorCode::TopicAlreadyExists)
            .map_or(Ok(()), Err)
    }
}

fn inventory_problem(topic: &str, verb: &str, cause: &str) -> String {
    format!(
        "cannot {verb} the topic {topic}, which lists what this project has created: {}. If you are in a \
         team, begin the project name in ottla.yaml with the team's prefix",
        cause.trim_end_matches('.')
    )
}

/// Writes claims. It creates the topic only when there is one.
struct Claims<'a> {
    inventory: &'a StoredInventory<'a>,
    writer: Option<Writer>,
}

impl Claims<'_> {
    async fn write(&mut self, claims: &[(Key, Option<Claim>)]) -> Result<(), Stop> {
        let StoredInventory { cluster, topic, exists, .. } = self.inventory;
        if claims.is_empty() {
            return Ok(());
        }
        if self.writer.is_none() && !exists {
            self.inventory.create(false).await?;
        }

        let writer = match &mut self.writer {
            Some(writer) => writer,
            empty => empty.insert(Writer::new(&cluster.properties, topic)?),
        };
        let records: Vec<_> =
            claims.iter().map(|(key, claim)| Inventory::record(key, claim.as_ref())).collect();
        let written = Box::pin(writer.write(&records)).await;
        written.map_err(|stop| anyhow!("{}", inventory_problem(topic, "write", &cause_of(stop))).into())
    }
}

pub(super) async fn run(
    mut plan: Plan<'_>,
    inventory: &StoredInventory<'_>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut claims = Claims { inventory, writer: None };
    claims.write(&plan.ownership.corrections).await?;

    // A user who only updates objects needs no permission for the inventory.
    if let Err(stop) = claims.write(&inventory.content.sharing(&plan.shared())).await {
        writeln!(
            console.err()?,
            "Warning: another project's --prune may delete this project's objects: {}",
            cause_of(stop)
        )?;
    }

    writeln!(console.out(), "{}", report::heading(&plan))?;
    if plan.steps.is_empty() {
        return Ok(writeln!(console.out(), "No changes.")?);
    }
    let summary = report::summary(&plan.steps, &|verb| format!("{verb}d"));

    let mut steps = std::mem::take(&mut plan.steps).into_iter().peekable();
    while let Some(first) = steps.next() {
        let rank = first.rank();
        let stage = first.stage;
        let more = std::iter::from_fn(|| steps.next_if(|step| step.rank() == rank));
        let batch = [first]
            .into_iter()
            .chain(more.take(if stage.is_sequential() { 0 } else { STEPS_AT_ONCE - 1 }))
            .collect();

        console.flush()?;
        let failures = Box::pin(run_batch(batch, &plan, &mut claims, console)).await?;
        if !failures.is_empty() {
            let lines: String =
                failures.iter().map(|failure| report::located(plan.directory, failure) + "\n").collect();
            let left = report::counted(failures.len() + steps.len(), "change");
            let end = format!("{left} not made. Fix the cause, and run ottla apply again.");
            return Err(Stop::Message(plan.cluster.hidden(&(lines + &end))));
        }

        let has_more_brokers = plan.cluster.description.nodes.len() > 1;
        if has_more_brokers
            && stage <= Stage::Permissions
            && steps.peek().is_some_and(|next| next.stage > Stage::Permissions)
        {
            tokio::time::sleep(ACL_DELAY).await;
        }
    }
    Ok(writeln!(console.out(), "{summary}.")?)
}

/// Returns the failures.
async fn run_batch(
    mut batch: Vec<Step<'_>>,
    plan: &Plan<'_>,
    claims: &mut Claims<'_>,
    console: &mut Console<'_>,
) -> Result<Vec<Problem>, Stop> {
    let created = batch.iter().filter(|step| step.action == Action::Create).map(|step| &step.key);
    let pending = created.chain(batch.iter().flat_map(|step| &step.reminder));
    claims.write(&Vec::from_iter(pending.map(|key| (key.clone(), Some(Claim::Pending))))).await?;

    let results = join_all(batch.iter_mut().map(|step| &mut step.work)).await;

    let mut confirmed = Vec::new();
    let mut failures = Vec::new();
    for (step, result) in batch.iter().zip(results) {
        let place = plan.ownership.declared.get(&step.key).cloned();
        let done = match result {
            Ok(done) => done,
            Err(stop) => {
                failures.push(Problem { place, message: format!("{}: {}", step.key, cause_of(stop)) });
                continue;
            }
        };

        writeln!(console.out(), "{}", report::step_text(step))?;
        for warning in &done.warnings {
            writeln!(console.err()?, "Warning: {}: {}", step.key, plan.cluster.hidden(warning))?;
        }
        confirmed.extend(step.reminder.clone().map(|key| (key, None)));
        match step.action {
            Action::Create => confirmed.push((step.key.clone(), Some(Claim::Created(done.id)))),
            Action::Delete => confirmed.push((step.key.clone(), None)),
            Action::Update => {}
        }
    }
    claims.write(&confirmed).await?;
    Ok(failures)
}
