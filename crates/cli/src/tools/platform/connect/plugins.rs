//! Installs, lists and removes connectors.

use std::path::{Path, absolute};
use std::process::Command;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Arguments, Console, Stop, most_similar, write_table};
use ottla_connect::java::catalog::{self, CONNECTORS, Connector, Coordinates, Packaging};
use ottla_connect::java::command::Program;
use ottla_connect::java::home::Home;
use ottla_connect::java::install::{self, Source, Staged};
use ottla_connect::java::plugin_list::{Plugin, plugins};
use ottla_connect::java::setup::JavaCommand;
use ottla_connect::{SHORT_NAMES, short_name};

use super::worker::prepare_java;
use super::{PLUGINS, source};

/// Where connectors run: in this program, or in Apache Kafka's worker.
const BUILT_IN: &str = "ottla";
const JAVA: &str = "Java";

/// What installs Apache's worker alone, which has connectors for files.
const WORKER: &str = "worker";

/// Installs connectors of the built-in table, and any plugin by its Maven coordinates or from a folder.
pub(super) fn install(
    arguments: &Arguments,
    console: &mut Console<'_>,
    home: &Home,
    names: &[&str],
) -> Result<(), Stop> {
    let source = source(arguments)?;
    // Before anything is fetched.
    names.iter().try_for_each(|name| check_name(name))?;
    for name in names {
        if catalog::by_name(name).is_some_and(is_built_in) {
            writeln!(console.out(), "{name} is built in. Only Apache's worker requires it to be installed:")?;
        }
        writeln!(console.out(), "Installing {name}…")?;
        console.flush()?;
        if *name == WORKER {
            prepare_java(arguments, console, home)?;
            writeln!(console.out(), "Installed {}", home.worker().display())?;
            continue;
        }
        let staged = match catalog::by_name(name) {
            // The archives of these connectors contain their manifests.
            Some(connector) if connector.artifact.packaging == Packaging::Archive => {
                install::stage_connector(home, connector, source).map_err(anyhow::Error::from)?
            }
            Some(connector) => {
                let java = prepare_java(arguments, console, home)?;
                let staged =
                    install::stage_connector(home, connector, source).map_err(anyhow::Error::from)?;
                add_manifests(&java, staged.folder())?;
                staged
            }
            None => {
                let java = prepare_java(arguments, console, home)?;
                let staged = stage_other(home, name, source)?;
                add_manifests(&java, staged.folder())?;
                show_plugins(&java, console, name, staged.folder())?;
                staged
            }
        };
        let folder = staged.install().map_err(anyhow::Error::from)?;
        writeln!(console.out(), "Installed {}", folder.display())?;
    }
    // Nodes start the worker, but do not download it.
    prepare_java(arguments, console, home)?;
    writeln!(console.out(), "Create a connector with: ottla connector create")?;
    Ok(())
}

/// Refuses a name that stands for nothing that could be installed.
fn check_name(name: &str) -> anyhow::Result<()> {
    let is_known = name == WORKER || catalog::by_name(name).is_some() || Coordinates::parse(name).is_some();
    if is_known || Path::new(name).exists() {
        return Ok(());
    }
    if PLUGINS.connector(name).is_some() {
        return Err(anyhow!(
            "{name} is built in, and runs without being installed: ottla connector create NAME {name}"
        ));
    }
    Err(unknown(name))
}

/// The name that a misspelt or quoted connector may stand for; none if it is a name or a class that exists.
pub(crate) fn similar_connector(given: &str) -> Option<&'static str> {
    let is_known = PLUGINS.connector(given).is_some()
        || catalog::by_class(given).is_some()
        || short_name(given).is_some();
    if is_known {
        return None;
    }
    let names = CONNECTORS.iter().map(|connector| connector.name).chain(catalog::FILE_CONNECTORS);
    let names = names.chain(SHORT_NAMES.iter().map(|short| short.name));
    let classes = PLUGINS.connectors.iter().map(|connector| connector.class.class);
    let aliases = classes.clone().filter_map(|class| class.rsplit('.').next()?.strip_suffix("Connector"));
    most_similar(given.trim_matches(['"', '\'']), names.chain(aliases).chain(classes))
}

