//! Subjects of the schema registry, with their versions and settings.
//!
//! Ids and version numbers differ between clusters. A version is therefore identified by its content, and a reference by the position of
//! its version in the folder.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::{Context, anyhow};
use ottla_cli_frame::schemas::explained;
use ottla_cli_frame::{Service, Stop};
use ottla_client::schema_registry::{RegistryError, SchemaRegistry};
use ottla_http::percent::encode;
use ottla_manifest::{Dependencies, Entry, Key, Place, Problem, Section, in_dependency_order, indented};
use serde_json::{Map, Value, json};

use super::super::cluster::Cluster;
use super::super::export::{Export, without_empty};
use super::super::files::read_relative;
use super::super::plan::{Action, Done, Plan, Stage, Step, differences};

pub(super) const KIND: &str = "schema";

/// The types of schemas, each with the extension of its files.
const TYPES: [(&str, &str); 3] = [("AVRO", "avsc"), ("JSON", "json"), ("PROTOBUF", "proto")];

/// The keys of a version in the files and in the registry.
const EXTRAS: [(&str, &str); 2] = [("metadata", "metadata"), ("rule-set", "ruleSet")];

/// The registry's codes for a missing subject, version, schema and configuration.
const MISSING: [i64; 4] = [40401, 40402, 40403, 40408];

const LEVEL: &str = "compatibility";

/// The registry, and the numbers that the folder's versions have in it.
struct Registry {
    client: SchemaRegistry,
    /// For each subject of the folder, the number of each version; `None` while it is not registered.
    numbers: RefCell<BTreeMap<String, Vec<Option<i64>>>>,
}

struct Subject {
    name: String,
    place: Place,
    settings: Map<String, Value>,
    versions: Vec<Version>,
}

struct Version {
    file: String,
    place: Place,
    /// The request that registers it, with the references as the folder has them.
    body: Value,
    is_incompatible: bool,
}

impl Registry {
    async fn open(cluster: &Cluster) -> Result<Self, Stop> {
        let client = cluster.client(Service::REGISTRY, None)?;
        let registry = client.registry().await.map_err(|error| explained(&client, error.into()))?;
        Ok(Self { client: registry, numbers: RefCell::default() })
    }

    /// `None` if the registry has no such thing.
    async fn find(&self, method: &str, path: &str, body: Option<&Value>) -> anyhow::Result<Option<Value>> {
        match self.client.request(method, path, body).await {
            Err(RegistryError::Refused { code, .. }) if MISSING.contains(&code) => Ok(None),
            answer => Ok(Some(answer?)),
        }
    }

    async fn list(&self, path: &str) -> anyhow::Result<Vec<Value>> {
        Ok(self.find("GET", path, None).await?.and_then(|list| list.as_array().cloned()).unwrap_or_default())
    }

    /// The versions of a subject, without those that another user deletes meanwhile.
    async fn versions(&self, subject: &str) -> anyhow::Result<Vec<Value>> {
        let path = format!("/subjects/{}/versions", encode(subject));

        let mut versions = Vec::new();
        for number in self.list(&path).await? {
            versions.extend(self.find("GET", &format!("{path}/{number}"), None).await?);
        }
        Ok(versions)
    }

