//! Rules travel with the records: regions, contracts, keys of groups, schemas and orders to erase. What the cluster cannot keep stops
//! a restore before its first change.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow, bail, ensure};
use ottla_backup::restore::{Plan, PlannedTopic};
use ottla_backup::schemas::{SCHEMAS_TOPIC, Schemas};
use ottla_backup::{Backup, BackupError, orders_of, rules_of, store_order};
use ottla_cli_frame::membership::describe_all_topics;
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
};
use ottla_client::{Admin, ClientError};
use ottla_mirror::listed;
use ottla_mirror::rules::{Rule, Rules};
use ottla_residency::{PLACEMENT, PREFIXES, PrefixRules, Region};
use ottla_wire::KafkaString;

use super::target::{Target, is_unknown_key};
use super::{Parts, unreadable};
use crate::tools::platform::mirror::records::rules_of_topics;

const RESOURCES_PER_REQUEST: usize = 200;

/// The keys that a restore sets on groups and on the cluster.
pub(super) type Changes = BTreeMap<ConfigResource, Vec<ConfigChange>>;

/// Gives the plan's topics the rules of the empty topics that they replace, and the region that their originals have by now.
pub(super) async fn keep_those_of_topics(target: &Target<'_>, plan: &mut Plan) -> anyhow::Result<()> {
    let renamed = plan.topics.iter().filter(|topic| topic.name != topic.new_name);
    let originals = renamed.map(|topic| &topic.name).filter(|name| target.has_topic(name));
    let names: BTreeSet<_> = originals.chain(target.replaced.keys()).collect();
    let rules =
        rules_of_topics(&target.mirror.admin, names.into_iter()).await.context("nothing is restored")?;
    for topic in &mut plan.topics {
        let original = rules.get(&topic.name).filter(|_| topic.name != topic.new_name);
        topic.follow_region(&Region::stored(
            original.and_then(|rules| rules.get(PLACEMENT)).map(KafkaString::as_str),
        ));
        if let Some(replaced) = rules.get(&topic.new_name) {
            inherit(topic, replaced)?;
        }
    }
    Ok(())
}

fn inherit(topic: &mut PlannedTopic, replaced: &BTreeMap<KafkaString, KafkaString>) -> anyhow::Result<()> {
    for (key, value) in replaced {
        if *key == PLACEMENT {
            let (name, own, other) = (&topic.new_name, topic.region(), Region::stored(Some(value)));
            ensure!(
                !own.intersection(&other).is_nowhere(),
                "nothing is restored: {name} must stay in {own}, but the existing empty topic must stay in {other}; \
                 delete the existing topic, or use --rename"
            );
            topic.follow_region(&other);
        } else if !topic.configs.iter().any(|config| config.key == *key && config.is_own) {
            topic.set(key, value);
        }
    }
    Ok(())
}

