//! Copies topics, their configurations, the rules for groups and prefixes, and ACLs, by requests to the controller.
//!
//! The live broker with the lowest id does it. If two take themselves for that one, they send the same requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_backup::{bindings_of, rules_of};
use ottla_client::ClientError;
use ottla_client::admin::QuotaEntity;
use ottla_config::{Definition, Written};
use ottla_controller::image::{ConfigResource, MetadataImage};
use ottla_mirror::messages::{Action, CARRIER_VERSION, MirrorRequest, MirrorResponse, Pair, SourceTopic};
use ottla_mirror::rules::{RATE_KEYS, Rule, Rules};
use ottla_mirror::topics::{Relation, is_local_key, name_clash, raised_epoch, relation};
use ottla_mirror::{Link, Part, Settings, listed};
use ottla_residency::{PLACEMENT, Region};
use ottla_security::{AccessRule, Principal, ResourceType};
use ottla_wire::{ErrorCode, KafkaString, Uuid};
use tokio::time::{Instant, timeout};

use super::LinkTask;
use super::source::{Source, selected_topics};
use super::status::Work;
use crate::broker::Broker;
use crate::security::copy_bindings;

const TOPICS_INTERVAL: Duration = Duration::from_secs(5);
const CONFIGS_INTERVAL: Duration = Duration::from_secs(30);
const ACLS_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn run(task: &LinkTask, source: &Source) {
    let (mut generation, mut configs_due, mut acls_due) = (0, Instant::now(), Instant::now());
    loop {
        let (link, now) = (task.link(), Instant::now());
        let lowest = task.broker.metadata.peek().cluster().unfenced().map(|broker| broker.id).min();
        let is_working = lowest == Some(task.broker.config.node_id) && !link.is_paused();
        if generation != link.generation() || !is_working {
            (generation, configs_due, acls_due) = (link.generation(), now, now);
        }
        if is_working && configs_due <= now {
            // A transactional producer that moves here never asks for its coordinator again, which would create this topic. Without it
            // the producer would wait for ever, instead of learning that its id is unknown.
            task.broker.transactions.created_partition_of(&task.broker, &task.name).await;
        }
        if is_working {
            let topics = copy_topics(task, source, configs_due <= now).await;
            if topics.is_ok() && configs_due <= now {
                configs_due = now + CONFIGS_INTERVAL;
                task.state.report(Work::Rules, copy_rules(task, source).await.err());
            }
            let acls = if topics.is_ok() && acls_due <= now { copy_acls(task, source).await } else { Ok(()) };
            if topics.is_ok() && acls.is_ok() {
                acls_due = if acls_due <= now { now + ACLS_INTERVAL } else { acls_due };
                task.state.set_topics_generation(generation);
            }
            task.state.report(Work::Topics, topics.and(acls).err());
        } else {
            [Work::Topics, Work::Configs, Work::Rules, Work::Names]
                .into_iter()
                .for_each(|work| task.state.report(work, None));
            task.state.set_acl_notes(Vec::new());
        }
        let _ = timeout(TOPICS_INTERVAL, task.generation_after(generation)).await;
    }
}

/// The values that topics inherit on this broker, by key.
pub(super) fn topic_defaults(broker: &Broker) -> BTreeMap<String, String> {
    let entries =
        broker.dynamic_config.layers().describe_topic(&broker.dynamic_config.current(), &Written::default());
    // A description leaves out the internal keys, which no topic inherits.
    let all = Definition::TOPIC.keys().map(|key| (key.name.to_owned(), String::new()));
    all.chain(entries.into_iter().map(|entry| (entry.name, entry.value.unwrap_or_default()))).collect()
}

/// The replication factor that a new topic gets at least. Services that keep their copies elsewhere report one replica, or none.
pub(super) fn default_replication_factor(broker: &Broker) -> i16 {
    i16::try_from(broker.config.keys.replication.default_replication_factor).unwrap_or(i16::MAX)
}

