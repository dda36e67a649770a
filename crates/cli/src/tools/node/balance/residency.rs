//! `residency`: shows the regions of topics, where their bytes are, and each breach.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_balance::{PartitionId, Tolerance};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, ClientProperties, Column, Console, OptionSpec, Run, Service,
    Stop, Syntax, TIMEOUT, Tool, write_columns,
};
use ottla_client::admin::{GroupFilter, IsolationLevel, OffsetSpec};
use ottla_client::consumer::{Consumer, ConsumerConfig};
use ottla_client::{Admin, Target, TopicPartition};
use ottla_gateway::mqtt::{RETAINED_TOPIC, RetainedMessages, read_record};
use ottla_mirror::listed;
use ottla_residency::messages::UnawareNodes;
use ottla_residency::{PLACEMENT, PREFIXES, Region, STORE_RACK, rack_text};
use ottla_wire::KafkaString;
use ottla_wire::api::describe_cluster::DescribeClusterRequest;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::report::{count, obstacles, size};
use super::survey::Survey;

/// The group of an SQL query begins with this, and its internal topics begin with the group.
const SQL_GROUPS: &str = "_confluent-ksql-";
const MODEL_CALLS: &str = "_ottla_model_calls";

/// The longest wait for the SQL server, and for the next retained messages.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

const SQL_SERVER: OptionSpec = OptionSpec::value(
    "sql-server",
    "URL",
    "The URL of the SQL server whose queries are checked. Defaults to ottla.sql.url in the --command-config file, then \
     to the cluster's own SQL server.",
);

