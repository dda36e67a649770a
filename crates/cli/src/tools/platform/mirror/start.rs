//! `mirror start`: says what a mirror will copy, and starts it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Arguments, ClientProperties, Console, OptionSpec, Stop, load_properties};
use ottla_client::ConfigProviders;
use ottla_client::admin::TopicSelector;
use ottla_mirror::messages::{Action, MirrorRequest};
use ottla_mirror::topics::name_clash;
use ottla_mirror::{Part, Settings};
use ottla_wire::KafkaString;
use tokio::time::Instant;

use super::cluster::Mirror;
use super::records::has_no_schemas;
use super::{TOPICS, bytes_per_second, confirm, users};

pub(super) const FROM: OptionSpec = OptionSpec::value(
    "from",
    "SERVERS",
    "With start: the bootstrap servers of the source, as this cluster's brokers reach them.",
);
pub(super) const FROM_CONFIG: OptionSpec = OptionSpec::value(
    "from-config",
    "FILE",
    "With start: a properties file with the login and the TLS settings for the source. Each broker needs the files that it names.",
);
pub(super) const EXCLUDE: OptionSpec =
    OptionSpec::value("exclude", "REGEX", "With start: leave out the topics whose whole name matches.");
pub(super) const GROUPS: OptionSpec = OptionSpec::value(
    "groups",
    "REGEX",
    "With start: only the offsets of the groups whose whole name matches.",
);
pub(super) const WITHOUT: OptionSpec = OptionSpec::value(
    "without",
    "PARTS",
    "With start: leave out acls, offsets or configs, separated by commas.",
);
pub(super) const THROTTLE: OptionSpec = OptionSpec::value(
    "throttle",
    "BYTES",
    "With start: how much each broker copies in a second at most, such as 50MiB.",
);

const SCHEMAS_TOPIC: &str = "_schemas";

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
    let survey = mirror.send(&MirrorRequest::with_settings(Action::Survey, name, &settings)).await?;
    settings.cluster_id = survey.cluster_id.to_string();
    // A registry creates its topic with its first request, such as that of a visit to the console.
    let schemas = KafkaString::from_static(SCHEMAS_TOPIC);
    let replaces_schemas = survey.taken_names.contains(&schemas)
        && has_no_schemas(&mirror.admin, &schemas).await.unwrap_or(false);
    let taken: Vec<_> =
        survey.taken_names.iter().filter(|name| !(replaces_schemas && **name == schemas)).collect();
    if !taken.is_empty() {
        return Err(anyhow!("not started: {}", name_clash(taken)).into());
    }
    writeln!(console.out(), "From {}, the mirror {name} copies:", settings.source())?;
    survey.findings.iter().try_for_each(|finding| writeln!(console.out(), "  {finding}"))?;
    if replaces_schemas {
        writeln!(console.out(), "  {schemas}, in place of the one here, which has no schemas")?;
    }
    if !users.is_empty() {
        writeln!(console.out(), "  once, {}", users::described(&users))?;
    }
    survey.warnings.iter().try_for_each(|warning| writeln!(console.out(), "Note: {warning}"))?;
    confirm(arguments, console, "Start?")?;

    if replaces_schemas {
        // A schema may have come while the question was open.
        if !has_no_schemas(&mirror.admin, &schemas).await? {
            return Err(anyhow!("not started: {}", name_clash([&schemas])).into());
        }
        mirror
            .admin
            .delete_topics(&[TopicSelector::Name(schemas)])
            .await?
            .into_values()
            .collect::<Result<(), _>>()?;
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

fn settings(arguments: &Arguments) -> Result<Settings, Stop> {
    let file = arguments.value(&FROM_CONFIG)?.map(load_properties).transpose()?.unwrap_or_default();
    let mut client = resolved(&file)?;
    if let Some(servers) = arguments.value(&FROM)? {
        client.insert(Settings::SERVERS.to_owned(), servers.to_owned());
    }
    if !client.contains_key(Settings::SERVERS) {
        return Err(Stop::Usage("--from is missing: which cluster is the source?".to_owned()));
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
    let wrong =
        |name: &str| Stop::Usage(format!("--without {name}: acls, offsets or configs would be right."));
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