async fn copy_topics(task: &LinkTask, source: &Source, checks_configs: bool) -> Result<(), String> {
    let all = selected_topics(&source.metadata(None).await?, &task.settings.topic_filter()?);
    let (image, link) = (task.broker.metadata.image(), task.link());
    let relation = |topic: &SourceTopic| relation(&link, topic, image.topics().topic_id(&topic.name));
    let taken: Vec<&KafkaString> =
        all.iter().filter(|topic| relation(topic) == Relation::Taken).map(|topic| &topic.name).collect();
    task.state.report(Work::Names, (!taken.is_empty()).then(|| name_clash(taken)));
    let is_wanted = |topic: &&SourceTopic| match relation(topic) {
        Relation::New | Relation::Anew | Relation::Returning => true,
        Relation::Following => checks_configs || differs(&image, &link, topic),
        Relation::Left | Relation::Taken => false,
    };
    let mut topics: Vec<SourceTopic> = all.iter().filter(is_wanted).cloned().collect();
    for topic in &mut topics {
        // The controller may be a node of its own, with another default.
        topic.replication_factor = topic.replication_factor.max(default_replication_factor(&task.broker));
    }
    let following = topics.iter().filter(|topic| relation(topic) == Relation::Following);
    let following: BTreeSet<KafkaString> = following.map(|topic| topic.name.clone()).collect();
    let mut unreadable = Vec::new();
    if task.settings.copies(Part::Configs) {
        let mut configurations = source.configurations(&topics, &topic_defaults(&task.broker)).await;
        // A topic is not created without its configuration: retention could delete what compaction must keep.
        topics.retain_mut(|topic| match configurations.remove(&topic.name) {
            Some(Ok(wanted)) => {
                topic.configs = Some(pairs(wanted.values));
                true
            }
            failed => {
                unreadable
                    .extend(failed.and_then(Result::err).map(|error| format!("{} ({error})", topic.name)));
                false
            }
        });
    }
    let mut warnings = Vec::new();
    if !task.settings.copies(Part::Configs) {
        let mut configurations = source.regions_and_origins(&topics).await;
        topics.retain_mut(|topic| {
            match configurations.remove(&topic.name) {
                Some(Ok(wanted)) => {
                    topic.configs = with_region(&image, &topic.name, wanted.values).map(pairs)
                }
                Some(Err(error)) if error.code().is_retriable() && !following.contains(&topic.name) => {
                    let name = &topic.name;
                    warnings
                        .push(format!("{name} is not copied yet: its region cannot be read: {error}").into());
                    return false;
                }
                // Apache Kafka has no regions, and shows no key without DESCRIBE_CONFIGS.
                _ => {}
            }
            true
        });
    }
    topics.retain(|topic| relation(topic) != Relation::Following || differs(&image, &link, topic));
    for request in MirrorRequest::new(Action::SyncTopics, &task.name).for_topics(topics) {
        if !request.topics.is_empty() {
            warnings.extend(ask_controller(task, &request).await?.warnings);
        }
    }
    if checks_configs || !warnings.is_empty() {
        task.state.report(Work::Configs, (!warnings.is_empty()).then(|| listed(&warnings)));
    }
    if unreadable.is_empty() {
        return Ok(());
    }
    Err(format!(
        "cannot read configurations; grant DESCRIBE_CONFIGS, or use --without configs: {}",
        listed(unreadable)
    ))
}

fn pairs(values: BTreeMap<String, String>) -> Vec<Pair> {
    values.into_iter().map(|(key, value)| Pair { key: key.into(), value: value.into() }).collect()
}

/// The values of a topic whose configuration is not copied: its region and its origin belong to the records. `None` if they stay.
fn with_region(
    image: &MetadataImage,
    topic: &str,
    of_source: BTreeMap<String, String>,
) -> Option<BTreeMap<String, String>> {
    if image.topics().topic_id(topic).is_none() {
        return Some(of_source);
    }
    let (own, wanted) =
        (image.region_of(topic), Region::stored(of_source.get(PLACEMENT).map(String::as_str)));
    if own.is_within(&wanted) {
        return None;
    }
    let mut values = image.configs().texts(&ConfigResource::topic(topic));
    values.retain(|key, _| !is_local_key(key));
    values.insert(PLACEMENT.to_owned(), own.intersection(&wanted).value().or_else(|| wanted.value())?);
    Some(values)
}

/// The source's rules that a mirror copies, and why others could not be read. Prefixes concern all topics of a cluster.
pub(super) async fn selected_rules(
    source: &Source,
    settings: &Settings,
) -> Result<(Rules, Option<ClientError>), String> {
    let groups = settings.group_filter()?;
    let (mut rules, mut error) = rules_of(&source.admin).await;
    if error.is_none() && settings.topics.is_none() {
        error = add_rates(source, &mut rules)
            .await
            .err()
            .filter(|error| error.code() != ErrorCode::UnsupportedVersion);
    }

    rules.0.retain(|rule, _| match rule {
        Rule::Group { name, .. } => groups.selects(name),
        Rule::Prefix(_) | Rule::Limit { .. } | Rule::Rate { .. } => settings.topics.is_none(),
    });
    Ok((rules, error))
}

pub(super) fn team_of(entity: &QuotaEntity) -> Option<&str> {
    Principal::group_name(entity.get("user").filter(|_| entity.len() == 1)?.as_deref()?)
}