pub(crate) const RESIDENCY: Tool = Tool {
    name: "residency",
    script: None,
    summary: "Check data residency rules and report violations.",
    description: "Checks data residency. Lists the rules in ottla.placement and ottla.placement.prefixes, the racks that \
        store each affected topic, and every violation (breach). A violation is a replica, a tiered segment, a retained \
        MQTT message, or a topic or the state of a SQL query that is stored outside the required region.\
        \n\nThe exit status is 1 if there is a violation. The command changes nothing; use ottla balance to move \
        replicas into their region.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG, SQL_SERVER],
        examples: &[("ottla residency", "List the residency rules and any violations.")],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

/// The topics that each SQL query has read, by its group.
type Queries = BTreeMap<KafkaString, BTreeSet<KafkaString>>;

/// The topic that each SQL query writes, by its id.
type Results = BTreeMap<String, String>;

#[derive(Default)]
struct Findings {
    breaches: Vec<String>,
    warnings: Vec<String>,
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let survey = Box::pin(Survey::take(&admin)).await?;
    let mut findings = Findings::default();
    let request = DescribeClusterRequest {
        unknown_tagged_fields: UnawareNodes::default().to_fields(),
        ..Default::default()
    };
    let described =
        admin.client().request(&Target::Any, request).await.context("cannot describe the cluster")?;
    findings.add_unaware(UnawareNodes::within(&described.unknown_tagged_fields));
    if !survey.cluster.regions.is_empty() {
        findings.add_replicas(&survey);
        if !covers_all(&survey, RETAINED_TOPIC) {
            match Box::pin(retained_messages(arguments.client_properties()?, &admin)).await {
                Ok(messages) => findings.add_retained(&survey, &messages.kafka_topics()),
                Err(error) => findings.warnings.push(format!(
                    "cannot tell whether {RETAINED_TOPIC} has MQTT's retained messages of a topic with a region: {error:#}."
                )),
            }
        }
        let nodes = ottla_service::nodes_with_sql(&admin).await.context("cannot find the SQL servers")?;
        let nodes: Vec<i32> = nodes.iter().map(|node| node.id).collect();
        let queries = queries(&admin).await.context("cannot list the SQL queries")?;
        // An SQL server that was never used would start.
        let results = if queries.is_empty() { Results::new() } else { results(arguments).await? };
        findings.add_queries(&survey, &queries, &results, &nodes);
    }
    write(console.out(), &survey, &findings)?;
    findings.warnings.iter().try_for_each(|warning| writeln!(console.err()?, "Warning: {warning}"))?;
    if findings.breaches.is_empty() { Ok(()) } else { Err(Stop::Status(1)) }
}

async fn queries(admin: &Admin) -> anyhow::Result<Queries> {
    let (groups, errors) = admin.list_groups(&GroupFilter::default()).await?;
    errors.into_iter().next().map_or(Ok(()), Err)?;
    let groups: Vec<_> =
        groups.into_iter().map(|group| group.group_id).filter(|id| id.starts_with(SQL_GROUPS)).collect();
    let mut queries = Queries::new();
    for (group, offsets) in admin.list_offsets_of_groups(&groups).await {
        if offsets.as_ref().is_err_and(|error| error.code() == ottla_wire::ErrorCode::GroupIdNotFound) {
            continue;
        }
        queries.insert(group, offsets?.into_keys().map(|partition| partition.topic).collect());
    }
    Ok(queries)
}

/// Empty if the SQL server does not answer.
async fn results(arguments: &Arguments) -> Result<Results, Stop> {
    let client = arguments.service_with(Service::SQL, &SQL_SERVER, &arguments.client_properties()?)?;
    let (headers, body) =
        ([("Content-Type", "application/json")], json!({"ksql": "SHOW QUERIES;"}).to_string());
    let response = client.send("POST", "/ksql", &headers, body.as_bytes(), READ_TIMEOUT).await.ok();
    let answer: Value =
        response.and_then(|response| serde_json::from_slice(&response.body).ok()).unwrap_or_default();
    let result = |query: &Value| {
        Some((query["id"].as_str()?.to_owned(), query["sinkKafkaTopics"][0].as_str()?.to_owned()))
    };
    Ok(answer[0]["queries"].as_array().into_iter().flatten().filter_map(result).collect())
}

async fn retained_messages(
    mut properties: ClientProperties,
    admin: &Admin,
) -> anyhow::Result<RetainedMessages> {
    let partition = TopicPartition::new(RETAINED_TOPIC, 0);
    let ends =
        admin.list_offsets([(partition.clone(), OffsetSpec::Latest)].into(), IsolationLevel::default()).await;
    let end = ends.into_values().next().context("it has no partition")??.offset;
    properties.remove("group.id");
    let own = [("auto.offset.reset", "earliest"), ("allow.auto.create.topics", "false")];
    properties.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let mut consumer = Consumer::new(ConsumerConfig::new(&properties)?);
    consumer.assign([partition.clone()]).await?;
    let (mut messages, mut progress) = (RetainedMessages::default(), Instant::now());
    while consumer.position(&partition).await? < end {
        ensure!(progress.elapsed() < READ_TIMEOUT, "it cannot be read to its end");
        for record in consumer.poll(Duration::from_millis(200)).await?.iter() {
            read_record(&record).into_iter().for_each(|message| messages.replay(record.offset().0, message));
            progress = Instant::now();
        }
    }
    Ok(messages)
}

fn region_of(survey: &Survey, topic: &str) -> Region {
    survey.cluster.regions.get(topic).cloned().unwrap_or_default()
}

/// Whether a topic of a service may have the records of all topics, or does not exist.
fn covers_all(survey: &Survey, topic: &str) -> bool {
    let own = region_of(survey, topic);
    survey.topics().iter().all(|other| **other != topic)
        || survey.cluster.regions.values().all(|region| own.is_within(region))
}

fn rack_of(survey: &Survey, broker: i32) -> Option<&str> {
    survey.cluster.brokers.get(&broker)?.rack.as_deref()
}

/// The partitions of a topic on each broker, also those that are about to leave it.
fn replicas_of<'a>(survey: &'a Survey, topic: &KafkaString) -> BTreeMap<i32, BTreeSet<&'a PartitionId>> {
    let id = |index| PartitionId { topic: topic.clone(), index };
    let mut replicas = BTreeMap::<_, BTreeSet<_>>::new();
    for (id, partition) in survey.cluster.partitions.range(id(0)..=id(i32::MAX)) {
        let leaving = survey.reassigning.get(id).into_iter().flat_map(|one| &one.from);
        for &broker in partition.replicas.iter().chain(leaving) {
            replicas.entry(broker).or_default().insert(id);
        }
    }
    replicas
}

