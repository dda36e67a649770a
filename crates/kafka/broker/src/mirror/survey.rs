//! What a mirror would copy, and what it could not. A broker asks the source, since the brokers must reach it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_backup::schemas::{SCHEMAS_TOPIC, Schemas};
use ottla_client::admin::Results;
use ottla_config::Definition;
use ottla_controller::image::{ConfigResource, MetadataImage};
use ottla_mirror::messages::{MirrorRequest, MirrorResponse, SourceTopic};
use ottla_mirror::origin::ORIGIN;
use ottla_mirror::rules::RATE_KEYS;
use ottla_mirror::topics::{Configuration, Relation, is_local_key, relation};
use ottla_mirror::{Filter, Link, Part, Settings, count, listed};
use ottla_residency::{PLACEMENT, PREFIXES, Region};
use ottla_security::{AccessRule, PatternType, ResourceType};
use ottla_wire::KafkaString;
use ottla_wire::api::metadata::MetadataResponse;

use super::source::{Source, selected_topics};
use super::topics::{default_replication_factor, is_copied, selected_rules, team_of, topic_defaults};
use crate::broker::Broker;

type Configurations = Results<KafkaString, Configuration>;

#[derive(Default)]
struct Survey {
    findings: Vec<String>,
    warnings: Vec<String>,
    taken_names: Vec<KafkaString>,
}

/// Fails for what would keep the mirror from copying.
pub(super) async fn survey(broker: &Broker, request: &MirrorRequest) -> Result<MirrorResponse, String> {
    let settings = &request.settings();
    settings.check()?;
    let source = Source::new(settings)?;
    let metadata = source.metadata(None).await?;
    if is_this_cluster(broker, &metadata) {
        return Err(format!(
            "{} is this cluster; specify the source cluster with --from and the target cluster with \
             --bootstrap-server",
            settings.source()
        ));
    }
    let topics = selected_topics(&metadata, &settings.topic_filter()?);
    let mut survey = Survey::default();
    let link = broker.metadata.image().mirrors().link(&request.name).cloned().unwrap_or_default();
    let configurations = source.configurations(&topics, &topic_defaults(broker)).await;
    survey.topics(broker, &link, &topics, &configurations);
    if settings.copies(Part::Configs) {
        survey.lost_rules(&broker.metadata.image(), &link, &topics, &configurations);
        survey.configs(configurations)?;
        survey.rules(&source, settings).await?;
    }
    let has_schemas = metadata.topics.iter().any(|topic| topic.name.as_deref() == Some(SCHEMAS_TOPIC));
    if has_schemas && topics.iter().all(|topic| topic.name != SCHEMAS_TOPIC) {
        survey.schemas(&source, &topics, request).await;
    }
    if settings.copies(Part::Offsets) {
        let (groups, sharing) = source.groups(&settings.group_filter()?).await?;
        survey.findings.push(format!("the committed offsets of {}", count(groups.len(), "group")));
        survey.warn_of("the progress of these share groups is not copied", sharing);
    }
    if settings.copies(Part::Acls) {
        survey.acls(broker, &source, &settings.acl_filter()?).await?;
    }
    survey.users_and_quotas(broker, &source, settings).await;
    let texts = |lines: Vec<String>| lines.into_iter().map(KafkaString::from).collect();
    Ok(MirrorResponse {
        findings: texts(survey.findings),
        warnings: texts(survey.warnings),
        taken_names: survey.taken_names,
        cluster_id: metadata.cluster_id.unwrap_or_default(),
        ..MirrorResponse::default()
    })
}

/// The id alone does not tell: all clusters of some container images have the same one.
fn is_this_cluster(broker: &Broker, source: &MetadataResponse) -> bool {
    let image = broker.metadata.image();
    let listeners = || image.cluster().brokers.values().flat_map(|broker| broker.listeners.values());
    source.cluster_id.as_ref() == Some(&broker.cluster_id)
        && source
            .brokers
            .iter()
            .any(|other| listeners().any(|own| own.host == other.host && i32::from(own.port) == other.port))
}