/// Checks that the cluster has a place for each topic, and takes the backup's rules. Returns those that it lacks.
pub(super) async fn survey(target: &Target<'_>, plan: &mut Plan, parts: &Parts) -> anyhow::Result<Changes> {
    let mut wanted = Rules::of_pairs(&plan.base.rules);
    wanted.0.retain(|rule, _| match rule {
        _ if !parts.rules || parts.is_whole => parts.rules,
        // The groups of a living cluster have the keys that they should have.
        Rule::Group { name, .. } => !target.is_origin && plan.groups.iter().any(|group| group.name == **name),
        Rule::Prefix(_) | Rule::Limit { .. } | Rule::Rate { .. } => false,
    });
    let (mut here, error) = rules_of(&target.mirror.admin).await;
    if let Some(error) = error.filter(|_| !wanted.0.is_empty()) {
        bail!(
            "nothing is restored: cannot read the group and cluster settings: {error}; --without rules leaves them out"
        );
    }
    wanted.0.retain(|rule, _| !here.0.contains_key(rule));
    here.0.extend(wanted.0.clone());
    let prefixes = here.prefixes_value();
    check_regions(&plan.topics, &PrefixRules::parse(&prefixes)?, &target.racks)?;

    let (mut changes, mut unknown) = (Changes::new(), BTreeSet::new());
    let set = |key: &str, value: &str| ConfigChange {
        name: key.into(),
        operation: AlterOperation::Set,
        value: Some(value.into()),
    };
    let mut of_cluster = BTreeMap::new();
    for (rule, value) in &wanted.0 {
        match rule {
            Rule::Group { name, key } => {
                let group = ConfigResource::new(ConfigResourceType::Group, name.as_str());
                changes.entry(group).or_default().push(set(key, value));
            }
            Rule::Rate { .. } => {}
            Rule::Limit { key, .. } => _ = of_cluster.entry(*key).or_insert_with(|| here.limits_value(key)),
            Rule::Prefix(_) if target.defaults.contains_key(PLACEMENT) => {
                _ = of_cluster.insert(PREFIXES, prefixes.clone())
            }
            // Brokers accept any key for themselves, also one that they do not know.
            Rule::Prefix(_) => drop(unknown.insert(PREFIXES.to_owned())),
        }
    }
    for (key, value) in of_cluster {
        changes
            .entry(ConfigResource::new(ConfigResourceType::Broker, ""))
            .or_default()
            .push(set(key, &value));
    }

    while let Err((resource, error)) = alter(&target.mirror.admin, &changes, true).await {
        let text = error.to_string();
        let keys = changes.get(&resource).into_iter().flatten().map(|change| change.name.to_string());
        let Some(key) =
            keys.filter(|key| is_unknown_key(&error) && text.contains(key)).max_by_key(String::len)
        else {
            bail!(
                "nothing is restored, since this cluster refuses {}: {text}\n--without rules leaves out the group \
                 settings and {PREFIXES}.",
                described(&resource)
            );
        };
        changes.values_mut().for_each(|changes| changes.retain(|change| change.name != *key));
        changes.retain(|_, changes| !changes.is_empty());
        unknown.insert(key);
    }
    let of_topics = plan.topics.iter().flat_map(|topic| {
        target.configuration(topic).left_out.into_iter().map(|key| format!("{key} of {}", topic.new_name))
    });
    let left_out = listed(unknown.into_iter().chain(of_topics));
    if !left_out.is_empty() {
        plan.warnings.push(format!(
            "these settings are unknown here or belong to the old cluster, and are not restored: {left_out}"
        ));
    }
    Ok(changes)
}

fn check_regions(
    topics: &[PlannedTopic],
    prefixes: &PrefixRules,
    racks: &[Option<String>],
) -> anyhow::Result<()> {
    let outside = listed(topics.iter().filter_map(|topic| {
        let region = topic.region().intersection(&prefixes.region_of(&topic.new_name));
        (!racks.iter().any(|rack| region.allows(rack.as_deref())))
            .then(|| format!("{} ({region})", topic.new_name))
    }));
    ensure!(
        outside.is_empty(),
        "nothing is restored, since no broker here is in the region of these topics: {outside}; start one with such a broker.rack, or leave them out with --exclude"
    );
    Ok(())
}

pub(super) fn described(resource: &ConfigResource) -> String {
    match resource.resource_type {
        ConfigResourceType::Group => format!("the settings of group {}", resource.name),
        _ => format!("the rules of prefixes ({PREFIXES}, ottla.limit.*)"),
    }
}

async fn alter(
    admin: &Admin,
    changes: &Changes,
    validate_only: bool,
) -> Result<(), (ConfigResource, ClientError)> {
    let mut rest = changes.clone().into_iter().peekable();
    while rest.peek().is_some() {
        let some: Changes = rest.by_ref().take(RESOURCES_PER_REQUEST).collect();
        for (resource, result) in
            admin.incremental_alter_configs(&some, AlterConfigsOptions { validate_only }).await
        {
            if let Err(error) = result {
                return Err((resource, error));
            }
        }
    }
    Ok(())
}

pub(super) async fn restore(admin: &Admin, changes: &Changes) -> anyhow::Result<()> {
    let altered = alter(admin, changes, false).await;
    altered.map_err(|(resource, error)| anyhow!("cannot restore {}: {error}", described(&resource)))
}

