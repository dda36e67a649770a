//! `drain`: moves all replicas off some brokers.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use ottla_balance::{BrokerState, Obstacle, Plan};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use ottla_cli_kafka::reassign_partitions::throttles::{broker, delete, set};
use ottla_client::Admin;
use ottla_client::admin::{ConfigChange, ConfigSource};

use super::command::Command;
use super::survey::Survey;
use super::{CANCEL, report, throttle};

pub(super) const UNREGISTER: OptionSpec = OptionSpec::flag(
    "unregister",
    "Unregister the broker once it is empty, so that its machine can be decommissioned.",
);

const CORDONED: &str = "cordoned.log.dirs";

pub(super) async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let nodes = node_ids(arguments.words().first().map_or("", String::as_str))?;
    let mut command = Command::connect(arguments).await?;
    check_known(&command.survey, &nodes)?;
    let live: Vec<i32> = command.survey.live_brokers().into_iter().filter(|id| nodes.contains(id)).collect();
    let named = report::brokers(&nodes);
    if arguments.has(&CANCEL) {
        command.cancel(console).await?;
        if live.len() < nodes.len() {
            return Err(
                anyhow!("a broker that is down cannot be uncordoned; start it, and run this again").into()
            );
        }
        uncordon(&command, &live).await?;
        return Ok(writeln!(
            console.out(),
            "New partitions can be assigned to {named} again; `ottla balance` moves existing partitions back."
        )?);
    }

    let plan = ottla_balance::drain(&command.survey.cluster, &nodes);
    if plan.obstacles.iter().any(|(_, obstacle)| {
        matches!(obstacle, Obstacle::TooFewBrokers | Obstacle::RegionTooSmall | Obstacle::NoRoom)
    }) {
        return Err(anyhow!(
            "nothing has changed, since {named} cannot be drained:\n{}",
            report::obstacles(&plan)
        )
        .into());
    }
    if command.survey.live_brokers() == live {
        return Err(anyhow!(
            "nothing has changed, since no other broker is running; start or add a broker first"
        )
        .into());
    }
    if !plan.obstacles.is_empty() {
        writeln!(console.out(), "Some partitions will stay:\n{}\n", report::obstacles(&plan))?;
    }
    for (id, cordon) in cordons(&command.admin, &live).await?.into_iter().filter(|(_, cordon)| cordon != "*")
    {
        writeln!(
            console.out(),
            "Broker {id} has {CORDONED}={cordon}. Restore that value if you decide to keep the broker.\n"
        )?;
    }
    if !command.propose(console, &plan, &format!("Drain {named}?"))? {
        return Ok(());
    }
    if let Err(error) = configure(&command.admin, &live, &set(CORDONED, "*")).await {
        writeln!(console.err()?, "New topics may still get replicas on {named}: {error:#}")?;
    }
    command.drained = live.iter().map(|&id| (id, false)).collect();
    // Topics may have come before the cordon.
    command.carry_out(console, plan, |survey, _| ottla_balance::drain(&survey.cluster, &nodes)).await?;
    check_empty(&command.survey, &nodes)?;
    if arguments.has(&UNREGISTER) {
        // A cordon would stay in the metadata, for the next broker with this id.
        let live: Vec<i32> =
            command.survey.live_brokers().into_iter().filter(|id| nodes.contains(id)).collect();
        uncordon(&command, &live).await?;
        for id in nodes.iter().filter(|id| command.survey.cluster.brokers.contains_key(id)) {
            command
                .admin
                .unregister_broker(*id)
                .await
                .with_context(|| format!("cannot unregister broker {id}"))?;
        }
        // A topic may have come since the cordon has gone.
        let survey = Box::pin(Survey::take(&command.admin)).await?;
        if let Some(partition) = nodes.iter().find_map(|id| survey.partitions_on(*id).next()) {
            return Err(anyhow!(
                "a replica of {partition} was just assigned to {named}; run this command again"
            )
            .into());
        }
    }
    write_next_steps(console, &command, &nodes, arguments.has(&UNREGISTER)).await
}

fn node_ids(text: &str) -> Result<Vec<i32>, Stop> {
    let ids: Option<Vec<i32>> =
        text.split(',').map(|id| id.trim().parse().ok().filter(|id| *id >= 0)).collect();
    let mut ids = ids.ok_or_else(|| {
        Stop::Usage(format!(
            "{text} is not a valid broker id; use a value such as 4, or 4,5 for two brokers."
        ))
    })?;
    ids.sort_unstable();
    ids.dedup();
    Ok(ids)
}