impl Survey {
    fn warn_of(&mut self, what: &str, names: Vec<impl std::fmt::Display>) {
        if !names.is_empty() {
            self.warnings.push(format!("{what}: {}", listed(names)));
        }
    }

    fn topics(
        &mut self,
        broker: &Broker,
        link: &Link,
        topics: &[SourceTopic],
        configurations: &Configurations,
    ) {
        let image = broker.metadata.image();
        let related = |wanted: &[Relation]| -> Vec<&SourceTopic> {
            let is_so = |topic: &&SourceTopic| {
                wanted.contains(&relation(link, topic, image.topics().topic_id(&topic.name)))
            };
            topics.iter().filter(is_so).collect()
        };
        // The command replaces the topics that have taken a name, or does not start.
        let copied = related(&[
            Relation::New,
            Relation::Anew,
            Relation::Following,
            Relation::Returning,
            Relation::Taken,
        ]);
        let partitions: i64 = copied.iter().map(|topic| i64::from(topic.partitions)).sum();
        self.findings.push(match copied.is_empty() {
            true => "no topic yet: the source has no topic that matches the selection and that the \
                 mirror's user is authorized to describe"
                .to_owned(),
            false => {
                let names = listed(copied.iter().map(|topic| &topic.name));
                format!("{} with {}: {names}", count(copied.len(), "topic"), count(partitions, "partition"))
            }
        });
        let names =
            |topics: Vec<&'_ SourceTopic>| topics.iter().map(|topic| topic.name.clone()).collect::<Vec<_>>();
        self.warn_of(
            "these topics already exist on this cluster with the same ids, and will become read-only",
            names(related(&[Relation::Returning])),
        );
        self.taken_names = names(related(&[Relation::Taken]));
        let brokers = &image.cluster().brokers;
        let with_room = related(&[Relation::New, Relation::Taken]).into_iter().map(|topic| {
            let values = configurations.get(&topic.name).and_then(|found| found.as_ref().ok());
            let own = values.and_then(|found| found.values.get(PLACEMENT));
            let region = Region::stored(own.map(String::as_str)).intersection(&image.region_of(&topic.name));
            (topic, brokers.values().filter(|broker| region.allows(broker.rack.as_deref())).count())
        });
        self.replicas(brokers.len(), default_replication_factor(broker), &with_room.collect::<Vec<_>>());
    }

    /// Names the rules that topics have here and not at the source, as after a failover to an earlier release.
    fn lost_rules(
        &mut self,
        image: &MetadataImage,
        link: &Link,
        topics: &[SourceTopic],
        configurations: &Configurations,
    ) {
        let mut lost = Vec::new();
        for topic in topics {
            let is_returning =
                relation(link, topic, image.topics().topic_id(&topic.name)) == Relation::Returning;
            let Some(Ok(wanted)) = configurations.get(&topic.name).filter(|_| is_returning) else { continue };
            let is_lost = |key: &String| {
                Definition::TOPIC
                    .key(key)
                    .is_some_and(|key| key.internal && ![PLACEMENT, ORIGIN].contains(&key.name))
                    && !is_local_key(key)
                    && !wanted.values.contains_key(key)
            };
            let own = image.configs().texts(&ConfigResource::topic(topic.name.clone())).into_keys();
            lost.extend(own.filter(is_lost).map(|key| format!("{key} of {}", topic.name)));
        }
        self.warn_of(
            "these settings are not set on the source, so they will be removed from this cluster; to \
             keep them, set them on the source first",
            lost,
        );
    }

    async fn rules(&mut self, source: &Source, settings: &Settings) -> Result<(), String> {
        let (rules, error) = selected_rules(source, settings).await?;
        if !rules.0.is_empty() {
            self.findings.push(format!("{} for groups and topic prefixes", count(rules.0.len(), "rule")));
        }
        self.warnings.extend(error.map(|error| {
            format!("group settings and {PREFIXES} are copied only with DESCRIBE_CONFIGS on the source's cluster and groups: {error:.500}")
        }));
        Ok(())
    }

