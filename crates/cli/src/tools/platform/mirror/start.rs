//! `mirror start`: says what a mirror will copy, and starts it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use ottla_backup::schemas::{SCHEMAS_TOPIC, Schemas};
use ottla_cli_frame::membership::describe_all_topics;
use ottla_cli_frame::{Arguments, ClientProperties, Console, OptionSpec, Stop, load_properties};
use ottla_client::admin::TopicSelector;
use ottla_client::{Admin, ConfigProviders};
use ottla_mirror::messages::{Action, MirrorRequest, Pair, SourceTopic};
use ottla_mirror::topics::name_clash;
use ottla_mirror::{Part, Settings, listed};
use ottla_wire::KafkaString;
use tokio::time::Instant;

use super::cluster::Mirror;
use super::records::{partitions_of, rules_of_topics, with_records};
use super::{TOPICS, bytes_per_second, confirm, users};

pub(super) const FROM: OptionSpec = OptionSpec::value(
    "from",
    "SERVERS",
    "With start: the bootstrap servers of the source cluster. This cluster's brokers must be able to reach them.",
);
pub(super) const FROM_CONFIG: OptionSpec = OptionSpec::value(
    "from-config",
    "FILE",
    "With start: a properties file with the credentials and TLS settings for the source. Any files that it refers to \
     must exist on every broker.",
);
pub(super) const EXCLUDE: OptionSpec = OptionSpec::value(
    "exclude",
    "REGEX",
    "With start: exclude topics whose full name matches this regular expression.",
);
pub(super) const GROUPS: OptionSpec = OptionSpec::value(
    "groups",
    "REGEX",
    "With start: copy offsets only for groups whose full name matches this regular expression.",
);
pub(super) const WITHOUT: OptionSpec = OptionSpec::value(
    "without",
    "PARTS",
    "With start: what not to copy, as a comma-separated list of acls, offsets and configs.",
);
pub(super) const THROTTLE: OptionSpec = OptionSpec::value(
    "throttle",
    "BYTES",
    "With start: the maximum bytes per second that each broker copies, such as 50MiB.",
);

/// How long the command waits for the topics to be created.
const TOPICS_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn start(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut settings = settings(arguments)?;
    let bytes_per_second = arguments.value(&THROTTLE)?.map_or(Ok(-1), bytes_per_second)?;
    let users = arguments
        .value(&users::USERS)?
        .map(|path| users::read(Path::new(path)))
        .transpose()?
        .unwrap_or_default();
    let mirror = Mirror::open(arguments, name).await?;
    let topics = schemas_here(&mirror.admin).await.into_iter().collect();
    let survey = mirror
        .send(&MirrorRequest { topics, ..MirrorRequest::with_settings(Action::Survey, name, &settings) })
        .await?;
    settings.cluster_id = survey.cluster_id.to_string();
    replaceable(&mirror, &survey.taken_names).await?;
    writeln!(console.out(), "From {}, the mirror {name} copies:", settings.source())?;
    survey.findings.iter().try_for_each(|finding| writeln!(console.out(), "  {finding}"))?;
    if !users.is_empty() {
        writeln!(console.out(), "  once, {}", users::described(&users))?;
    }
    if !survey.taken_names.is_empty() {
        writeln!(
            console.out(),
            "It replaces these topics, which are empty here: {}",
            listed(&survey.taken_names)
        )?;
    }
    survey.warnings.iter().try_for_each(|warning| writeln!(console.out(), "Note: {warning}"))?;
    confirm(arguments, console, "Start?")?;

    // A record may have come while the question was open.
    let replaced = replaceable(&mirror, &survey.taken_names).await?;
    if !replaced.is_empty() {
        mirror.admin.delete_topics(&replaced).await?.into_values().collect::<Result<(), _>>()?;
    }
    let request =
        MirrorRequest { bytes_per_second, ..MirrorRequest::with_settings(Action::Start, name, &settings) };
    let generation = mirror.send(&request).await?.generation;
    for users in users.chunks(users::PER_REQUEST) {
        let added = mirror
            .send(&MirrorRequest { users: users.to_vec(), ..MirrorRequest::new(Action::AddUsers, name) })
            .await?;
        added.warnings.iter().try_for_each(|warning| writeln!(console.out(), "Note: {warning}"))?;
    }
    let is_pending = |overview: &ottla_mirror::Overview| {
        overview.before_topics_of(generation).filter(|_| !overview.is_paused)
    };
    match mirror.wait(Instant::now() + TOPICS_TIMEOUT, console, is_pending).await? {
        Ok(overview) if overview.is_paused => {
            writeln!(console.out(), "The mirror {name} has its new settings, and is still paused.")?
        }
        Ok(_) => writeln!(console.out(), "The mirror {name} runs. ottla mirror status shows its lag.")?,
        Err(obstacle) => {
            return Err(anyhow!("the mirror {name} has started and keeps trying, but {obstacle}").into());
        }
    }
    Ok(())
}

