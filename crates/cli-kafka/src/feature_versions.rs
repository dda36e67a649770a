//! `version-mapping` and `feature-dependencies` of the tools `features` and `storage`.

use ottla_cli_frame::{Console, Stop};
use ottla_controller::features::{Feature, METADATA_VERSION, MetadataVersion};

/// Parses a release's name into its metadata version. The error has the text of Kafka's tool.
pub fn metadata_version(name: &str, allows_unstable: bool) -> Result<MetadataVersion, String> {
    let is_allowed = |version: &MetadataVersion| allows_unstable || version.is_production();
    MetadataVersion::from_name(name).filter(is_allowed).ok_or_else(|| {
        let names: Vec<&str> = MetadataVersion::all().filter(is_allowed).map(MetadataVersion::name).collect();
        format!("Unknown metadata.version '{name}'. Supported metadata.version are: {}", names.join(", "))
    })
}

/// Prints the feature levels of a release.
pub fn version_mapping(release: Option<&str>, console: &mut Console<'_>) -> Result<(), Stop> {
    let release = release.unwrap_or_else(|| MetadataVersion::DEFAULT.name());
    let version = metadata_version(release, true).map_err(Stop::Message)?;
    let out = console.out();
    writeln!(out, "{METADATA_VERSION}={} ({release})", version.level())?;
    for feature in Feature::ALL {
        writeln!(out, "{}={}", feature.name, feature.default_level(version))?;
    }
    Ok(())
}

/// Prints the dependencies of feature levels, each given as `feature=level`.
pub fn dependencies(features: &[&str], console: &mut Console<'_>) -> Result<(), Stop> {
    for feature in features {
        let Some((name, level)) = feature.split_once('=') else {
            return Err(Stop::Message(format!(
                "Invalid feature format: {feature}. Expected format: 'feature=version' (e.g. 'group.version=1')"
            )));
        };
        let (name, text) = (name.trim(), level.trim());
        let Ok(level) = text.parse() else {
            return Err(Stop::Message(format!("Invalid version format: {text} for feature {name}")));
        };
        write_dependencies(name, level, console)?;
    }
    Ok(())
}

/// Prints the dependencies of a feature's level.
pub(crate) fn write_dependencies(name: &str, level: i16, console: &mut Console<'_>) -> Result<(), Stop> {
    let out = console.out();
    if name == METADATA_VERSION {
        let Some(version) = MetadataVersion::from_level(level) else {
            return Err(Stop::Message(format!("Unknown metadata.version {level}")));
        };
        return Ok(writeln!(out, "{name}={level} ({}) has no dependencies.", version.name())?);
    }
    let Some(feature) = Feature::from_name(name) else {
        return Err(Stop::Message(format!("Unknown feature: {name}")));
    };
    let Some(found) = feature.levels.iter().find(|known| known.level == level) else {
        return Err(Stop::Message(format!("Feature level {level} is not supported for feature {name}")));
    };
    if found.dependencies.is_empty() {
        return Ok(writeln!(out, "{name}={level} has no dependencies.")?);
    }
    writeln!(out, "{name}={level} requires:")?;
    for (other, least) in found.dependencies {
        match MetadataVersion::from_level(*least).filter(|_| *other == METADATA_VERSION) {
            Some(version) => writeln!(out, "    {other}={least} ({})", version.name())?,
            None => writeln!(out, "    {other}={least}")?,
        }
    }
    Ok(())
}