    /// Names the topics whose schemas have other ids in the registry here. The request has the checksums of those.
    async fn schemas(&mut self, source: &Source, topics: &[SourceTopic], request: &MirrorRequest) {
        let schemas = match Schemas::of_cluster(&source.admin).await {
            Ok(schemas) => schemas,
            Err(error) => {
                return self.warnings.push(format!("cannot compare schema ids: {error:.500}"));
            }
        };
        let here = request.topics.iter().flat_map(|topic| topic.configs.iter().flatten());
        let here: BTreeMap<i32, u32> =
            here.filter_map(|pair| Some((pair.key.parse().ok()?, pair.value.parse().ok()?))).collect();
        let differs = |topic: &&SourceTopic| {
            schemas.of_topic(&topic.name).any(|(id, checksum)| here.get(&id) != Some(&checksum))
        };
        self.warn_of(
            "the schema ids in these topics are missing from this cluster's registry or refer to \
             different schemas, so its clients will misread the records or fail; copy _schemas too, \
             or keep the clients on the source's registry",
            topics.iter().filter(differs).map(|topic| &topic.name).collect(),
        );
    }

    /// Names the new topics that get another replication factor than at the source, or a single replica on several brokers. Each comes
    /// with the number of brokers in its region.
    fn replicas(&mut self, brokers: usize, default: i16, topics: &[(&SourceTopic, usize)]) {
        let floor = usize::from(default.unsigned_abs()).min(brokers).max(1);
        let (mut fewer, mut more, mut single) = (Vec::new(), Vec::new(), Vec::new());
        let (mut nowhere, mut limited) = (Vec::new(), Vec::new());
        for &(topic, in_region) in topics {
            let at_source = usize::from(topic.replication_factor.unsigned_abs()).max(1);
            if in_region == 0 {
                nowhere.push(&topic.name);
            } else if in_region < at_source.max(floor).min(brokers) {
                limited.push(format!("{} to {in_region}", topic.name));
            } else if at_source > brokers {
                fewer.push(&topic.name);
            } else if at_source < floor {
                more.push(&topic.name);
            } else if at_source == 1 && in_region > 1 {
                single.push(&topic.name);
            }
        }
        self.warn_of(
            "these topics are not copied until this cluster has a broker whose broker.rack is in \
             their region; use --exclude to skip them",
            nowhere,
        );
        self.warn_of("these topics get fewer replicas, because their regions have too few brokers", limited);
        let brokers = count(brokers, "broker");
        self.warn_of(&format!("this cluster has only {brokers}, so these topics get fewer replicas"), fewer);
        self.warn_of(
            &format!(
                "because of default.replication.factor, these topics get {floor} replicas, more than the \
             source reports"
            ),
            more,
        );
        self.warn_of(
            "these topics get a single replica, as the source reports; for more replicas, set \
             default.replication.factor on this cluster first",
            single,
        );
    }

    fn configs(&mut self, configurations: Configurations) -> Result<(), String> {
        let (mut left_out, mut inherited, mut hidden) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for (topic, configuration) in configurations {
            let remedy = "grant DESCRIBE_CONFIGS on the topic, or use --without configs";
            let configuration = configuration
                .map_err(|error| format!("cannot read the configuration of {topic}; {remedy}: {error}"))?;
            left_out.extend(configuration.left_out);
            inherited.extend(configuration.inherited);
            hidden.extend(configuration.hidden);
        }
        self.findings.push(match inherited.is_empty() {
            true => "their configurations".to_owned(),
            false => format!("their configurations, with the source's defaults for {}", listed(inherited)),
        });
        self.warn_of(
            "the source does not report these topic settings, so this cluster's defaults apply",
            hidden.into_iter().collect(),
        );
        self.warn_of("these topic settings are not copied", left_out.into_iter().collect());
        Ok(())
    }

