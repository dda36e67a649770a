//! `export`: collects the files of all kinds of objects, and writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, absolute};

use anyhow::{Context, anyhow, ensure};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Service, Stop};
use ottla_manifest::{PROJECT_FILE, Section, check_name, json_schema, secrets, to_yaml};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::{kinds, report};

pub(super) const NAME: OptionSpec =
    OptionSpec::value("name", "NAME", "The name of the project. Defaults to the name of the folder.");
pub(super) const PREFIX: OptionSpec =
    OptionSpec::value("prefix", "TEXT", "Export only the objects whose names begin with this text.");
pub(super) const FORCE: OptionSpec = OptionSpec::flag(
    "force",
    "Replace the files of an earlier export. ottla.yaml and unrelated files are kept.",
);

pub(super) const SQL_FILE: &str = "views.sql";
pub(super) const KSQL_FILE: &str = "streams.ksql";
const SCHEMA_FILE: &str = "ottla.schema.json";

/// What has been collected so far.
pub(super) struct Export<'a> {
    pub(super) cluster: &'a Cluster,
    prefix: String,
    sections: BTreeMap<Section, Vec<Value>>,
    /// The files other than YAML, by their paths.
    pub(super) files: BTreeMap<String, String>,
    pub(super) notes: Vec<String>,
    /// How many objects of each kind it has.
    counts: BTreeMap<&'static str, usize>,
    pub(super) generated: GeneratedTopics,
    /// The value of each secret, by which two settings with the same name are told apart.
    secrets: BTreeMap<String, String>,
    /// The queries of the boards.
    pub(super) queries: String,
    /// The files that lack objects which the cluster may have.
    incomplete: BTreeSet<&'static str>,
}

/// The topics that exported objects create by themselves.
#[derive(Debug, Default)]
pub(super) struct GeneratedTopics {
    /// Those of views.
    pub(super) results: BTreeSet<String>,
    /// Those of tables, which a table creates only if they are missing.
    pub(super) tables: BTreeSet<String>,
    /// Those for dead letters and signals.
    pub(super) names: BTreeSet<String>,
    /// Those of captured tables have one of these, a schema and a table as their names.
    pub(super) prefixes: BTreeSet<String>,
}

impl GeneratedTopics {
    pub(super) fn contains(&self, topic: &str) -> bool {
        let is_captured = |prefix: &String| {
            topic
                .strip_prefix(prefix.as_str())
                .and_then(|rest| rest.strip_prefix('.'))
                .is_some_and(|table| table.contains('.'))
        };
        self.results.contains(topic) || self.names.contains(topic) || self.prefixes.iter().any(is_captured)
    }
}

impl Export<'_> {
    /// Whether `--prefix` selects an object. ksqlDB's names are in uppercase.
    pub(super) fn selects(&self, name: &str) -> bool {
        name.to_lowercase().starts_with(&self.prefix)
    }

    /// Adds an entry without its members that are null or empty.
    pub(super) fn add(&mut self, section: Section, kind: &'static str, entry: Value) {
        self.sections.entry(section).or_default().push(without_empty(entry));
        self.count(kind);
    }

    pub(super) fn count(&mut self, kind: &'static str) {
        *self.counts.entry(kind).or_default() += 1;
    }

    /// Notes why objects of these files are left out. Earlier versions of the files then stay, or `--prune` would delete those objects.
    pub(super) fn leave_out(&mut self, files: &[&'static str], note: String) {
        self.incomplete.extend(files);
        self.notes.push(note);
    }

    /// Whether the cluster has a service. If not, a note says what is left out.
    pub(super) async fn has(
        &mut self,
        service: Service,
        objects: &str,
        files: &[&'static str],
    ) -> Result<bool, Stop> {
        let has = self.cluster.has(service).await?;
        if !has {
            self.leave_out(
                files,
                format!("no {objects} are exported, since no node has ottla.{}.listener", service.name()),
            );
        }
        Ok(has)
    }

    /// The reference that stands for a secret setting of an object.
    pub(super) fn hide(&mut self, object: &str, setting: &str, value: &str) -> String {
        let usual = secrets::name_for(object, setting);
        let mut names = std::iter::once(usual.clone()).chain((2..).map(|number| format!("{usual}_{number}")));
        let name =
            names.find(|name| self.secrets.get(name).is_none_or(|known| known == value)).unwrap_or_default();

        self.secrets.insert(name.clone(), value.to_owned());
        secrets::reference(&name)
    }
}

pub(super) fn without_empty(mut entry: Value) -> Value {
    let is_empty = |value: &Value| [json!(null), json!([]), json!({})].contains(value);
    entry.as_object_mut().into_iter().for_each(|members| members.retain(|_, value| !is_empty(value)));
    entry
}

/// A setting without quotes, if it reads back the same.
pub(super) fn plain_value(text: &str) -> Value {
    match text.parse::<Value>() {
        Ok(value @ (Value::Bool(_) | Value::Number(_))) if text == value.to_string().as_str() => value,
        _ => text.into(),
    }
}

pub(super) fn plain_settings<'s>(settings: impl IntoIterator<Item = (&'s String, &'s String)>) -> Value {
    settings.into_iter().map(|(key, value)| (key, plain_value(value))).collect()
}