/// Refuses records that the registry here would read with other schemas, and warns of schemas that it lacks.
pub(super) async fn compare_schemas(
    backup: &Backup,
    target: &Target<'_>,
    plan: &mut Plan,
) -> anyhow::Result<()> {
    let has_registry = plan.base.user_topics().any(|topic| topic.name == SCHEMAS_TOPIC);
    if !has_registry || plan.topics.iter().any(|topic| topic.new_name == SCHEMAS_TOPIC) {
        return Ok(());
    }
    let old = match plan.schemas(backup).await {
        // The user may have left the topic out for that reason.
        Err(BackupError::Damaged(cause)) => {
            plan.warnings.push(format!("the ids of schemas are not compared: {cause}"));
            return Ok(());
        }
        old => old.map_err(unreadable)?,
    };
    let here = match target.has_topic(SCHEMAS_TOPIC) {
        true => Schemas::of_cluster(&target.mirror.admin).await,
        false => Ok(Schemas::default()),
    };
    let here = here.map_err(|error| anyhow!("nothing is restored: cannot read {SCHEMAS_TOPIC} to compare the ids of schemas: {error}; --ignore-schemas skips that"))?;
    let misread = plan.misread_ids(backup, &old, &here).await.map_err(unreadable)?;
    ensure!(
        misread.is_empty(),
        "nothing is restored, since the registry here has other schemas under the ids in these topics, so its clients would misread the records: {}; \
         restore them with {SCHEMAS_TOPIC} into a cluster without schemas, or add --ignore-schemas if their clients use another registry",
        listed(misread.iter().map(|(topic, ids)| format!("{topic} (id {})", listed(ids))))
    );
    let known = here.checksums();
    let lacks = |topic: &&PlannedTopic| {
        old.of_topic(&topic.name).any(|(id, checksum)| known.get(&id) != Some(&checksum))
    };
    let lacking = listed(plan.topics.iter().filter(lacks).map(|topic| &topic.new_name));
    if !lacking.is_empty() {
        plan.warnings.push(format!(
            "the registry here lacks schemas of these topics, and may give their ids to others; if it has no schemas yet, restore {SCHEMAS_TOPIC} too: {lacking}"
        ));
    }
    Ok(())
}

/// Stores the orders for the restored topics. Their records are left out in any case, so a failure gives only a note.
pub(super) async fn restore_orders(admin: &Admin, plan: &Plan) -> Option<String> {
    // Without a warning, no order concerns these topics.
    plan.erasure_warning()?;
    let stored = async {
        let topics = describe_all_topics(admin).await.map_err(|error| error.to_string())?;
        let ids = topics.into_iter().map(|topic| (topic.name, topic.id)).collect();
        let mut result = Ok(());
        for order in plan.orders_for(&ids, orders_of(admin).await?) {
            result = result.and(store_order(admin, &order).await);
        }
        result
    };
    let cause: String = stored.await.err()?;
    Some(format!(
        "the erased records are left out, but ottla forget status lacks their receipts here: {cause}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTRACT: &str = "ottla.value.contract";

    fn topic(name: &str, region: Option<&str>) -> PlannedTopic {
        let mut topic = PlannedTopic { new_name: name.into(), ..PlannedTopic::default() };
        region.into_iter().for_each(|region| topic.set(PLACEMENT, region));
        topic
    }

    #[test]
    fn rules_of_a_replaced_topic_stay() {
        let replaced =
            [(PLACEMENT, "eu-*"), (CONTRACT, "warn")].map(|(key, value)| (key.into(), value.into())).into();
        for (own, expected) in [(None, "eu-*"), (Some("eu-1,us-1"), "eu-1")] {
            let mut topic = topic("t", own);
            inherit(&mut topic, &replaced).unwrap();
            assert_eq!([PLACEMENT, CONTRACT].map(|key| topic.config(key)), [Some(expected), Some("warn")]);
        }
        assert!(inherit(&mut topic("t", Some("us-1")), &replaced).is_err());
    }

    #[test]
    fn topic_without_a_broker_in_its_region_is_refused() {
        let topics =
            [topic("a", None), topic("b", Some("eu-*")), topic("c", Some("us-*")), topic("eu.d", None)];
        let racks = [None, Some("us-1".to_owned())];
        let error = check_regions(&topics, &PrefixRules::parse("eu.:eu-1").unwrap(), &racks).unwrap_err();
        assert!(error.to_string().contains(": b (eu-*), eu.d (eu-1);"), "{error}");
    }
}