/// Downloads a plugin that is not in the built-in table.
fn stage_other(home: &Home, name: &str, source: Source<'_>) -> anyhow::Result<Staged> {
    if let Some(coordinates) = Coordinates::parse(name) {
        return Ok(install::stage_artifact(home, coordinates, source)?);
    }
    let folder = Path::new(name);
    if folder.is_dir() {
        return Ok(install::stage_folder(home, folder)?);
    }
    if folder.is_file() {
        return Err(anyhow!("{name} is a file; unpack it and specify the directory that contains its jars"));
    }
    Err(unknown(name))
}

/// Adds the manifests in which a worker looks up its plugins. Our workers find no plugin without them.
fn add_manifests(java: &JavaCommand, folder: &Path) -> anyhow::Result<()> {
    plugin_path(java, "sync-manifests", folder).map(drop)
}

/// Lists the classes of a plugin that is not in the built-in table. There must be at least one connector, converter,
/// transform or other plugin.
fn show_plugins(
    java: &JavaCommand,
    console: &mut Console<'_>,
    name: &str,
    folder: &Path,
) -> Result<(), Stop> {
    let mut found = plugins(&plugin_path(java, "list", folder)?);
    // Many jars depend on Kafka's own, whose converters and transforms each worker already has.
    found.retain(|plugin| plugin.is_connector() || !plugin.class.starts_with("org.apache.kafka."));
    let (usable, broken): (Vec<&Plugin>, Vec<&Plugin>) = found.iter().partition(|plugin| plugin.is_loadable);
    if usable.is_empty() {
        let cause = match broken.first() {
            Some(broken) => format!("{} does not load; a jar that it needs may be missing", broken.class),
            None => "its jars contain no connector, converter, transform or other plugin".to_owned(),
        };
        return Err(anyhow!("{name} was not installed: {cause}").into());
    }
    // Converters and transforms that come with a connector matter to few of its users.
    let has_connector = usable.iter().any(|plugin| plugin.is_connector());
    for plugin in usable.iter().filter(|plugin| plugin.is_connector() || !has_connector) {
        writeln!(console.out(), "  {} ({})", plugin.class, plugin.kind)?;
    }
    Ok(())
}

/// Runs Apache Kafka's `connect-plugin-path` on a folder and returns its output.
fn plugin_path(java: &JavaCommand, action: &str, folder: &Path) -> anyhow::Result<String> {
    let words = [action.to_owned(), "--plugin-location".to_owned(), folder.display().to_string()];
    let (program, line) = java.launch(Program::PluginPath, &words);
    let output = Command::new(program).args(line).output().context("cannot start Java")?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return Err(anyhow!("the plugins in {} cannot be read: {}{errors}", folder.display(), said.trim()));
    }
    Ok(said)
}

fn unknown(name: &str) -> anyhow::Error {
    let similar = most_similar(name, CONNECTORS.iter().map(|connector| connector.name));
    let hint = similar.map_or_else(|| ";".to_owned(), |similar| format!(", did you mean {similar}?"));
    anyhow!(
        "there is no connector {name:?}{hint} ottla connect list shows the known connectors; to install another, specify \
         GROUP:ARTIFACT:VERSION or a directory"
    )
}

/// Whether the class that a connector's name stands for runs without Java.
fn is_built_in(connector: &Connector) -> bool {
    PLUGINS.connector(connector.classes[0]).is_some()
}

/// What the built-in connectors do that are neither in the catalogue nor for files, by the ends of their classes.
const ABOUT: &[(&str, &str)] = &[
    (".JdbcSourceConnector", "new rows of PostgreSQL, MySQL or MariaDB to topics"),
    (
        ".SalesforceCdcSourceConnector",
        "change events of Salesforce to a topic; not tested against the real service",
    ),
    (
        ".SalesforcePlatformEventSourceConnector",
        "platform events of Salesforce to a topic; not tested against the real service",
    ),
];

/// Built-in connectors that are neither in the catalogue nor for files, each with its name, version and what it does.
fn further_built_in() -> Vec<[&'static str; 3]> {
    let mut found: Vec<[&str; 3]> = Vec::new();
    for connector in PLUGINS.connectors {
        let class = connector.class.class;
        let simple = class.rsplit('.').next().unwrap_or(class);
        let short = simple.strip_suffix("Connector").unwrap_or(simple);
        let is_listed = catalog::FILE_CONNECTORS.contains(&short)
            || CONNECTORS.iter().any(|connector| connector.classes.contains(&class))
            || SHORT_NAMES.iter().any(|short| short.class.eq_ignore_ascii_case(class));
        if !is_listed {
            // A short name that the catalogue knows means the connector there.
            let name = if catalog::by_class(short).is_some() { class } else { short };
            let about = ABOUT.iter().find(|(end, _)| class.ends_with(end)).map_or("", |(_, about)| about);
            found.push([name, connector.class.version, about]);
        }
    }
    found
}

