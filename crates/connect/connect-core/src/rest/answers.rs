//! The bodies of answers.

use ottla_connect_data::SourceOffset;
use ottla_connect_data::topics::{Settings, Status, TargetState, offset_value};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::View;
use super::route::parameters;
use crate::plugins::is_name_of;
use crate::validation::{definition, keys_of};
use crate::{ConnectorEntry, ConnectorKind, Runtime};

const HIDDEN_CAUSE: &str = "the error message is hidden because it may contain masked fields; viewing it requires the role administer (see ottla.console.masks)";

/// An answer.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// The HTTP status.
    pub status: u16,
    /// The body, as JSON.
    pub body: Option<Value>,
    /// The header `Location`.
    pub location: Option<String>,
}

type Found = Result<Value, Answer>;

impl Answer {
    /// An answer with status 200.
    pub const fn ok(body: Value) -> Self {
        Self { status: 200, body: Some(body), location: None }
    }

    pub(super) const fn empty(status: u16) -> Self {
        Self { status, body: None, location: None }
    }

    pub(super) fn created(body: Value, name: &str) -> Self {
        const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
        let path = format!("/connectors/{}", utf8_percent_encode(name, ESCAPED));
        Self { status: 201, body: Some(body), location: Some(path) }
    }

    /// A refusal with its reason.
    pub fn error(status: u16, message: &str) -> Self {
        Self { status, ..Self::ok(json!({"error_code": status, "message": message})) }
    }
}

/// The answer to `GET /connectors/NAME/offsets`.
pub fn offsets_answer<'a>(offsets: impl IntoIterator<Item = (&'a SourceOffset, &'a SourceOffset)>) -> Answer {
    let json = |offset| {
        let bytes = offset_value(Some(offset)).unwrap_or_default();
        serde_json::from_slice::<Value>(&bytes).unwrap_or_default()
    };
    let offsets = offsets.into_iter();
    let offsets: Vec<Value> = offsets
        .map(|(partition, offset)| json!({"partition": json(partition), "offset": json(offset)}))
        .collect();
    Answer::ok(json!({"offsets": offsets}))
}