    /// The subject's own settings, with the names that a request has.
    async fn settings(&self, subject: &str) -> anyhow::Result<Map<String, Value>> {
        let found =
            self.find("GET", &format!("/config/{}", encode(subject)), None).await?.unwrap_or_default();
        let renamed =
            |(key, value): (&String, &Value)| (key.replace("compatibilityLevel", LEVEL), value.clone());
        Ok(found
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, value)| !value.is_null())
            .map(renamed)
            .collect())
    }

    /// A request merges its settings with the stored ones, so these go first if one of them is to be removed.
    async fn set(
        &self,
        subject: &str,
        old: &Map<String, Value>,
        new: &Map<String, Value>,
    ) -> anyhow::Result<()> {
        let path = format!("/config/{}", encode(subject));
        if old.keys().any(|key| !new.contains_key(key)) {
            self.find("DELETE", &path, None).await?;
        }
        if !new.is_empty() && old != new {
            self.client.request("PUT", &path, Some(&new.clone().into())).await?;
        }
        Ok(())
    }

    /// The request with the registry's numbers in its references; `None` if one of them is not registered yet.
    async fn resolved(&self, version: &Version) -> anyhow::Result<Option<Value>> {
        let mut body = version.body.clone();
        for reference in body["references"].as_array_mut().into_iter().flatten() {
            let subject = reference["subject"].as_str().unwrap_or_default().to_owned();
            let written = reference["version"].as_i64();
            let of_folder = self.numbers.borrow().get(&subject).cloned();
            let number = match (of_folder, written) {
                (Some(numbers), _) => {
                    let position = written.map_or(numbers.len(), |position| position as usize);
                    *numbers
                        .get(position - 1)
                        .with_context(|| format!("the folder has no version {position} of {subject}"))?
                }
                (None, _) => {
                    let path = format!("/subjects/{}/versions/{}", encode(&subject), written.unwrap_or(-1));
                    let found = self.find("GET", &path, None).await?;
                    found.with_context(|| {
                        format!("neither the folder nor the registry has that version of {subject}")
                    })?["version"]
                        .as_i64()
                }
            };
            let Some(number) = number else { return Ok(None) };
            reference["version"] = number.into();
        }
        Ok(Some(body))
    }

    async fn number_of(&self, subject: &str, body: &Value) -> anyhow::Result<Option<i64>> {
        let found = self.find("POST", &format!("/subjects/{}", encode(subject)), Some(body)).await?;
        Ok(found.and_then(|found| found["version"].as_i64()))
    }

    /// Why a schema cannot follow these versions of a subject, or all of them if `version` is empty.
    async fn incompatibility(
        &self,
        subject: &str,
        version: &str,
        body: &Value,
    ) -> anyhow::Result<Option<String>> {
        let path = format!("/compatibility/subjects/{}/versions{version}?verbose=true", encode(subject));
        let answer = self.find("POST", &path, Some(body)).await?.unwrap_or_default();
        let messages = answer["messages"].as_array().into_iter().flatten().filter_map(Value::as_str);
        Ok((answer["is_compatible"] == false).then(|| messages.take(1).collect()))
    }

    async fn register(
        &self,
        subject: &Subject,
        first: usize,
        mut settings: Map<String, Value>,
    ) -> anyhow::Result<()> {
        let name = &subject.name;
        let mut unchecked = subject.settings.clone();
        unchecked.insert(LEVEL.to_owned(), "NONE".into());

        for (index, version) in subject.versions.iter().enumerate().skip(first) {
            let needed = if version.is_incompatible { &unchecked } else { &subject.settings };
            self.set(name, &std::mem::replace(&mut settings, needed.clone()), needed).await?;

            let body =
                self.resolved(version).await?.context("a schema that it references is not registered")?;
            let registered = self
                .client
                .request("POST", &format!("/subjects/{}/versions", encode(name)), Some(&body))
                .await;
            if let Err(error) = registered {
                self.set(name, &settings, &subject.settings).await?;
                return Err(anyhow!("{}: {error}", version.file));
            }
            let number = self.number_of(name, &body).await?;
            self.numbers.borrow_mut().entry(name.clone()).and_modify(|numbers| numbers[index] = number);
        }
        self.set(name, &settings, &subject.settings).await
    }
}

pub(super) async fn export(export: &mut Export<'_>) -> Result<(), Stop> {
    if !export.has(Service::REGISTRY, "schemas", &["schemas.yaml"]).await? {
        return Ok(());
    }
    let registry = Registry::open(export.cluster).await?;
    let level = registry.find("GET", "/config", None).await.ok().flatten().unwrap_or_default();
    if let Some(level) = level["compatibilityLevel"].as_str().filter(|level| *level != "BACKWARD") {
        export.notes.push(format!("the registry's global compatibility level, {level}, is not exported"));
    }

    let mut subjects = BTreeMap::new();
    for subject in registry.list("/subjects?subjectPrefix=:*:").await?.iter().filter_map(Value::as_str) {
        let topic = subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"));
        if export.selects(subject)
            && !topic
                .is_some_and(|topic| export.generated.contains(topic) || super::topics::is_internal(topic))
        {
            subjects.insert(subject.to_owned(), registry.versions(subject).await?);
        }
    }
    subjects.retain(|_, own| !own.is_empty());

    let numbers_of = |own: &[Value]| own.iter().map(|stored| stored["version"].clone()).collect();
    let numbers: BTreeMap<String, Vec<Value>> =
        subjects.iter().map(|(subject, own)| (subject.clone(), numbers_of(own))).collect();

    for (subject, own) in &subjects {
        let mut versions = Vec::new();
        for (index, stored) in own.iter().enumerate() {
            let mut version = export_version(export, subject, index, stored, &numbers);
            if let Some(previous) = index.checked_sub(1).map(|before| &own[before]["version"]) {
                let body: Value = stored
                    .as_object()
                    .into_iter()
                    .flatten()
                    .filter(|(key, _)| key.starts_with("schema") || *key == "references")
                    .map(|(key, value)| (key, value.clone()))
                    .collect();
                version["incompatible"] = registry
                    .incompatibility(subject, &format!("/{previous}"), &body)
                    .await?
                    .map(|_| true)
                    .into();
            }
            versions.push(without_empty(version));
        }

        let mut settings = registry.settings(subject).await?;
        let mut entry =
            json!({"subject": subject, LEVEL: settings.shift_remove(LEVEL), "settings": settings});
        match (&versions[..], entry.as_object_mut()) {
            ([Value::Object(only)], Some(entry)) => entry.extend(only.clone()),
            _ => entry["versions"] = versions.into(),
        }
        export.add(Section::Schemas, KIND, entry);
    }
    Ok(())
}