/// The connectors for files, those of the catalogue, the further built-in ones, then the other installed plugins.
pub(super) fn list(console: &mut Console<'_>, home: &Home) -> Result<(), Stop> {
    let installed = install::installed(home).map_err(anyhow::Error::from)?;
    let about = ["lines of a file to a topic", "topics to lines of a file"];
    let files = catalog::FILE_CONNECTORS.into_iter().zip(about);
    let mut rows: Vec<_> = files
        .map(|(name, about)| [name, catalog::WORKER_VERSION, "", "Apache-2.0", about, BUILT_IN])
        .collect();
    let state = |name: &str| if installed.iter().any(|known| known == name) { "installed" } else { "" };
    let short_names =
        SHORT_NAMES.iter().filter_map(|short| Some((short, PLUGINS.connector(short.class)?.version)));
    for connector in CONNECTORS
        .iter()
        .filter(|connector| short_names.clone().all(|(short, _)| short.name != connector.name))
    {
        let version = connector.artifact.coordinates.version;
        let runtime = if is_built_in(connector) { BUILT_IN } else { JAVA };
        rows.push([
            connector.name,
            version,
            state(connector.name),
            connector.licence,
            connector.about,
            runtime,
        ]);
    }
    rows.extend(short_names.map(|(short, version)| {
        [short.name, version, state(short.name), "Apache-2.0", short.about, BUILT_IN]
    }));
    let built_in = further_built_in().into_iter();
    rows.extend(built_in.map(|[name, version, about]| [name, version, "", "Apache-2.0", about, BUILT_IN]));
    let others = installed.iter().filter(|name| catalog::by_name(name).is_none());
    rows.extend(others.map(|name| [name.as_str(), "", "installed", "", "", JAVA]));
    let rows: Vec<Vec<String>> = rows.iter().map(|row| row.map(str::to_owned).to_vec()).collect();
    write_table(console.out(), &["NAME", "VERSION", "STATE", "LICENCE", "WHAT IT DOES", "RUNS IN"], &rows)?;
    Ok(())
}

pub(super) fn remove(console: &mut Console<'_>, home: &Home, names: &[&str]) -> Result<(), Stop> {
    for name in names {
        if !install::uninstall(home, name).map_err(anyhow::Error::from)? {
            return Err(anyhow!(
                "{name} is not installed; ottla connect list shows the installed connectors"
            )
            .into());
        }
        writeln!(console.out(), "Removed {name}")?;
    }
    Ok(())
}

/// Downloads files for a machine without network access.
pub(super) fn download(console: &mut Console<'_>, folder: &str, names: &[&str]) -> Result<(), Stop> {
    let find = |name: &&str| catalog::by_name(name).ok_or_else(|| unknown(name));
    let connectors = names.iter().map(find).collect::<anyhow::Result<Vec<&Connector>>>()?;
    let path = absolute(folder).with_context(|| format!("invalid path {folder:?}"))?;
    writeln!(console.out(), "Fetching the worker and {} connectors…", connectors.len())?;
    console.flush()?;
    install::download(&path, &connectors).map_err(anyhow::Error::from)?;
    writeln!(
        console.out(),
        "Copy {folder} to the other machine. There, run ottla connect and ottla connect install with --from {folder}"
    )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_built_in_connectors_are_listed_with_what_they_do() {
        let found = further_built_in();
        assert!(found.iter().all(|[_, _, about]| !about.is_empty()), "{found:?}");
        let names: Vec<&str> = found.iter().map(|[name, ..]| *name).collect();
        assert!(names.contains(&"JdbcSource"), "{names:?}");
        assert!(!names.iter().any(|name| name.contains("Sink")), "each sink needs a short name: {names:?}");
        assert!(names.iter().all(|name| PLUGINS.connector(name).is_some()), "{names:?}");
    }
}