pub(super) async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let directory = Path::new(&arguments.words()[0]);
    let name = project_name(directory, arguments.value(&NAME)?)?;
    let is_used = fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    if is_used && !arguments.has(&FORCE) {
        return Err(anyhow!(
            "{} is not empty; specify another folder, or replace its files with --force",
            directory.display()
        )
        .into());
    }

    let cluster = Cluster::connect(arguments, BTreeMap::new()).await?;
    let mut export = Export {
        cluster: &cluster,
        prefix: arguments.value(&PREFIX)?.unwrap_or_default().to_lowercase(),
        sections: BTreeMap::new(),
        files: BTreeMap::new(),
        notes: Vec::new(),
        counts: BTreeMap::new(),
        generated: GeneratedTopics::default(),
        secrets: BTreeMap::new(),
        queries: String::new(),
        incomplete: BTreeSet::new(),
    };
    Box::pin(kinds::export_all(&mut export)).await?;
    write_files(directory, &name, &mut export)?;

    for note in &export.notes {
        writeln!(console.err()?, "Warning: {note}")?;
    }
    write_summary(directory, &export, console)
}

fn project_name(directory: &Path, given: Option<&str>) -> anyhow::Result<String> {
    let path = directory.canonicalize().or_else(|_| absolute(directory)).unwrap_or_default();
    let name = given
        .map_or_else(|| path.file_name().unwrap_or_default().to_string_lossy().into_owned(), str::to_owned);

    let keeps_name = directory.join(PROJECT_FILE).exists();
    ensure!(
        !keeps_name || given.is_none(),
        "{PROJECT_FILE} already exists and sets the project name; omit --name"
    );
    check_name(&name).or_else(|cause| {
        if keeps_name { Ok(()) } else { Err(anyhow!("{cause}; specify a name with --name")) }
    })?;
    Ok(name)
}

fn write_files(directory: &Path, name: &str, export: &mut Export<'_>) -> anyhow::Result<()> {
    let yaml =
        |document: &Value| format!("# yaml-language-server: $schema={SCHEMA_FILE}\n{}", to_yaml(document));
    let file_of = |section: Section| format!("{}.yaml", section.key());

    let mut files = std::mem::take(&mut export.files);
    files.insert(SCHEMA_FILE.to_owned(), format!("{:#}\n", json_schema()));
    files.extend(
        export
            .sections
            .iter()
            .map(|(section, entries)| (file_of(*section), yaml(&json!({section.key(): entries})))),
    );
    if !directory.join(PROJECT_FILE).exists() {
        files.insert(PROJECT_FILE.to_owned(), yaml(&json!({"name": name})));
    }

    let kept: Vec<&str> =
        export.incomplete.iter().copied().filter(|file| directory.join(file).exists()).collect();
    files.retain(|file, _| !kept.contains(&file.as_str()));
    export.notes.extend(
        kept.iter().map(|file| format!("{file} was not overwritten, because its export would be incomplete")),
    );

    for (file, text) in &files {
        let path = directory.join(file);
        let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(&path, text));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }

    // An earlier export may have had objects of a kind that the cluster no longer has.
    let usual = Section::ALL.map(file_of).into_iter().chain([SQL_FILE, KSQL_FILE].map(str::to_owned));
    for path in usual
        .filter(|file| !files.contains_key(file) && !kept.contains(&file.as_str()))
        .map(|file| directory.join(file))
    {
        match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed.with_context(|| format!("cannot remove {}", path.display()))?,
        }
    }
    Ok(())
}

fn write_summary(directory: &Path, export: &Export<'_>, console: &mut Console<'_>) -> Result<(), Stop> {
    let counts: Vec<String> =
        export.counts.iter().map(|(kind, count)| report::counted(*count, kind)).collect();
    let content = if counts.is_empty() { "no objects".to_owned() } else { counts.join(", ") };
    writeln!(console.out(), "Exported {content} to {}.", directory.display())?;

    if !export.secrets.is_empty() {
        writeln!(
            console.out(),
            "The files do not contain secrets. To apply them to another cluster, set these environment variables:"
        )?;
    }
    for name in export.secrets.keys() {
        writeln!(console.out(), "  {}{name}", secrets::PREFIX)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_that_read_back_lose_their_quotes() {
        assert_eq!(["-1", "true", "0.5"].map(plain_value), [json!(-1), json!(true), json!(0.5)]);
        for text in ["007", "1.10", " 1", "null", "1e3"] {
            assert_eq!(plain_value(text), text);
        }
    }

    #[test]
    fn topic_of_a_team_is_no_captured_table() {
        let generated = GeneratedTopics { prefixes: ["pay".to_owned()].into(), ..GeneratedTopics::default() };
        assert_eq!(
            ["pay.public.orders", "pay.orders", "payroll.a.b"].map(|topic| generated.contains(topic)),
            [true, false, false]
        );
    }
}