/// Writes the file of a version, and returns its entry.
fn export_version(
    export: &mut Export<'_>,
    subject: &str,
    index: usize,
    stored: &Value,
    numbers: &BTreeMap<String, Vec<Value>>,
) -> Value {
    let (kind, extension) =
        TYPES.into_iter().find(|(kind, _)| stored["schemaType"] == *kind).unwrap_or(TYPES[0]);
    let text = stored["schema"].as_str().unwrap_or_default();

    let stem = format!("schemas/{}", file_stem(subject));
    let version = if numbers[subject].len() > 1 { format!(".v{}", index + 1) } else { String::new() };
    let mut names = [String::new()]
        .into_iter()
        .chain((2..).map(|copy| format!("-{copy}")))
        .map(|copy| format!("{stem}{copy}{version}.{extension}"));
    let file = names.find(|name| !export.files.contains_key(name)).unwrap_or_default();
    export.files.insert(file.clone(), if kind == "PROTOBUF" { text.to_owned() } else { indented(text) });

    let reference = |reference: &Value| {
        let own = reference["subject"].as_str().and_then(|subject| numbers.get(subject));
        let position = own.and_then(|own| own.iter().position(|number| *number == reference["version"]));
        let version = position.map_or_else(|| reference["version"].clone(), |position| json!(position + 1));
        json!({"name": reference["name"], "subject": reference["subject"], "version": version})
    };
    let mut entry = json!({"file": file, "references": stored["references"].as_array().into_iter().flatten().map(reference).collect::<Value>()});
    for (key, own) in EXTRAS {
        entry[key] = stored[own].clone();
    }
    entry
}

/// A name that every file system takes, in lowercase, since some ignore the case.
fn file_stem(subject: &str) -> String {
    const LETTERS_MAX: usize = 120;

    let letter = |letter: char| {
        if letter.is_ascii_alphanumeric() || "._-".contains(letter) {
            letter.to_ascii_lowercase()
        } else {
            '_'
        }
    };
    let stem: String = subject.chars().take(LETTERS_MAX).map(letter).collect();
    if stem.starts_with('.') { format!("_{stem}") } else { stem }
}

fn read(plan: &Plan<'_>, entry: &Entry) -> Result<Subject, Problem> {
    let listed = entry.fields["versions"].as_array().filter(|versions| !versions.is_empty());
    let has_own_keys = ["file", "type", "references", "metadata", "rule-set"]
        .iter()
        .any(|key| entry.fields.get(key).is_some());
    let versions: Vec<(String, &Value)> = match (listed, entry.text("file")) {
        (Some(versions), _) if !has_own_keys => {
            versions.iter().enumerate().map(|(index, own)| (format!("versions/{index}/file"), own)).collect()
        }
        (None, Some(_)) => vec![("file".to_owned(), &entry.fields)],
        _ => return Err(entry.place.problem("a schema requires either file or versions")),
    };

    let version = |(path, fields): (String, &Value)| {
        let place = entry.place_of(&path);
        let file = fields["file"].as_str().unwrap_or_default();
        let text = read_relative(plan.directory, &place.file, file)
            .map_err(|error| place.problem(format!("{error:#}")))?;
        let of_file = TYPES
            .iter()
            .find(|(_, extension)| file.to_lowercase().ends_with(&format!(".{extension}")))
            .map(|(kind, _)| *kind);
        let kind = fields["type"]
            .as_str()
            .or(of_file)
            .ok_or_else(|| place.problem("cannot determine the schema type; use the file extension .avsc, .json or .proto, or set type"))?;

        let mut body = json!({"schemaType": kind, "schema": text, "references": fields["references"]});
        for (key, own) in EXTRAS {
            body[own] = fields[key].clone();
        }
        Ok(Version {
            file: file.to_owned(),
            place,
            body: without_empty(body),
            is_incompatible: fields["incompatible"] == true,
        })
    };

    let mut settings = entry.fields["settings"].as_object().cloned().unwrap_or_default();
    settings.extend(entry.fields.get(LEVEL).map(|level| (LEVEL.to_owned(), level.clone())));
    let name = entry.text("subject").unwrap_or_default().to_owned();
    Ok(Subject {
        name,
        place: entry.place.clone(),
        settings,
        versions: versions.into_iter().map(version).collect::<Result<_, _>>()?,
    })
}

