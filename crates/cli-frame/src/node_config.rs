//! Reads a node's configuration file, for all tools that need one.

use std::fs;

use anyhow::{Context, anyhow};
use ottla_client::ConfigProviders;
use ottla_config::Written;

use crate::{JavaOptions, Stop};

/// The file's configuration with the overrides of the command line, and with variables resolved.
pub fn read_configuration<'a>(
    file: &str,
    overrides: impl IntoIterator<Item = &'a str>,
) -> Result<Written, Stop> {
    Ok(completed(read_unresolved(file)?.with_overrides(overrides))?)
}

/// A configuration with variables resolved, and with the login modules that `KAFKA_OPTS` names.
pub fn completed(written: Written) -> anyhow::Result<Written> {
    let mut written = resolved(written)?;
    JavaOptions::of_process().complete_server(&mut written)?;
    Ok(written)
}

/// The file's configuration without the login modules that `KAFKA_OPTS` names.
pub fn read_file<'a>(file: &str, overrides: impl IntoIterator<Item = &'a str>) -> anyhow::Result<Written> {
    resolved(read_unresolved(file)?.with_overrides(overrides))
}

/// The file's configuration as it is written, with its variables.
pub fn read_unresolved(file: &str) -> anyhow::Result<Written> {
    let bytes = fs::read(file).with_context(|| format!("cannot read the configuration file {file}"))?;
    Written::from_file(file, &bytes).context("the configuration file cannot be read")
}

fn resolved(written: Written) -> anyhow::Result<Written> {
    with_variables_resolved(written).map_err(|error| anyhow!("the configuration is not valid:\n  {error}"))
}

fn with_variables_resolved(mut written: Written) -> Result<Written, String> {
    let entries = written.iter().map(|(key, value)| (key, value.text.as_str()));
    let providers = ConfigProviders::new(entries).map_err(|error| error.to_string())?;
    let providers = providers.with_secrets(super::kubernetes::read_secret);
    let mut resolved = Vec::new();
    for (key, value) in written.iter().filter(|(_, value)| value.text.contains("${")) {
        let text = providers.resolve(&value.text);
        let text = text.map_err(|unknown| format!("{}: {key}: {unknown}", value.origin))?;
        resolved.push((
            key.to_owned(),
            text.into_owned(),
            value.origin.clone(),
            providers.file_of(&value.text),
        ));
    }
    for (key, text, origin, file) in resolved {
        written.set(key.as_str(), text, origin);
        if let Some(file) = file {
            written.set_file(key, file);
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROVIDERS: &str = "config.providers=env\n\
                             config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n";

    #[test]
    fn variables_are_resolved_in_the_file_and_in_overrides() {
        let file = format!("{PROVIDERS}log.dirs=/data/${{env:CARGO_PKG_NAME}}\n");
        let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
        let written = written.with_overrides(["node.id=${env:CARGO_PKG_VERSION_MAJOR}"]);
        let written = with_variables_resolved(written).unwrap();
        assert_eq!(written.text("log.dirs"), Some(concat!("/data/", env!("CARGO_PKG_NAME"))));
        assert_eq!(written.text("node.id"), Some(env!("CARGO_PKG_VERSION_MAJOR")));
    }

    #[test]
    fn variables_without_a_value_are_named_with_their_line() {
        let file = format!("{PROVIDERS}log.dirs=${{env:NO_SUCH_NAME}}\n");
        let written = Written::from_file("server.properties", file.as_bytes()).unwrap();
        assert_eq!(
            with_variables_resolved(written).unwrap_err(),
            "server.properties:3: log.dirs: ${env:NO_SUCH_NAME} cannot be resolved: the environment variable NO_SUCH_NAME is not set"
        );
    }
}