fn check_known(survey: &Survey, nodes: &[i32]) -> anyhow::Result<()> {
    let brokers = &survey.cluster.brokers;
    match nodes.iter().find(|id| !brokers.contains_key(id) && survey.partitions_on(**id).next().is_none()) {
        Some(id) => Err(anyhow!(
            "the cluster has no broker {id}, only {}; a node that is only a controller has no partitions",
            report::brokers(&brokers.keys().copied().collect::<Vec<_>>())
        )),
        None => Ok(()),
    }
}

fn check_empty(survey: &Survey, nodes: &[i32]) -> anyhow::Result<()> {
    let Some(&id) = nodes.iter().find(|id| survey.partitions_on(**id).next().is_some()) else {
        return Ok(());
    };
    let mut plan: Plan = ottla_balance::drain(&survey.cluster, nodes);
    let leaving = survey.partitions_on(id).filter(|partition| survey.reassigning.contains_key(*partition));
    plan.obstacles.extend(leaving.map(|partition| (partition.clone(), Obstacle::Reassigning)));
    plan.obstacles.sort();
    plan.obstacles.dedup();
    Err(anyhow!("broker {id} is not empty:\n{}", report::obstacles(&plan)))
}

/// The brokers that have a cordon which was set while they ran, with its value.
async fn cordons(admin: &Admin, brokers: &[i32]) -> anyhow::Result<Vec<(i32, String)>> {
    let resources: Vec<_> = brokers.iter().map(|&id| broker(id)).collect();
    let described = throttle::describe(admin, &resources, &[CORDONED]).await?;
    let cordons = described.into_iter().filter_map(|(name, entries)| {
        let entry = entries.into_iter().find(|entry| entry.source == ConfigSource::DynamicBrokerConfig)?;
        Some((name.parse().ok()?, entry.value?.to_string()))
    });
    Ok(cordons.collect())
}

/// A cluster with an old `metadata.version` refuses even the deletion of the key.
async fn uncordon(command: &Command<'_>, brokers: &[i32]) -> anyhow::Result<()> {
    let is_closed = |id: &i32| {
        command.survey.cluster.brokers.get(id).is_some_and(|broker| broker.state == BrokerState::Cordoned)
    };
    let cordons = cordons(&command.admin, brokers).await?.into_iter();
    let cordoned: Vec<i32> =
        cordons.filter(|(id, cordon)| cordon == "*" || is_closed(id)).map(|(id, _)| id).collect();
    configure(&command.admin, &cordoned, &delete(CORDONED)).await?;
    match brokers.iter().find(|id| is_closed(id) && !cordoned.contains(id)) {
        Some(id) => Err(anyhow!(
            "broker {id} has {CORDONED} in its configuration file, or no working log directory; fix that, and restart \
             the broker"
        )),
        None => Ok(()),
    }
}

async fn configure(admin: &Admin, brokers: &[i32], change: &ConfigChange) -> anyhow::Result<()> {
    let changes: BTreeMap<_, _> = brokers.iter().map(|&id| (broker(id), vec![change.clone()])).collect();
    throttle::alter(admin, changes).await
}

async fn write_next_steps(
    console: &mut Console<'_>,
    command: &Command<'_>,
    nodes: &[i32],
    is_unregistered: bool,
) -> Result<(), Stop> {
    let voters = command.admin.describe_quorum().await.map(|quorum| quorum.voters).unwrap_or_default();
    for &id in nodes {
        let state = command.survey.cluster.brokers.get(&id).map(|broker| broker.state);
        let rest = match state {
            None => ", and no longer registered.".to_owned(),
            Some(BrokerState::Down) if is_unregistered => format!(
                ", and no longer registered. If it was cordoned, a new broker with the id {id} is cordoned too, until \
                 you run `ottla drain {id} --cancel`."
            ),
            Some(BrokerState::Down) => format!(
                ", but was not cordoned, since it is down: it gets partitions again if it returns. `ottla drain {id} --unregister` removes it."
            ),
            _ if is_unregistered => {
                ", and no longer registered. Stop it permanently, because it would register again if restarted.".to_owned()
            }
            _ => format!(
                ". `ottla drain {id} --unregister` removes it from the cluster, and `ottla drain {id} --cancel` keeps it."
            ),
        };
        writeln!(console.out(), "Broker {id} is empty{rest}")?;
        match voters.iter().find(|voter| voter.id == id) {
            Some(voter) if voter.directory_id != ottla_wire::Uuid::ZERO => writeln!(
                console.out(),
                "It is also a controller. Before you remove it, run: ottla metadata-quorum remove-controller \
                 --controller-id {id} --controller-directory-id {}",
                voter.directory_id
            )?,
            Some(_) => writeln!(
                console.out(),
                "It is also one of the controllers in controller.quorum.voters, and the quorum still depends on it."
            )?,
            None => {}
        }
    }
    Ok(())
}