/// The subjects, each after those that it refers to.
fn ordered(subjects: Vec<Subject>) -> Result<Vec<Subject>, Problem> {
    let indexes: BTreeMap<&str, usize> =
        subjects.iter().enumerate().map(|(index, subject)| (subject.name.as_str(), index)).collect();
    let dependencies = |subject: &Subject| {
        let references =
            subject.versions.iter().filter_map(|version| version.body["references"].as_array()).flatten();
        let certain =
            references.filter_map(|reference| indexes.get(reference["subject"].as_str()?).copied()).collect();
        Dependencies { certain, possible: Vec::new() }
    };
    let order = in_dependency_order(&subjects.iter().map(dependencies).collect::<Vec<_>>());
    let order =
        order.map_err(|index| subjects[index].place.problem("this subject has circular references"))?;

    let mut subjects: Vec<_> = subjects.into_iter().map(Some).collect();
    Ok(order.into_iter().filter_map(|index| subjects[index].take()).collect())
}

pub(super) async fn plan(plan: &mut Plan<'_>) -> Result<(), Stop> {
    if !plan.concerns(Section::Schemas, KIND) {
        return Ok(());
    }
    plan.cluster.require(Service::REGISTRY, "schemas").await?;
    let registry = Rc::new(Registry::open(plan.cluster).await?);
    let existing = registry.list("/subjects?subjectPrefix=:*:").await?;
    let exists = |name: &str| existing.iter().any(|known| known == name);

    let mut subjects = Vec::new();
    for entry in plan.folder.entries(Section::Schemas) {
        let is_first = plan.declare(&Key::new(KIND, entry.text("subject").unwrap_or_default()), &entry.place);
        subjects.extend(
            read(plan, entry).map_err(|problem| plan.problems.push(problem)).ok().filter(|_| is_first),
        );
    }
    registry
        .numbers
        .borrow_mut()
        .extend(subjects.iter().map(|subject| (subject.name.clone(), vec![None; subject.versions.len()])));
    for subject in ordered(subjects).map_err(|problem| plan.problems.push(problem)).unwrap_or_default() {
        let is_stored = exists(&subject.name);
        if let Err(problem) = Box::pin(plan_one(plan, &registry, subject, is_stored)).await {
            plan.problems.push(problem);
        }
    }

    let orphans = plan.prunable(KIND, &|name| exists(name).then_some(None));
    plan_deletions(plan, &registry, orphans).await
}