async fn add_rates(source: &Source, rules: &mut Rules) -> Result<(), ClientError> {
    for (entity, rates) in source.admin.describe_client_quotas(&BTreeMap::new(), false).await? {
        let Some(team) = team_of(&entity) else { continue };

        for key in RATE_KEYS {
            rules.0.extend(
                rates.get(key).map(|rate| (Rule::Rate { key, team: team.to_owned() }, rate.to_string())),
            );
        }
    }
    Ok(())
}

async fn copy_rules(task: &LinkTask, source: &Source) -> Result<(), String> {
    if !task.settings.copies(Part::Configs) {
        return Ok(());
    }
    let ((read, error), copied) = (selected_rules(source, &task.settings).await?, task.link().rules());
    // Many sources hide them from the mirror's user, as `start` has said. What cannot be read is not removed.
    let mut rules = if error.is_some() { copied.clone() } else { Rules::default() };
    rules.0.extend(read.0);
    if rules == copied {
        return Ok(());
    }
    let request =
        MirrorRequest { settings: rules.pairs(), ..MirrorRequest::new(Action::SyncRules, &task.name) };
    let response = ask_controller(task, &request).await;
    let warnings = response
        .map_err(|cause| format!("group settings and topic prefix rules are not copied: {cause}"))?
        .warnings;
    if warnings.is_empty() { Ok(()) } else { Err(listed(warnings)) }
}

/// Whether the controller would change a topic that follows.
fn differs(image: &MetadataImage, link: &Link, source: &SourceTopic) -> bool {
    let Some(topic) = image.topics().topic_by_name(&source.name) else { return true };
    let has_other_configs = source.configs.as_ref().is_some_and(|wanted| {
        let values = image.configs().values(&ConfigResource::topic(source.name.clone()));
        let values = values.into_iter().flatten().filter(|(key, _)| !is_local_key(key));
        !values.eq(wanted.iter().map(|pair| (&pair.key, &pair.value)))
    });
    has_other_configs
        || topic.partitions.len() < source.partitions.unsigned_abs() as usize
        || topic.partitions.values().any(|partition| raised_epoch(partition.leader_epoch, source).is_some())
        || link.topic(&source.name).is_some_and(|mirrored| mirrored.source_id != source.id)
}

/// Whether a mirror copies an ACL. One on the cluster could lock out this cluster's own brokers and administrators.
pub(super) fn is_copied(rule: &AccessRule) -> bool {
    rule.resource_type != ResourceType::Cluster
}

async fn copy_acls(task: &LinkTask, source: &Source) -> Result<(), String> {
    if !task.settings.copies(Part::Acls) || task.broker.access.is_none() {
        return Ok(());
    }
    let Some(rules) = source.acls().await? else { return Ok(()) };

    // The bindings come first, or else this cluster would bind the names of the ACLs by itself.
    let failed = |cause: String| {
        format!(
            "the ACLs are not copied, because the LDAP bindings of their principal names cannot be \
         copied: {cause}"
        )
    };
    let bindings = bindings_of(&source.admin).await.map_err(|error| failed(error.to_string()))?;
    copy_bindings(&task.broker, &bindings, None).await.map_err(failed)?;

    let acls = rules.iter().filter(|rule| is_copied(rule)).map(|rule| rule.to_record(Uuid::ZERO)).collect();
    let request = MirrorRequest { acls, ..MirrorRequest::new(Action::SyncAcls, &task.name) };
    // One request writes a limited number of records.
    for _ in 0..=request.acls.len() / ottla_mirror::messages::ACLS_PER_SYNC_MAX {
        task.state.set_acl_notes(ask_controller(task, &request).await?.warnings);
    }
    Ok(())
}

async fn ask_controller(task: &LinkTask, request: &MirrorRequest) -> Result<MirrorResponse, String> {
    let carrier = request.wrap().map_err(|error| error.to_string())?;
    let response =
        task.broker.controller.ask(carrier, CARRIER_VERSION).await.map_err(|error| error.to_string())?;
    match MirrorResponse::within(&response) {
        Some(response) if response.error_code == 0 => Ok(response),
        Some(response) => Err(response.error_message.to_string()),
        None => Err("the active controller does not support mirrors".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_mirror::topics::{SourceValue, configuration};

    use super::*;
    use crate::testing::Rig;

    #[test]
    fn internal_keys_are_copied() {
        let internal = Definition::TOPIC.keys().filter(|key| key.internal);
        let values = internal.map(|key| SourceValue { key: key.name, value: "set", is_own: true });
        let copied = configuration(values, &topic_defaults(&Rig::new().broker));
        assert_eq!(copied.left_out, ["internal.segment.bytes"]);
        assert!(copied.values.contains_key("ottla.value.contract"));
    }
}