impl<'a> View<'a> {
    pub(super) fn existing(&self, name: &str) -> Result<&'a ConnectorEntry, Answer> {
        self.connectors.get(name).ok_or_else(|| Answer::error(404, &format!("Connector {name} not found")))
    }

    /// Refuses changes of the offsets of a connector that has tasks.
    pub(super) fn stopped(&self, name: &str) -> Result<(), Answer> {
        let entry = self.existing(name)?;
        if self.connectors.target(name) == TargetState::Stopped && entry.tasks.is_empty() {
            return Ok(());
        }
        Err(Answer::error(
            400,
            &format!(
                "Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the specified \
                 connector by issuing a 'PUT' request to the '/connectors/{name}/stop' endpoint"
            ),
        ))
    }

    /// The connectors that the requester may see.
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        let Self { connectors, requester, .. } = *self;
        connectors.names().filter(move |name| requester.refusal(connectors.owner(name)).is_none())
    }

    pub(super) fn list(&self, query: &str) -> Value {
        let expansions: Vec<&str> =
            parameters(query).filter(|(key, _)| *key == "expand").map(|(_, value)| value).collect();
        if expansions.is_empty() {
            return json!(self.names().collect::<Vec<_>>());
        }
        let mut list = Map::new();
        for name in self.names() {
            let mut expanded = Map::new();
            for expansion in &expansions {
                let part = match *expansion {
                    "status" => self.status(name),
                    "info" => self.info(name),
                    _ => continue,
                };
                // A new connector has no status yet.
                if let Ok(part) = part {
                    expanded.insert((*expansion).to_owned(), part);
                }
            }
            list.insert(name.to_owned(), expanded.into());
        }
        list.into()
    }

    pub(super) fn runtime(&self, name: &str) -> Option<Runtime> {
        self.connectors.get(name).map(|entry| self.plugins.runtime(&entry.settings))
    }

    fn kind_of(&self, settings: &Settings) -> &'static str {
        let name = settings.get("connector.class").map_or("", |class| class.trim());
        let built_in = self.plugins.connector(name).map(|class| class.kind);
        let in_java = || {
            let mut classes = self.java.classes.iter();
            classes.find(|(class, _)| is_name_of(class, name, "Connector")).map(|(_, (kind, _))| *kind)
        };
        built_in.or_else(in_java).map_or("unknown", ConnectorKind::name)
    }

    pub(super) fn info(&self, name: &str) -> Found {
        let entry = self.existing(name)?;
        Ok(self.info_of(name, &entry.settings, self.tasks_of(name).len()))
    }

    pub(super) fn info_of(&self, name: &str, settings: &Settings, tasks: usize) -> Value {
        let tasks: Vec<Value> = (0..tasks).map(|task| json!({"connector": name, "task": task})).collect();
        json!({"name": name, "config": settings_json(settings), "tasks": tasks, "type": self.kind_of(settings)})
    }

    pub(super) fn tasks(&self, name: &str) -> Found {
        self.existing(name)?;
        let tasks = self.tasks_of(name).iter().enumerate();
        let task = |(task, settings)| json!({"id": {"connector": name, "task": task}, "config": settings_json(settings)});
        Ok(tasks.map(task).collect())
    }

    /// The status, with the runtime and the setting that needs Java, which Apache's worker does not have.
    pub(super) fn status(&self, name: &str) -> Found {
        let missing = || Answer::error(404, &format!("No status found for connector {name}"));
        let statuses = self.statuses_of(name).ok_or_else(missing)?;
        let state = |task, status| self.state(name, task, status);
        // Apache's worker may leave the state of a task that has ended.
        let count = if self.is_in_java(name) { self.tasks_of(name).len() } else { usize::MAX };
        let tasks = statuses.tasks.iter().take_while(|(task, _)| (**task as usize) < count);
        let tasks: Vec<Value> = tasks.map(|(task, status)| state(Some(*task), status)).collect();
        let settings = self.connectors.get(name).map(|entry| &entry.settings);
        let connector = statuses.connector.as_ref().map(|status| state(None, status));
        let kind = settings.map_or("unknown", |settings| self.kind_of(settings));
        let mut answer = json!({"name": name, "connector": connector, "tasks": tasks, "type": kind});
        match settings.map(|settings| self.plugins.runtime(settings)) {
            Some(Runtime::Ottla) => answer["runtime"] = "ottla".into(),
            Some(Runtime::Java { reason }) => {
                answer["runtime"] = "java".into();
                answer["runtime_reason"] = reason.into();
            }
            None => {}
        }
        if let Some(letters) = self.statuses.find(name).and_then(|known| known.letters.as_ref()) {
            let counts = letters.counts;
            let failure = letters
                .failure
                .as_deref()
                .map(|text| if self.has_hidden_fields(name) { HIDDEN_CAUSE } else { text });
            let retry = json!({
                "running": letters.is_running, "failure": failure, "written": counts.written,
                "superseded": counts.superseded, "uncommitted": counts.uncommitted, "failed": counts.failed,
                "unknown": counts.unknown,
            });
            answer["dead_letters"] =
                json!({"topic_id": letters.topic_id, "handled": letters.handled, "retry": retry});
        }
        if let Some(owner) = self.connectors.owner(name) {
            // The address behind the user is where it created the connector.
            answer["owner"] = owner.rsplit_once('@').map_or(owner, |(user, _)| user).into();
        }
        Ok(answer)
    }

    pub(super) fn task_status(&self, name: &str, task: u32) -> Found {
        let status = self.statuses_of(name).and_then(|statuses| statuses.tasks.get(&task));
        let missing = || Answer::error(404, &format!("No status found for task {name}-{task}"));
        status.map(|status| self.state(name, Some(task), status)).ok_or_else(missing)
    }

    fn state(&self, name: &str, task: Option<u32>, status: &Status) -> Value {
        let mut answer =
            if self.is_in_java(name) { state(task, &self.java.current(status)) } else { state(task, status) };
        // The incidents of a task that is gone, as after a stop, stand at the connector.
        let place = |task: u32| {
            let has_task = self.statuses_of(name).is_some_and(|statuses| statuses.tasks.contains_key(&task));
            has_task.then_some(task)
        };
        let incidents = self.statuses.find(name).into_iter().flat_map(|known| known.incidents.values());
        let incidents = incidents.filter(|incident| place(incident.task) == task);
        let warnings: Vec<&String> =
            incidents.map(|incident| &incident.text).chain(&status.warnings).collect();
        if let Some(waiting) = &status.waiting {
            answer["waiting"] = json!({"records": waiting.records, "until": waiting.until});
        }
        if !status.tables.is_empty() {
            let table = |(topic, state): &(String, String)| json!({"topic": topic, "state": state});
            answer["tables"] = status.tables.iter().map(table).collect();
        }
        if !warnings.is_empty() {
            answer["warnings"] = json!(warnings);
        }

        // Databases quote the rows that they refuse.
        if (answer.get("trace").is_some() || !warnings.is_empty()) && self.has_hidden_fields(name) {
            if let Some(trace) = answer.get_mut("trace") {
                *trace = HIDDEN_CAUSE.into();
            }
            if let Some(warnings) = answer.get_mut("warnings") {
                *warnings = json!([HIDDEN_CAUSE]);
            }
        }
        answer
    }

    fn has_hidden_fields(&self, name: &str) -> bool {
        let named = self.connectors.get(name).and_then(|entry| entry.settings.get("topics"));
        let named = named.into_iter().flat_map(|topics| topics.split(',')).map(str::trim);
        let used = self.statuses.topics(name).chain(self.java.statuses.topics(name));

        self.requester.has_hidden_fields(&Vec::from_iter(named.chain(used)))
    }

    pub(super) fn plugin_list(&self, query: &str) -> Value {
        let connectors = self.plugins.connectors.iter();
        let mut plugins: Vec<Value> = connectors
            .map(|built_in| &built_in.class)
            .map(|class| json!({"class": class.class, "type": class.kind.name(), "version": class.version}))
            .collect();
        let only_java = self.java.classes.iter().filter(|(class, _)| self.plugins.connector(class).is_none());
        plugins.extend(only_java.map(
            |(class, (kind, version))| json!({"class": class, "type": kind.name(), "version": version}),
        ));
        if parameters(query).any(|parameter| parameter == ("connectorsOnly", "false")) {
            let converters = ottla_connect_data::converter_classes()
                .chain(self.plugins.converters.iter().map(|converter| converter.class));
            let others = converters
                .map(|class| (class, "converter"))
                .chain(self.plugins.transforms.iter().map(|class| (*class, "transformation")))
                .chain(self.plugins.predicates.iter().map(|class| (*class, "predicate")));
            plugins.extend(
                others.map(|(class, kind)| json!({"class": class, "type": kind, "version": self.version})),
            );
        }
        plugins.into()
    }

    /// The settings of a built-in connector.
    pub(super) fn plugin_keys(&self, name: &str) -> Option<Value> {
        self.plugins.connector(name).map(|class| keys_of(class).map(definition).collect())
    }
}

pub(super) fn settings_json(settings: &Settings) -> Value {
    settings
        .iter()
        .map(|(key, value)| (key.clone(), Value::from(value.as_str())))
        .collect::<Map<String, Value>>()
        .into()
}

fn state(task: Option<u32>, status: &Status) -> Value {
    let mut fields = Map::new();
    if let Some(task) = task {
        fields.insert("id".to_owned(), task.into());
    }
    fields.insert("state".to_owned(), status.state.name().into());
    fields.insert("worker_id".to_owned(), status.worker_id.as_str().into());
    for (name, text) in [("version", &status.version), ("trace", &status.trace)] {
        if let Some(text) = text.as_ref().filter(|text| !text.is_empty()) {
            fields.insert(name.to_owned(), text.as_str().into());
        }
    }
    fields.into()
}
