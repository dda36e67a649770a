//! `features`: describes and changes the features of a cluster, as Kafka's `FeatureCommand` does.

use std::collections::BTreeMap;

use ottla_cli_frame::{
    Arguments, Command, Console, Exclusive, OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool,
    admin_client_of_either, message_of,
};
use ottla_client::Admin;
use ottla_client::admin::{Features, UpdateFeature, UpgradeType};
use ottla_controller::features::{Feature, METADATA_VERSION, MetadataVersion};
use ottla_wire::KafkaString;

use crate::feature_versions::{metadata_version, version_mapping, write_dependencies};

pub static TOOL: Tool = Tool {
    name: "features",
    script: Some("kafka-features"),
    summary: "Describe and change a cluster's feature levels.",
    description: "Describes, upgrades and downgrades the feature levels of a cluster.",
    syntax: Syntax::Commands {
        program: "kafka-features",
        shows_usage: false,
        options: &[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER, COMMAND_CONFIG, TIMEOUT],
        exclusive: &[Exclusive {
            names: &[BOOTSTRAP_SERVER.name, BOOTSTRAP_CONTROLLER.name],
            is_required: false,
        }],
        commands: COMMANDS,
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("BOOTSTRAP_SERVER");
const BOOTSTRAP_CONTROLLER: OptionSpec = OptionSpec::value(
    "bootstrap-controller",
    "BOOTSTRAP_CONTROLLER",
    "The controllers to connect to, instead of brokers.",
);
const COMMAND_CONFIG: OptionSpec =
    OptionSpec::value("command-config", "COMMAND_CONFIG", "A properties file with admin client settings.");
const NODE_ID: OptionSpec =
    OptionSpec::value("node-id", "NODE_ID", "The ID of the node to query. Defaults to any node.").integer();
const METADATA: OptionSpec = OptionSpec::value(
    "metadata",
    "METADATA",
    "DEPRECATED: The level of metadata.version. Use --feature or --release-version instead.",
);
const RELEASE_VERSION: OptionSpec = OptionSpec::value(
    "release-version",
    "RELEASE_VERSION",
    "The release version that determines all feature levels.",
);
const FEATURE: OptionSpec =
    OptionSpec::value("feature", "FEATURE", "A feature and its level, such as metadata.version=5.")
        .repeated();
const DISABLED_FEATURE: OptionSpec =
    OptionSpec::value("feature", "FEATURE", "The feature to disable.").repeated();
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Validate the change without applying it.");
const UNSAFE: OptionSpec = OptionSpec::flag("unsafe", "Apply the change even if metadata would be lost.");

const COMMANDS: &[Command] = &[
    Command {
        name: "describe",
        summary: "Show the supported and finalized level of each feature.",
        options: &[NODE_ID],
        exclusive: &[],
    },
    Command {
        name: "upgrade",
        summary: "Upgrade feature levels.",
        options: &[METADATA, RELEASE_VERSION, FEATURE, DRY_RUN],
        exclusive: &[],
    },
    Command {
        name: "downgrade",
        summary: "Downgrade feature levels.",
        options: &[METADATA, RELEASE_VERSION, FEATURE, UNSAFE, DRY_RUN],
        exclusive: &[],
    },
    Command {
        name: "disable",
        summary: "Disable features.",
        options: &[DISABLED_FEATURE, UNSAFE, DRY_RUN],
        exclusive: &[],
    },
    Command {
        name: "version-mapping",
        summary: "Show the feature levels of a release.",
        options: &[RELEASE_VERSION],
        exclusive: &[],
    },
    Command {
        name: "feature-dependencies",
        summary: "Show which other features a feature level depends on.",
        options: &[FEATURE.required()],
        exclusive: &[],
    },
];

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let command = arguments.command().unwrap_or_default();
    match command {
        "version-mapping" => return version_mapping(arguments.value(&RELEASE_VERSION)?, console),
        "feature-dependencies" => return tell_dependencies(&arguments.values(&FEATURE), console),
        _ => {}
    }
    let admin = admin_client_of_either(
        arguments.value(&COMMAND_CONFIG)?,
        arguments.value(&BOOTSTRAP_SERVER)?,
        arguments.value(&BOOTSTRAP_CONTROLLER)?,
    );
    let admin = admin.map_err(|stop| match stop {
        Stop::Message(message) => Stop::Misused(message),
        other => other,
    })?;
    arguments.find_node(admin.client().config()).await?;
    if command == "describe" {
        return describe(&admin, arguments.integer(&NODE_ID)?, console).await;
    }
    let upgrade_type = match (command, arguments.has(&UNSAFE)) {
        ("upgrade", _) => UpgradeType::Upgrade,
        (_, false) => UpgradeType::SafeDowngrade,
        (_, true) => UpgradeType::UnsafeDowngrade,
    };
    let levels = match command {
        "disable" => levels(arguments.values(&FEATURE).into_iter().map(|name| Ok((name.to_owned(), 0))))?,
        _ => wanted_levels(arguments, upgrade_type, console)?,
    };
    levels.values().try_for_each(|&level| check_level(level, upgrade_type))?;
    update(command, &admin, levels, upgrade_type, arguments.has(&DRY_RUN), console).await
}

/// Prints the dependencies of feature levels, each given as `feature=level`.
fn tell_dependencies(features: &[&str], console: &mut Console<'_>) -> Result<(), Stop> {
    for text in features {
        let (name, level) = parse_level(text)?;
        if let Some(feature) = Feature::from_name(&name) {
            feature.level(level).map_err(Stop::Message)?;
        }
        write_dependencies(&name, level, console)?;
    }
    Ok(())
}

async fn describe(admin: &Admin, node: Option<i32>, console: &mut Console<'_>) -> Result<(), Stop> {
    if let Some(id) = node.filter(|id| *id < 0) {
        return Err(Stop::Message(format!("Invalid node id {id}: must be non-negative.")));
    }
    let features = admin.describe_features(node).await?;
    Ok(write!(console.out(), "{}", text_of(&features))?)
}

fn text_of(features: &Features) -> String {
    let epoch =
        features.finalized.as_ref().map_or_else(|| "-".to_owned(), |finalized| finalized.epoch.to_string());
    let line = |(name, (min, max)): (&KafkaString, &(i16, i16))| {
        let finalized = features.finalized.as_ref().and_then(|finalized| finalized.levels.get(name));
        format!(
            "Feature: {name:40}  SupportedMinVersion: {:15}  SupportedMaxVersion: {:15}  FinalizedVersionLevel: {:15}  \
             Epoch: {epoch}\n",
            level_text(name, *min),
            level_text(name, *max),
            level_text(name, finalized.map_or(0, |(_, max)| *max)),
        )
    };
    features.supported.iter().map(line).collect()
}

fn level_text(feature: &str, level: i16) -> String {
    match (feature, MetadataVersion::from_level(level)) {
        (METADATA_VERSION, Some(version)) => version.name().to_owned(),
        (METADATA_VERSION, None) => format!("UNKNOWN {level}"),
        _ => level.to_string(),
    }
}

/// Refuses impossible levels without a request.
fn check_level(level: i16, upgrade_type: UpgradeType) -> Result<(), Stop> {
    match level {
        ..0 => Err(Stop::Message("Cannot specify a negative version level.".to_owned())),
        0 if upgrade_type == UpgradeType::Upgrade => Err(Stop::Message(format!(
            "The upgradeType flag should be set to SAFE_DOWNGRADE or UNSAFE_DOWNGRADE when the provided \
             maxVersionLevel:{level} is < 1."
        ))),
        _ => Ok(()),
    }
}

type Levels = BTreeMap<String, i16>;

/// The requested levels.
fn wanted_levels(
    arguments: &Arguments,
    upgrade_type: UpgradeType,
    console: &mut Console<'_>,
) -> Result<Levels, Stop> {
    let (metadata, features) = (arguments.value(&METADATA)?, arguments.values(&FEATURE));
    if let Some(release) = arguments.value(&RELEASE_VERSION)? {
        if metadata.is_some() || !features.is_empty() {
            return Err(Stop::Message(
                "Can not specify `release-version` with other feature flags.".to_owned(),
            ));
        }
        return Ok(levels_of_release(metadata_version(release, true).map_err(Stop::Message)?, upgrade_type));
    }
    let mut wanted = Vec::new();
    if let Some(name) = metadata {
        writeln!(console.out(), " `metadata` flag is deprecated and may be removed in a future release.")?;
        let version = metadata_version(name, true).map_err(Stop::Message)?;
        wanted.push(Ok((METADATA_VERSION.to_owned(), version.level())));
    }
    levels(wanted.into_iter().chain(features.into_iter().map(parse_level)))
}

fn levels_of_release(version: MetadataVersion, upgrade_type: UpgradeType) -> Levels {
    let features =
        Feature::ALL.iter().map(|feature| (feature.name.to_owned(), feature.default_level(version)));
    // Level 0 is not an upgrade.
    let is_change = |(_, level): &(String, i16)| upgrade_type != UpgradeType::Upgrade || *level > 0;
    let metadata = (METADATA_VERSION.to_owned(), version.level());
    features.filter(is_change).chain([metadata]).collect()
}

fn parse_level(text: &str) -> Result<(String, i16), Stop> {
    let cannot = |why: String| Stop::Message(format!("Can't parse feature=level string {text}: {why}"));
    let (name, level) = text.split_once('=').ok_or_else(|| cannot("equals sign not found.".to_owned()))?;
    let level = level.trim();
    let level = level.parse().map_err(|_| cannot(format!("unable to parse {level} as a short.")))?;
    Ok((name.trim().to_owned(), level))
}

fn levels(wanted: impl IntoIterator<Item = Result<(String, i16), Stop>>) -> Result<Levels, Stop> {
    let mut levels = Levels::new();
    for feature in wanted {
        let (name, level) = feature?;
        if levels.insert(name.clone(), level).is_some() {
            return Err(Stop::Message(format!("Feature {name} was specified more than once.")));
        }
    }
    Ok(levels)
}

async fn update(
    command: &str,
    admin: &Admin,
    levels: Levels,
    upgrade_type: UpgradeType,
    is_dry_run: bool,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    if levels.is_empty() {
        return Err(Stop::Message(format!("You must specify at least one feature to {command}")));
    }
    let updates = levels
        .iter()
        .map(|(name, level)| {
            (KafkaString::from(name.as_str()), UpdateFeature { level: *level, upgrade_type })
        })
        .collect();
    let results = match admin.update_features(&updates, is_dry_run).await {
        Ok(results) => results,
        // An error of the whole request applies to each feature.
        Err(error) => updates.keys().map(|name| (name.clone(), Err(error.clone()))).collect(),
    };
    let (mut failures, count) = (0, updates.len());
    for (name, result) in results {
        let level = levels.get(&*name).copied().unwrap_or_default();
        let line = match result {
            Ok(()) => {
                let verb = if is_dry_run { "can be" } else { "was" };
                match command {
                    "disable" => format!("{name} {verb} disabled."),
                    _ => format!("{name} {verb} {command}d to {level}."),
                }
            }
            Err(error) => {
                failures += 1;
                let verb = if is_dry_run { "Can" } else { "Could" };
                let message = message_of(&error);
                match command {
                    "disable" => format!("{verb} not disable {name}. {message}"),
                    _ => format!("{verb} not {command} {name} to {level}. {message}"),
                }
            }
        };
        writeln!(console.out(), "{line}")?;
    }
    match failures {
        0 => Ok(()),
        _ => Err(Stop::Message(format!("{failures} out of {count} operation(s) failed."))),
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::FinalizedFeatures;

    use super::*;

    #[test]
    fn description() {
        let levels = |metadata, group| {
            BTreeMap::from([("metadata.version".into(), metadata), ("group.version".into(), group)])
        };
        let features = Features {
            supported: levels((7, 30), (0, 1)),
            finalized: Some(FinalizedFeatures { epoch: 12, levels: levels((29, 29), (1, 1)) }),
        };
        assert_eq!(
            text_of(&features),
            "Feature: group.version                             SupportedMinVersion: 0                \
             SupportedMaxVersion: 1                FinalizedVersionLevel: 1                Epoch: 12\n\
             Feature: metadata.version                          SupportedMinVersion: 3.3-IV3          \
             SupportedMaxVersion: 4.3-IV0          FinalizedVersionLevel: 4.2-IV1          Epoch: 12\n"
        );
    }

    #[test]
    fn levels_of_releases() {
        let of = |kind| levels_of_release(MetadataVersion::from_name("3.9").unwrap(), kind);
        assert_eq!(
            of(UpgradeType::Upgrade),
            BTreeMap::from([("kraft.version".to_owned(), 1), ("metadata.version".to_owned(), 21)])
        );
        assert_eq!(of(UpgradeType::SafeDowngrade).len(), 1 + Feature::ALL.len());
    }
}
