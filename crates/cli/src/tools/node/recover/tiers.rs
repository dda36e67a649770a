//! `recover tiers`. Missing topics are created as those of a restore are: read-only until they are whole, with leader epochs and
//! producer ids beyond the old ones.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use ottla_broker::remote::RemoteSettings;
use ottla_broker_server::{NodeOptions, StartCheck};
use ottla_cli_frame::membership::describe_all_topics;
use ottla_cli_frame::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, Stop, admin_client, write_columns};
use ottla_client::admin::TopicDescription;
use ottla_client::{Admin, ClientConfig};
use ottla_io::{RealDisk, SystemClock, now_ms};
use ottla_mirror::messages::{Action, MirrorRequest, Pair, SourceTopic};
use ottla_mirror::{Filter, Overview, Part, Phase, Settings, listed};
use ottla_object_stores::Store;
use ottla_quorum::metadata::endpoints::completed;
use ottla_record::Timestamp;
use ottla_recover::tiers::{Archive, ClusterState, Plan, Relisting, Scope, relist};
use ottla_tiered::METADATA_TOPIC;
use tokio::time::Instant;

use super::{ALL, Recovery, TOPICS};
use crate::tools::node::disk::segments::SegmentReader;
use crate::tools::platform::mirror::cluster::Mirror;

/// The mirror that holds new topics.
const MIRROR: &str = "recover-tiers";

/// The store does not have the settings of topics. With these, no record is deleted.
const SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("remote.storage.enable", "true"),
    ("local.retention.ms", "86400000"),
];

const STEP_TIMEOUT: Duration = Duration::from_secs(300);

impl Recovery<'_> {
    /// Where other brokers reach the broker of the file.
    pub(super) fn broker_address(&self) -> Option<String> {
        let listeners = &self.config.listeners;
        let own = completed(&listeners.advertised_broker, &[])
            .into_iter()
            .find(|own| own.listener == listeners.inter_broker_listener)?;
        own.host.map(|host| {
            if host.contains(':') { format!("[{host}]:{}", own.port) } else { format!("{host}:{}", own.port) }
        })
    }

    /// Logs in as the broker does, unless the command line has client settings.
    async fn admin(&self) -> Result<Admin, Stop> {
        if self.arguments.has(&COMMAND_CONFIG) {
            return self.arguments.admin().await;
        }
        let own = self.broker_address();
        let servers = self
            .arguments
            .value(&BOOTSTRAP_SERVER)?
            .filter(|_| self.arguments.has(&BOOTSTRAP_SERVER))
            .or(own.as_deref());
        let security = StartCheck::new(NodeOptions {
            written: self.written.clone(),
            config: self.config.clone(),
            disk: Arc::new(RealDisk),
            clock: Arc::new(SystemClock::new()),
            loggers: Arc::default(),
        })
        .broker_security()
        .map_err(|error| anyhow!("{error}"))?;
        let config = ClientConfig { security, ..admin_client(None, servers)?.client().config().clone() };
        self.arguments.find_node(&config).await?;
        Ok(Admin::new(config))
    }

    pub(super) async fn relist_tiers(&self, console: &mut Console<'_>) -> Result<(), Stop> {
        let settings = RemoteSettings::of(&self.config).map_err(anyhow::Error::from)?;
        let settings = settings.with_context(|| {
            format!("{} is not the configuration file of a broker with ottla.remote.storage", self.file)
        })?;
        let filter = Filter::new(self.arguments.value(&TOPICS)?, None).map_err(Stop::Usage)?;
        let mirror = Mirror { admin: Box::pin(self.admin()).await?, name: MIRROR, filter };
        let unfinished = mirror.overviews().await?.into_iter().find(|overview| overview.name == MIRROR);
        let scope = Scope {
            selects: &|name| mirror.filter.selects(name),
            is_named: self.arguments.has(&TOPICS),
            takes_all: self.arguments.has(&ALL),
            unfinished: unfinished
                .iter()
                .flat_map(|overview| &overview.topics)
                .map(|topic| topic.name.clone())
                .collect(),
        };
        let (archive, plan) = Box::pin(survey(&mirror.admin, &settings, &scope)).await?;
        writeln!(console.out(), "Segments in {}: {}.", settings.store, archive.manifests)?;
        archive
            .damaged
            .iter()
            .try_for_each(|cause| writeln!(console.out(), "damaged: {}", cause.escape_debug()))?;
        write_plan(&plan, console)?;
        if plan.is_blocked {
            console.note_failure();
        }
        if plan.relistings.is_empty() && unfinished.is_none() {
            return Ok(writeln!(console.out(), "There are no segments to list, so nothing has changed.")?);
        }
        if !self.agrees(console, "List these segments?")? {
            return Ok(());
        }
        if !plan.missing.is_empty() {
            let generation = Box::pin(create_topics(&mirror, &plan, settings.store.to_string())).await?;
            settled(&mirror, generation, console).await?;
        }
        let list_partitions = settings.metadata.remote_log_metadata_topic_num_partitions as usize;
        let obstacles = Box::pin(relist(&mirror.admin, &plan.relistings, list_partitions))
            .await
            .context("the recovery has not finished; run it again")?;
        if !obstacles.is_empty() {
            let waiting = "the segments are listed, but retention, erasure and writes to new topics wait until this command is run again";
            return Err(anyhow!("{waiting} with all replicas online: {}", listed(obstacles)).into());
        }
        if !plan.missing.is_empty() || unfinished.is_some() {
            let mut generation = 0;
            for (phase, action) in [
                (Phase::Following, Action::Stop),
                (Phase::Stopped, Action::EndTransactions),
                (Phase::Ending, Action::Open),
            ] {
                let topics = settled(&mirror, generation, console).await?.topics_in(phase);
                generation = mirror.command(action, topics).await?;
            }
        }
        Ok(writeln!(console.out(), "Done: the records can be read. No object was changed.")?)
    }
}