impl Findings {
    fn add_unaware(&mut self, unaware: Option<UnawareNodes>) {
        let other = format!("Apache Kafka or an earlier release, without {PLACEMENT}");
        let Some(UnawareNodes { controllers, brokers }) = unaware else {
            self.warnings.push(format!("the broker that has answered runs {other}. Rules may be hidden, and controllers may ignore them."));
            return;
        };
        self.warnings.extend(controllers.iter().map(|id| {
            format!("controller {id} runs {other}. While it is active, it places replicas anywhere, and it may drop the \
                 setting.")
        }));
        self.warnings.extend(brokers.iter().map(|id| {
            format!("broker {id} runs {other}. It hides the setting from the SQL queries, connectors, backups and tools that \
                 ask it.")
        }));
    }

    fn add_replicas(&mut self, survey: &Survey) {
        for (topic, region) in &survey.cluster.regions {
            for (broker, partitions) in replicas_of(survey, topic) {
                if !survey.cluster.may_hold(broker, topic) {
                    self.breaches.push(format!(
                        "{topic} must stay in {region}, but broker {broker} with {} has {} of it: {}. Run `ottla balance` to move \
                         the data into the region.",
                        rack_text(rack_of(survey, broker)),
                        size(partitions.iter().map(|id| survey.size_on(broker, id)).sum()),
                        listed(&partitions)
                    ));
                }
            }
            if survey.tiered.contains(topic) && !region.allows(survey.store_rack.as_deref()) {
                self.breaches.push(format!(
                    "{topic} must stay in {region}, but is tiered to a store with {}. Set {STORE_RACK} if the store is in the region. \
                     Otherwise remote.storage.enable=false,remote.log.delete.on.disable=true deletes the segments there.",
                    rack_text(survey.store_rack.as_deref())
                ));
            }
        }
        if !self.breaches.is_empty() {
            let plan = ottla_balance::balance(&survey.cluster, Tolerance::Wide);
            self.warnings.extend(
                (!plan.obstacles.is_empty())
                    .then(|| format!("some replicas cannot move now:\n{}", obstacles(&plan))),
            );
        }
    }

    /// `sources` are the topics whose MQTT messages are retained.
    fn add_retained(&mut self, survey: &Survey, sources: &BTreeSet<&str>) {
        let found = region_of(survey, RETAINED_TOPIC);
        for source in sources {
            let needed = region_of(survey, source);
            if !found.is_within(&needed) {
                self.breaches.push(format!(
                    "{source} must stay in {needed}, but {RETAINED_TOPIC} has its retained MQTT messages, and may be \
                     stored in {found}. A node with MQTT fixes this within seconds if the two regions share a rack with \
                     enough brokers. Otherwise start brokers in such a rack, or clear the retained messages by \
                     publishing empty ones."
                ));
            }
        }
    }