async fn plan_one(
    plan: &mut Plan<'_>,
    registry: &Rc<Registry>,
    subject: Subject,
    is_stored: bool,
) -> Result<(), Problem> {
    let name = subject.name.clone();
    let settings = registry
        .settings(&name)
        .await
        .map_err(|error| subject.place.problem(format!("schema {name}: {error:#}")))?;

    // An earlier version would become the latest, so only those after the last registered one are new.
    let mut first_new = 0;
    let mut bodies = Vec::new();
    for (index, version) in subject.versions.iter().enumerate() {
        let failed = |error: anyhow::Error| version.place.problem(format!("{}: {error:#}", version.file));
        let body = registry.resolved(version).await.map_err(failed)?;
        if let Some(body) = body.as_ref().filter(|_| is_stored)
            && let Some(number) = registry.number_of(&name, body).await.map_err(failed)?
        {
            registry
                .numbers
                .borrow_mut()
                .entry(name.clone())
                .and_modify(|numbers| numbers[index] = Some(number));
            first_new = index + 1;
        }
        bodies.push(body);
    }

    for (index, (version, body)) in subject.versions.iter().zip(&bodies).enumerate().skip(first_new) {
        let Some(body) = body else { continue };
        let failed = |cause: String| version.place.problem(format!("{}: {cause}", version.file));
        let cause =
            registry.incompatibility(&name, "", body).await.map_err(|error| failed(format!("{error:#}")))?;
        // The registry has judged it by the stored versions and the stored level.
        let applies = index == first_new
            && !version.is_incompatible
            && settings.get(LEVEL) == subject.settings.get(LEVEL);
        if let Some(cause) = cause.filter(|cause| applies || cause.starts_with("Invalid schema")) {
            return Err(failed(format!("the registry refuses the schema for {name}: {cause}")));
        }
    }

    if first_new == subject.versions.len() {
        plan.notes.extend(later_version(registry, &subject).await);
        if settings == subject.settings {
            return Ok(());
        }
    }
    let texts = |settings: &Map<String, Value>| {
        settings.iter().map(|(key, value)| (key.clone(), value.to_string())).collect()
    };
    let mut details = differences(&texts(&settings), &texts(&subject.settings), &|_, value| {
        value.trim_matches('"').to_owned()
    });
    details.extend(subject.versions[first_new..].iter().map(|version| format!("+ version {}", version.file)));

    let registry = Rc::clone(registry);
    let work =
        async move { Ok(registry.register(&subject, first_new, settings).await.map(|()| Done::default())?) };
    let (action, details) = if is_stored { (Action::Update, details) } else { (Action::Create, Vec::new()) };
    plan.steps.push(Step::new(Key::new(KIND, &name), action, Stage::Schemas, work).with_details(details));
    Ok(())
}

/// The warning for a subject whose latest version is not the folder's.
async fn later_version(registry: &Registry, subject: &Subject) -> Option<Problem> {
    let own = *registry.numbers.borrow().get(&subject.name)?.last()?;
    let latest =
        registry.list(&format!("/subjects/{}/versions", encode(&subject.name))).await.ok()?.last()?.as_i64();
    let cause = format!(
        "this schema is already registered as version {} of {}; the latest version is still {}",
        own?, subject.name, latest?
    );
    (own < latest).then(|| subject.place.problem(cause))
}

/// A subject goes before those that it refers to. The registry keeps it, so the records with its ids stay readable.
async fn plan_deletions(
    plan: &mut Plan<'_>,
    registry: &Rc<Registry>,
    names: Vec<String>,
) -> Result<(), Stop> {
    let mut subjects = Vec::new();
    for name in names {
        let mut versions = Vec::new();
        for number in registry.list(&format!("/subjects/{}/versions", encode(&name))).await? {
            let body = registry
                .find("GET", &format!("/subjects/{}/versions/{number}", encode(&name)), None)
                .await?
                .unwrap_or_default();
            versions.push(Version {
                file: String::new(),
                place: Place::default(),
                body,
                is_incompatible: false,
            });
        }
        subjects.push(Subject { name, place: Place::default(), settings: Map::new(), versions });
    }

    for Subject { name, .. } in
        ordered(subjects).map_err(|problem| plan.problems.push(problem)).unwrap_or_default().into_iter().rev()
    {
        let registry = Rc::clone(registry);
        let path = format!("/subjects/{}", encode(&name));
        let work = async move { Ok(registry.find("DELETE", &path, None).await.map(|_| Done::default())?) };
        let step = Step::new(Key::new(KIND, &name), Action::Delete, Stage::Schemas, work);
        plan.steps.push(step.with_loss(Some("all its versions".to_owned())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subject(name: &str, uses: &[&str]) -> Subject {
        let references: Value = uses.iter().map(|subject| json!({"subject": subject})).collect();
        let version = Version {
            file: String::new(),
            place: Place::default(),
            body: json!({"references": references}),
            is_incompatible: false,
        };
        Subject {
            name: name.to_owned(),
            place: Place::new(name, 1),
            settings: Map::new(),
            versions: vec![version],
        }
    }

    #[test]
    fn subject_follows_those_that_it_refers_to() {
        let sorted = ordered(vec![subject("a", &["b", "elsewhere"]), subject("b", &[])]).ok().unwrap();
        assert_eq!(Vec::from_iter(sorted.iter().map(|subject| &subject.name)), ["b", "a"]);
        assert!(ordered(vec![subject("a", &["b"]), subject("b", &["a"])]).is_err());
    }

    #[test]
    fn subject_cannot_choose_a_path() {
        assert_eq!(
            ["../A/b.proto", ":.team:orders-value"].map(file_stem),
            ["_.._a_b.proto", "_.team_orders-value"]
        );
    }
}