/// The checksum of each schema's id here, for the broker that compares them with the source's.
async fn schemas_here(admin: &Admin) -> Option<SourceTopic> {
    admin.list_topics().await.ok()?.iter().find(|topic| topic.name == SCHEMAS_TOPIC)?;
    let checksums = Schemas::of_cluster(admin).await.ok()?.checksums();
    let pair =
        |(id, checksum): (i32, u32)| Pair { key: id.to_string().into(), value: checksum.to_string().into() };
    let configs = Some(checksums.into_iter().map(pair).collect());
    Some(SourceTopic { name: SCHEMAS_TOPIC.into(), configs, ..SourceTopic::default() })
}

/// The ids of the topics that have names of the source's. Services create theirs with their first request, such as that of a visit
/// to the console. Fails if one has records or rules, or belongs to a mirror.
async fn replaceable(mirror: &Mirror<'_>, taken: &[KafkaString]) -> anyhow::Result<Vec<TopicSelector>> {
    if taken.is_empty() {
        return Ok(Vec::new());
    }
    let mut topics = describe_all_topics(&mirror.admin).await?;
    topics.retain(|topic| taken.contains(&topic.name));
    let mut used = with_records(&mirror.admin, partitions_of(topics.iter())).await?;
    let rules = rules_of_topics(&mirror.admin, topics.iter().map(|topic| &topic.name)).await?;
    used.extend(rules.into_iter().filter(|(_, rules)| !rules.is_empty()).map(|(name, _)| name));
    let mirrored = mirror.overviews().await?.into_iter().flat_map(|overview| overview.topics);
    used.extend(mirrored.map(|topic| topic.name).filter(|name| taken.contains(name)));
    // The user may not describe these.
    used.extend(taken.iter().filter(|name| topics.iter().all(|topic| topic.name != **name)).cloned());
    ensure!(used.is_empty(), "not started: {}", name_clash(used));
    Ok(topics.iter().map(|topic| TopicSelector::Id(topic.id)).collect())
}

fn settings(arguments: &Arguments) -> Result<Settings, Stop> {
    let file = arguments.value(&FROM_CONFIG)?.map(load_properties).transpose()?.unwrap_or_default();
    let mut client = resolved(&file)?;
    if let Some(servers) = arguments.value(&FROM)? {
        client.insert(Settings::SERVERS.to_owned(), servers.to_owned());
    }
    if !client.contains_key(Settings::SERVERS) {
        return Err(Stop::Usage(
            "--from is missing: specify the bootstrap servers of the source cluster.".to_owned(),
        ));
    }
    let pattern = |option| Ok::<_, Stop>(arguments.value(option)?.map(str::to_owned));
    let settings = Settings {
        client,
        cluster_id: String::new(),
        topics: pattern(&TOPICS)?,
        exclude: pattern(&EXCLUDE)?,
        groups: pattern(&GROUPS)?,
        without: parts(arguments.value(&WITHOUT)?.unwrap_or_default())?,
        backup: None,
    };
    settings.check().map_err(Stop::Usage)?;
    Ok(settings)
}

/// The settings with their variables replaced here, since the nodes must not read their own files for a client.
fn resolved(file: &ClientProperties) -> anyhow::Result<BTreeMap<String, String>> {
    let providers = ConfigProviders::new(file.iter().map(|(key, value)| (key.as_str(), value.as_str())))?;
    let plain = file.iter().filter(|(key, _)| !key.starts_with("config.providers"));
    plain
        .map(|(key, value)| {
            Ok((
                key.clone(),
                providers.resolve(value).map_err(|error| anyhow!("{key}: {error}"))?.into_owned(),
            ))
        })
        .collect()
}

fn parts(text: &str) -> Result<BTreeSet<Part>, Stop> {
    let wrong = |name: &str| Stop::Usage(format!("--without {name}: expected acls, offsets or configs."));
    let names = text.split(',').map(str::trim).filter(|name| !name.is_empty());
    names.map(|name| Part::from_name(name).ok_or_else(|| wrong(name))).collect()
}

#[cfg(test)]
mod tests {
    use ottla_cli_frame::parse_pairs;

    use super::*;

    #[test]
    fn variables_are_replaced_before_the_nodes_get_them() {
        let directory = tempfile::tempdir().unwrap();
        let secrets = directory.path().join("secrets.properties");
        std::fs::write(&secrets, "password=pencil\n").unwrap();
        let file = parse_pairs([
            "config.providers=file",
            "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
            &format!("ssl.key.password=${{file:{}:password}}", secrets.display()),
        ]);
        assert_eq!(resolved(&file).unwrap(), parse_pairs(["ssl.key.password=pencil"]));
    }

    #[test]
    fn unknown_part_is_refused() {
        assert_eq!(parts("acls, configs").ok(), Some([Part::Acls, Part::Configs].into()));
        assert!(parts("acl").is_err());
    }
}
