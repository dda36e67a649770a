//! `profile`: stores the address and the login of a cluster under a name.

use std::fs::{self, DirBuilder, File};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, absolute};

use anyhow::{Context, anyhow};
use ottla_cli_frame::profiles::{CLUSTER_ID, Profiles};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, ClientProperties, Column, Console, JSON, Operand,
    OptionSpec, Run, Stop, Syntax, TIMEOUT, Tool, load_properties, parse_pairs, put_servers, write_columns,
    write_json,
};
use ottla_java::Writer;
use serde_json::{Value, json};

const SERVERS: &str = "bootstrap.servers";

const SET: OptionSpec = OptionSpec::value(
    "set",
    "KEY=VALUE",
    "Set a client setting in the profile. An empty value removes the setting. Can be repeated.",
)
.repeated();
const NONE: OptionSpec = OptionSpec::flag(
    "none",
    "With use: clear the current profile, so that commands connect to the local node.",
);

pub(crate) const TOOL: Tool = Tool {
    name: "profile",
    script: None,
    summary: "Save a cluster's address and credentials as a named profile.",
    description: "Manages connection profiles. A profile stores the client settings and the ID of a cluster. Select a \
        profile in any tool with --profile NAME or the environment variable OTTLA_PROFILE. The tool refuses to run if \
        the profile's address leads to a different cluster. Profiles are stored in ~/.config/ottla/profiles.\
        \n\nCOMMAND is create, update, use, list, show or delete. The use command sets the default profile for commands \
        that do not specify a cluster. The update command changes settings and stores the cluster's current ID.",
    syntax: Syntax::Operands {
        operands: &[
            Operand {
                choices: &["create", "update", "use", "list", "show", "delete"],
                ..Operand::required("COMMAND")
            },
            Operand::optional("NAME"),
        ],
        options: &[BOOTSTRAP_SERVER, COMMAND_CONFIG, SET, NONE, JSON, TIMEOUT],
        examples: &[
            (
                "ottla profile create production -b kafka-1:9092 --command-config admin.properties",
                "Create a profile with a copy of the settings in admin.properties.",
            ),
            ("ottla topics list --profile production", "Run one command against the production cluster."),
            ("ottla profile use production", "Make production the default profile for later commands."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let profiles = Profiles::of(console)
        .context("cannot find the profiles in the home directory, because HOME is not set; set HOME")?;
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match words[..] {
        ["list"] => list(&profiles, arguments.has(&JSON), console),
        ["create", name] if profiles.file(name)?.exists() => {
            Err(anyhow!("the profile {name} already exists; use ottla profile update to modify it").into())
        }
        ["create", name] => store(&profiles, name, ClientProperties::new(), arguments, console).await,
        ["update", name] => {
            store(&profiles, name, load_properties(&profiles.existing(name)?)?, arguments, console).await
        }
        ["use"] if arguments.has(&NONE) => {
            profiles.set_current(None)?;
            Ok(writeln!(
                console.out(),
                "Commands that specify no cluster now connect to the node on this machine."
            )?)
        }
        ["use", name] => {
            profiles.existing(name)?;
            profiles.set_current(Some(name))?;
            if let Some(other) = profiles.default_name(console)?.filter(|other| other != name) {
                writeln!(console.err()?, "Warning: in this shell, OTTLA_PROFILE={other} takes precedence.")?;
            }
            Ok(writeln!(console.out(), "Commands that specify no cluster now use the profile {name}.")?)
        }
        ["show"] => {
            let name =
                profiles.default_name(console)?.context("no profile is in use; specify a profile name")?;
            show(&profiles, &name, arguments.has(&JSON), console)
        }
        ["show", name] => show(&profiles, name, arguments.has(&JSON), console),
        ["delete", name] => {
            let file = profiles.existing(name)?;
            if profiles.current()?.as_deref() == Some(name) {
                profiles.set_current(None)?;
            }
            fs::remove_file(&file).with_context(|| format!("cannot remove {file}"))?;
            Ok(writeln!(console.out(), "The profile {name} is deleted.")?)
        }
        _ => Err(Stop::Usage(
            "list does not accept a name, and the other commands require a profile name.".to_owned(),
        )),
    }
}

async fn store(
    profiles: &Profiles,
    name: &str,
    mut properties: ClientProperties,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    properties
        .extend(arguments.value(&COMMAND_CONFIG)?.map(load_properties).transpose()?.unwrap_or_default());
    for (key, value) in parse_pairs(arguments.values(&SET)) {
        if value.is_empty() {
            properties.remove(&key)
        } else {
            properties.insert(key, value)
        };
    }
    put_servers(&mut properties, arguments.value(&BOOTSTRAP_SERVER)?);
    make_paths_absolute(&mut properties);

    let id = arguments.cluster_id(&properties).await?;
    if let Some(old) = properties.insert(CLUSTER_ID.to_owned(), id.clone()).filter(|old| *old != id) {
        writeln!(console.err()?, "Warning: the profile was for the cluster {old}.")?;
    }

    let file = profiles.file(name)?;
    write_private(profiles.directory(), &file, &properties)
        .with_context(|| format!("cannot write {}", file.display()))?;
    Ok(writeln!(
        console.out(),
        "The profile {name} is for the cluster {id}. Use it with --profile {name}, or: ottla profile use {name}"
    )?)
}

/// A profile is used from any directory.
fn make_paths_absolute(properties: &mut ClientProperties) {
    let is_path = |key: &str, value: &str| {
        key.ends_with(".location") && !value.trim().is_empty() && !value.contains("${")
    };
    for (_, value) in properties.iter_mut().filter(|(key, value)| is_path(key, value)) {
        if let Ok(path) = absolute(value.trim()) {
            *value = path.display().to_string();
        }
    }
}

/// Only its user can read the file, and a failure leaves the old one.
fn write_private(directory: &Path, file: &Path, properties: &ClientProperties) -> std::io::Result<()> {
    let mut writer = Writer::new();
    properties.iter().for_each(|(key, value)| writer.entry(key, value));

    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let temporary = file.with_extension("new");
    let mut new = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    new.write_all(writer.into_text().as_bytes())?;
    new.sync_all()?;
    fs::rename(temporary, file)
}

fn list(profiles: &Profiles, as_json: bool, console: &mut Console<'_>) -> Result<(), Stop> {
    let current = profiles.default_name(console)?;
    let mut listed = Vec::new();
    for name in profiles.names() {
        let properties = load_properties(&profiles.existing(&name)?)?;
        listed.push(json!({
            "name": name, "current": current.as_ref() == Some(&name), "servers": properties.get(SERVERS),
            "clusterId": properties.get(CLUSTER_ID),
        }));
    }
    if as_json {
        return Ok(write_json(console, &listed.into())?);
    }

    let row = |profile: &Value| {
        let [name, servers, id] =
            ["name", "servers", "clusterId"].map(|key| profile[key].as_str().unwrap_or("-").to_owned());
        [if profile["current"] == true { "*" } else { "" }.to_owned(), name, servers, id]
    };
    let columns = ["CURRENT", "NAME", "SERVERS", "CLUSTER-ID"].map(Column::Left);
    Ok(write_columns(console.out(), columns, &listed.iter().map(row).collect::<Vec<_>>())?)
}

fn show(profiles: &Profiles, name: &str, as_json: bool, console: &mut Console<'_>) -> Result<(), Stop> {
    let properties = without_secrets(load_properties(&profiles.existing(name)?)?);
    if as_json {
        return Ok(write_json(console, &json!(properties))?);
    }
    Ok(properties.iter().try_for_each(|(key, value)| writeln!(console.out(), "{key}={value}"))?)
}

fn without_secrets(mut properties: ClientProperties) -> ClientProperties {
    for (_, value) in
        properties.iter_mut().filter(|(key, value)| ottla_console::is_secret(key, &json!(value)))
    {
        "(hidden)".clone_into(value);
    }
    properties
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn file_is_private_and_reads_back() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("profiles");
        let file = directory.join("a.properties");
        let properties = parse_pairs([r#"sasl.jaas.config=a required password="ö\ #=";"#]);

        write_private(&directory, &file, &properties).unwrap();

        assert_eq!(load_properties(file.to_str().unwrap()).unwrap(), properties);
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn stores_are_found_from_any_directory() {
        let mut properties =
            parse_pairs(["ssl.truststore.location=ca.pem", "ssl.keystore.location=${env:KEY}"]);
        make_paths_absolute(&mut properties);

        assert!(Path::new(&properties["ssl.truststore.location"]).is_absolute());
        assert_eq!(properties["ssl.keystore.location"], "${env:KEY}");
    }

    #[test]
    fn logins_are_not_shown() {
        let shown = without_secrets(parse_pairs([
            "sasl.jaas.config=a",
            "ssl.key.password=b",
            "sasl.mechanism=PLAIN",
        ]));
        assert_eq!(Vec::from_iter(shown.values()), ["(hidden)", "PLAIN", "(hidden)"]);
    }
}