async fn survey(
    admin: &Admin,
    settings: &RemoteSettings,
    scope: &Scope<'_>,
) -> anyhow::Result<(Archive, Plan)> {
    check_list_leaders(&describe_all_topics(admin).await?)?;
    let (store, mut reader) = (Store::open(&settings.store)?, SegmentReader::default());
    let objects = Box::pin(store.list(&settings.store.prefix)).await?;
    reader.read_to_end(admin).await?;
    let archive = Box::pin(Archive::read(&store, &settings.tier.layout, &objects, &reader.catalog)).await?;
    let topics = describe_all_topics(admin).await?;
    let cluster = Box::pin(ClusterState::describe(admin, &topics, &settings.store)).await?;
    // Segments that have left the disks meanwhile are no gaps.
    reader.read_to_end(admin).await?;
    let plan = Plan::new(&archive, &reader.catalog, &cluster, scope, Timestamp(now_ms()));
    Ok((archive, plan))
}

/// A read of the list would wait for its leaders in silence.
fn check_list_leaders(topics: &[TopicDescription]) -> anyhow::Result<()> {
    let list = topics.iter().filter(|topic| topic.name == METADATA_TOPIC).flat_map(|topic| &topic.partitions);
    let brokers: BTreeSet<_> = list
        .filter(|partition| partition.leader.is_none())
        .flat_map(|partition| &partition.replicas)
        .collect();
    anyhow::ensure!(
        brokers.is_empty(),
        "nothing has changed, since partitions of {METADATA_TOPIC} have no leader. Start their brokers ({}), or replace lost ones with \
         `ottla join BROKER --id ID`. If `ottla top` then still shows no leader, follow its advice. Then run this again",
        ottla_recover::id_list(brokers)
    );
    Ok(())
}