    async fn acls(&mut self, broker: &Broker, source: &Source, filter: &Filter) -> Result<(), String> {
        if broker.access.is_none() {
            if source.acls().await != Ok(None) {
                let remedy = "set authorizer.class.name on all nodes";
                self.warnings.push(format!(
                    "this cluster has no authorizer: ACLs are not copied, and all clients have full \
                 access; {remedy}"
                ));
            }
            return Ok(());
        }
        let Some(rules) = source.acls().await? else { return Ok(()) };
        let (copied, others): (Vec<_>, Vec<_>) = rules.iter().partition(|rule| is_copied(rule));
        let is_selected = |rule: &&&AccessRule| {
            let names_topic = (rule.resource_type, rule.pattern_type)
                == (ResourceType::Topic, PatternType::Literal)
                && rule.resource_name != AccessRule::WILDCARD;
            !names_topic || filter.selects(&rule.resource_name)
        };
        self.findings.push(count(copied.iter().filter(is_selected).count(), "ACL"));
        let principals: BTreeSet<&KafkaString> = others.iter().map(|rule| &rule.principal).collect();
        self.warn_of(
            "ACLs on the cluster resource are not copied; add the ones that you need on this cluster \
             for these principals",
            principals.into_iter().collect(),
        );
        Ok(())
    }

    /// Many sources do not show these to the mirror's user, which is no reason to refuse the mirror.
    async fn users_and_quotas(&mut self, broker: &Broker, source: &Source, settings: &Settings) {
        let image = broker.metadata.image();
        let users = source.admin.describe_user_scram_credentials(&[]).await.unwrap_or_default();
        let missing = users.into_iter().filter(|(user, credentials)| {
            credentials
                .iter()
                .flatten()
                .any(|(mechanism, _)| image.scram().credential(*mechanism, user).is_none())
        });
        let what = "passwords cannot be read from the source; set them on this cluster with ottla configs, or \
         use --users, for these users";
        self.warn_of(what, missing.map(|(user, _)| user).collect());

        let mut quotas =
            source.admin.describe_client_quotas(&BTreeMap::new(), false).await.unwrap_or_default();
        if settings.topics.is_none() && settings.copies(Part::Configs) {
            quotas.retain(|entity, rates| {
                team_of(entity).is_none() || rates.keys().any(|key| !RATE_KEYS.contains(&key.as_str()))
            });
        }
        let entities = quotas.into_keys().map(|entity| {
            let parts = entity
                .into_iter()
                .map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("<default>")));
            parts.collect::<Vec<_>>().join("/")
        });
        self.warn_of(
            "quotas are not copied; set them with ottla configs for these entities",
            entities.collect(),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_replication_factor_is_named() {
        let warnings = |brokers, default, replication_factor| {
            let topic = SourceTopic { name: "t".into(), replication_factor, ..SourceTopic::default() };
            let mut survey = Survey::default();
            survey.replicas(brokers, default, &[(&topic, brokers)]);
            survey.warnings.join("\n")
        };
        assert_eq!([warnings(3, 3, 3), warnings(1, 3, 1), warnings(3, 1, 2)], [""; 3]);
        assert!(warnings(2, 1, 3).contains("get fewer replicas"));
        assert!(warnings(2, 3, 0).contains("get 2 replicas"));
        assert!(warnings(3, 1, 0).contains("get a single replica"));
    }

    #[test]
    fn region_limits_the_announced_replicas() {
        let topic = SourceTopic { name: "t".into(), replication_factor: 1, ..SourceTopic::default() };
        let mut survey = Survey::default();
        survey.replicas(3, 3, &[(&topic, 1)]);
        assert_eq!(
            survey.warnings,
            ["these topics get fewer replicas, because their regions have too few brokers: t to 1"]
        );
    }
}