    /// A query that is older than the rule of its source has topics without that rule. `nodes` are those with an SQL server.
    fn add_queries(&mut self, survey: &Survey, queries: &Queries, results: &Results, nodes: &[i32]) {
        let region_of = |topic: &str| region_of(survey, topic);
        let topics = survey.topics();
        for (group, read) in queries {
            let query = group.split_once("query_").map_or(group.as_str(), |(_, query)| query);
            let prefix = format!("{group}-");
            let sources = read.iter().filter(|topic| !topic.starts_with(&prefix));
            let region = sources.fold(Region::ANYWHERE, |all, topic| all.intersection(&region_of(topic)));
            if region.is_anywhere() {
                continue;
            }
            if region.is_nowhere() {
                self.breaches.push(format!(
                    "The query {query} reads topics whose regions share no rack: {}. Terminate the query.",
                    listed(read)
                ));
                continue;
            }
            let names = || topics.iter().map(|topic| topic.as_str());
            let internal: Vec<&str> = names().filter(|topic| topic.starts_with(&prefix)).collect();
            let named = results.get(query).map(String::as_str).or_else(|| result_name(query));
            let result = names().find(|topic| Some(*topic) == named);
            let dead_letters =
                names().find(|topic| named.is_some() && topic.strip_suffix("-dead-letters") == named);
            for topic in internal.iter().copied().chain(result).chain(dead_letters) {
                let breach = region.check_target(topic, &region_of(topic)).err();
                self.breaches.extend(breach.map(|breach| format!("From the query {query}, {breach}")));
            }
            if result.is_none() && !query.starts_with("CST_") {
                self.warnings.push(format!(
                    "the result of the query {query} must stay in {region}, but no SQL server has reported its topic; \
                     see --sql-server. If the query is older than that rule, set {PLACEMENT} on the topic that SHOW \
                     QUERIES lists."
                ));
            }
            let has_state = internal.iter().any(|topic| topic.ends_with("-changelog"));
            for &node in nodes.iter().filter(|node| has_state && !region.allows(rack_of(survey, **node))) {
                self.breaches.push(format!(
                    "The state of the query {query} must stay in {region}, but node {node} with {} runs SQL. Remove the \
                     node's ottla.sql.listener and its SQL state directory, or terminate the query.",
                    rack_text(rack_of(survey, node))
                ));
            }
        }
        let of_calls = region_of(MODEL_CALLS);
        if !covers_all(survey, MODEL_CALLS) {
            self.warnings.push(format!(
                "{MODEL_CALLS} may be stored in {of_calls}, and contains the model requests of SELECT statements and of \
                 queries that are older than a placement rule. Set its {PLACEMENT}, or use ottla.sql.model.audit=hashes."
            ));
        }
    }
}

/// The stream or table that a query such as `CSAS_ORDERS_7` makes. Its topic has that name, unless the statement gives another.
fn result_name(query: &str) -> Option<&str> {
    let rest = query.strip_prefix("CSAS_").or_else(|| query.strip_prefix("CTAS_"))?;
    Some(rest.rsplit_once('_')?.0)
}

fn write(out: &mut dyn Write, survey: &Survey, findings: &Findings) -> io::Result<()> {
    let prefixes: Vec<_> =
        survey.rules.iter().map(|(prefix, region)| [prefix.to_owned(), region.to_string()]).collect();
    if prefixes.is_empty() && survey.cluster.regions.is_empty() {
        return writeln!(out, "No topic has {PLACEMENT}, and the cluster has no {PREFIXES}.");
    }
    if !prefixes.is_empty() {
        write_columns(out, [Column::Left("PREFIX"), Column::Left("REGION")], &prefixes)?;
        writeln!(out)?;
    }
    let row = |(topic, region): (&KafkaString, &Region)| {
        let mut racks = BTreeMap::<&str, u64>::new();
        for (broker, partitions) in replicas_of(survey, topic) {
            let bytes: u64 = partitions.iter().map(|id| survey.size_on(broker, id)).sum();
            *racks.entry(rack_of(survey, broker).unwrap_or("no rack")).or_default() += bytes;
        }
        let store = survey
            .tiered
            .contains(topic)
            .then(|| format!("{} (tiered)", survey.store_rack.as_deref().unwrap_or("no rack")));
        let places: Vec<String> =
            racks.iter().map(|(rack, bytes)| format!("{rack} ({})", size(*bytes))).chain(store).collect();
        [topic.to_string(), region.to_string(), places.join(", ")]
    };
    let rows: Vec<_> = survey.cluster.regions.iter().map(row).collect();
    write_columns(out, [Column::Left("TOPIC"), Column::Left("REGION"), Column::Left("STORED IN")], &rows)?;
    writeln!(out)?;
    if findings.breaches.is_empty() {
        return writeln!(out, "No breach in {}.", count(rows.len(), "topic"));
    }
    findings.breaches.iter().try_for_each(|breach| writeln!(out, "Breach: {breach}"))
}