fn write_plan(plan: &Plan, console: &mut Console<'_>) -> std::io::Result<()> {
    let out = console.out();
    let row = |Relisting { topic, id, segments, offsets, .. }: &Relisting| {
        [
            format!("{topic}-{}", id.index),
            segments.len().to_string(),
            format!("{} to {}", offsets.start, offsets.end.0 - 1),
        ]
    };
    if !plan.relistings.is_empty() {
        let columns =
            [Column::Left("PARTITION"), Column::Right("SEGMENTS"), Column::Left("OFFSETS TO RECOVER")];
        write_columns(out, columns, &plan.relistings.iter().map(row).collect::<Vec<_>>())?;
    }
    plan.losses.iter().try_for_each(|loss| writeln!(out, "{loss}"))?;
    for (name, topic) in &plan.missing {
        writeln!(
            out,
            "New topic: {name}, without retention. Partitions: {}; add partitions if the original topic had more.",
            topic.partitions
        )?;
    }
    if !plan.missing.is_empty() {
        writeln!(
            out,
            "Tiered storage contains no settings, ACLs or group offsets, and no data of other partitions. Transactions \
             that are open at the end of the recovered data are aborted.\nThis cluster takes over the objects: the \
             former cluster must never run with this store again."
        )?;
    }
    Ok(())
}

/// Returns the generation of the mirror that has the topics.
async fn create_topics(mirror: &Mirror<'_>, plan: &Plan, store: String) -> anyhow::Result<i64> {
    let settings =
        Settings { backup: Some(store), without: [Part::Acls, Part::Offsets].into(), ..Settings::default() };
    let mut generation =
        mirror.send(&MirrorRequest::with_settings(Action::Start, MIRROR, &settings)).await?.generation;
    let topics = plan.missing.iter().map(|(name, topic)| SourceTopic {
        name: name.clone(),
        id: topic.id,
        partitions: topic.partitions,
        // The controller takes fewer if there are fewer brokers.
        replication_factor: 3,
        leader_epoch: topic.leader_epoch.0,
        configs: Some(SETTINGS.map(|(key, value)| Pair { key: key.into(), value: value.into() }).into()),
    });
    for request in MirrorRequest::new(Action::RestoreTopics, MIRROR).for_topics(topics) {
        let response = mirror.send(&request).await?;
        anyhow::ensure!(
            response.warnings.is_empty(),
            "cannot create the topics: {}",
            listed(&response.warnings)
        );
        generation = response.generation;
    }
    Ok(generation)
}

/// Waits until all brokers have come to a generation, and all replicas agree.
async fn settled(mirror: &Mirror<'_>, generation: i64, console: &mut Console<'_>) -> Result<Overview, Stop> {
    let waited = mirror
        .wait(Instant::now() + STEP_TIMEOUT, console, |overview| overview.before_settled_in(generation));
    Ok(Box::pin(waited)
        .await?
        .map_err(|obstacle| anyhow!("the recovery has not finished; run it again: {obstacle}"))?)
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::DescribedPartition;

    use super::*;

    #[test]
    fn list_without_a_leader_is_named_with_its_brokers() {
        let check = |name: &'static str, leader| {
            let partition = DescribedPartition {
                index: 0,
                leader,
                leader_epoch: ottla_record::LeaderEpoch(0),
                replicas: vec![3, 2],
                in_sync: vec![2],
                offline: Vec::new(),
                eligible_leaders: None,
                last_known_eligible_leaders: None,
            };
            check_list_leaders(&[TopicDescription {
                name: name.into(),
                id: ottla_wire::Uuid::ZERO,
                is_internal: false,
                partitions: vec![partition],
                authorized_operations: None,
            }])
        };
        assert!(check(METADATA_TOPIC, Some(2)).is_ok() && check("orders", None).is_ok());
        assert!(check(METADATA_TOPIC, None).unwrap_err().to_string().contains("brokers (2,3)"));
    }
}