#[cfg(test)]
mod tests {
    use ottla_balance::{Broker, BrokerState, Partition};
    use ottla_residency::PrefixRules;

    use super::*;

    #[test]
    fn each_kind_of_breach_is_named() {
        let group = "_confluent-ksql-default_query_CTAS_SUMS_3";
        let mut survey = Survey::default();
        for (id, rack) in [(1, "eu-1"), (2, "us-1")] {
            survey
                .cluster
                .brokers
                .insert(id, Broker { rack: Some(rack.to_owned()), state: BrokerState::Serving, disk: None });
        }
        for topic in
            ["eu.orders", "SUMS", "SUMS-dead-letters", MODEL_CALLS, &format!("{group}-store-changelog")]
        {
            let partition =
                Partition { replicas: vec![1, 2], leader: Some(1), bytes: 2048, ..Partition::default() };
            survey.cluster.partitions.insert(PartitionId { topic: topic.into(), index: 0 }, partition);
        }
        survey.rules = PrefixRules::parse("eu.:eu-*").unwrap();
        survey.cluster.regions.insert("eu.orders".into(), survey.rules.region_of("eu.orders"));
        survey.tiered.insert("eu.orders".into());
        let queries = [group, "_confluent-ksql-default_query_INSERTQUERY_5"]
            .map(|group| (group.into(), ["eu.orders".into()].into()));

        let (mut findings, mut out) = (Findings::default(), Vec::new());
        findings.add_unaware(Some(UnawareNodes { controllers: vec![3], brokers: Vec::new() }));
        findings.add_replicas(&survey);
        findings.add_queries(&survey, &queries.clone().into(), &Results::new(), &[1, 2]);
        write(&mut out, &survey, &findings).unwrap();
        let said = String::from_utf8(out).unwrap() + &findings.warnings.join("\n");
        for words in [
            "eu-1 (2.0 KiB), us-1 (2.0 KiB), no rack (tiered)",
            "broker 2 with rack us-1 has 2.0 KiB of it: eu.orders-0.",
            "is tiered to a store with no rack",
            "-store-changelog would get records that must stay in eu-*",
            "the topic SUMS would get records that must stay in eu-*",
            "the topic SUMS-dead-letters would get",
            "node 2 with rack us-1 runs SQL",
            "controller 3 runs Apache Kafka or an earlier release",
            "has too few brokers",
            "the result of the query INSERTQUERY_5 must stay in eu-*",
            "_ottla_model_calls may be stored in any rack",
        ] {
            assert!(said.contains(words), "{words} is not in {said}");
        }
        assert_eq!(findings.breaches.len(), 6, "{said}");

        let mut findings = Findings::default();
        findings.add_queries(
            &survey,
            &queries.into(),
            &[("INSERTQUERY_5".to_owned(), "SUMS".to_owned())].into(),
            &[],
        );
        let named = "From the query INSERTQUERY_5, the topic SUMS would get";
        assert!(findings.breaches.iter().any(|breach| breach.starts_with(named)), "{:?}", findings.breaches);
    }

    #[test]
    fn retained_messages_outside_their_region_are_a_breach() {
        let breaches = |of_retained: &str| {
            let (mut survey, mut findings) = (Survey::default(), Findings::default());
            for (topic, region) in [("doors", "eu-*"), ("others", "us-*"), (RETAINED_TOPIC, of_retained)] {
                survey.cluster.regions.insert(topic.into(), Region::parse(region).unwrap());
            }
            findings.add_retained(&survey, &["doors", "mqtt"].into());
            findings.breaches
        };
        assert_eq!(["", "us-*", "eu-1"].map(|region| breaches(region).len()), [1, 1, 0]);
        assert!(breaches("")[0].starts_with("doors must stay in eu-*, but _ottla_mqtt_retained has"));
    }
}
