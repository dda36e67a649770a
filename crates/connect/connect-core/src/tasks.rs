//! Which tasks connectors need, and which of them a worker runs.

use std::collections::BTreeMap;

use ottla_connect_data::topics::{ConfigRecord, Settings, TargetState};

use crate::task_class::{TASK_CLASS, task_class};
use crate::{ConnectorEntry, ConnectorKind, Connectors, Plugins, Runtime, TaskId};

/// So many tasks a connector has at most, whatever `tasks.max` says.
const TASKS_MAX: usize = 1000;

/// New tasks of a connector, which the leader writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DueTasks {
    /// The connector.
    pub connector: String,
    /// How many older tasks of a source must be fenced before.
    pub fence: u32,
    /// The records.
    pub records: Vec<ConfigRecord>,
}

impl DueTasks {
    /// Whether the connector has no tasks from now on.
    pub fn is_end(&self) -> bool {
        matches!(self.records.last(), Some(ConfigRecord::Commit { tasks: 0, .. }))
    }
}

/// A task that a worker runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WantedTask {
    /// The generation of its settings: another one needs another start.
    pub generation: u32,
    /// Whether the user has paused the connector.
    pub is_paused: bool,
}

/// The connectors whose tasks do not suit their settings or their target state.
pub fn due_tasks(connectors: &Connectors, plugins: &Plugins) -> Vec<DueTasks> {
    connectors.names().filter_map(|name| due_tasks_of(name, connectors, plugins)).collect()
}

fn due_tasks_of(name: &str, connectors: &Connectors, plugins: &Plugins) -> Option<DueTasks> {
    let entry = connectors.get(name)?;
    let class = plugins.connector(entry.settings.get("connector.class")?);
    // Java's worker has its own list of tasks.
    let class = class.filter(|_| plugins.runtime(&entry.settings) == Runtime::Ottla);
    let kind = class.map(|class| class.kind).filter(|_| connectors.target(name) != TargetState::Stopped);
    let count = match kind {
        None => 0,
        Some(ConnectorKind::Source) => 1,
        Some(ConnectorKind::Sink) => tasks_max(&entry.settings),
    };
    let mut settings = entry.settings.clone();
    settings.extend(class.map(|class| (TASK_CLASS.to_owned(), task_class(class.class))));
    let tasks = vec![settings; count];
    let is_source = kind == Some(ConnectorKind::Source);
    let is_outdated = entry.is_incomplete || entry.applied.as_ref() != Some(&entry.settings);
    let is_due = match tasks.is_empty() {
        true => !entry.tasks.is_empty(),
        false => {
            entry.tasks.is_empty() || is_outdated || is_source && connectors.tasks_to_fence(name).is_some()
        }
    };
    is_due.then(|| {
        let count = tasks.len() as u32;
        let mut records = Connectors::publish_tasks(name, tasks);
        if is_source {
            records.push(ConfigRecord::TaskCount { connector: name.to_owned(), tasks: count });
        }
        DueTasks { connector: name.to_owned(), fence: connectors.fenced_tasks(name), records }
    })
}

/// The settings with which a task starts. Those of a connector with an owner come from the record that names the owner: the tasks in the
/// topic may be those of another user, who has created a connector of this name at the same moment.
pub fn task_settings(entry: &ConnectorEntry, task: u32) -> Option<Settings> {
    let written = entry.tasks.get(task as usize)?;
    Some(if entry.owner.is_some() { &entry.settings } else { written }.clone())
}

fn tasks_max(settings: &Settings) -> usize {
    let written = settings.get("tasks.max").and_then(|count| count.trim().parse().ok());
    written.unwrap_or(1).clamp(1, TASKS_MAX)
}

/// All tasks, which the leader deals out.
pub fn all_tasks(connectors: &Connectors) -> Vec<TaskId> {
    let of = |name: &str| {
        let count = connectors.get(name).map_or(0, |entry| entry.tasks.len() as u32);
        let connector = name.to_owned();
        (0..count).map(move |task| TaskId { connector: connector.clone(), task }).collect::<Vec<_>>()
    };
    connectors.names().flat_map(of).collect()
}

/// What a worker runs of the tasks that the leader has assigned to it.
pub fn wanted_tasks(assigned: &[TaskId], connectors: &Connectors) -> BTreeMap<TaskId, WantedTask> {
    let wanted = |id: &TaskId| {
        let entry = connectors.get(&id.connector)?;
        entry.tasks.get(id.task as usize)?;
        let is_paused = connectors.target(&id.connector) == TargetState::Paused;
        Some((id.clone(), WantedTask { generation: connectors.generation(&id.connector), is_paused }))
    };
    assigned.iter().filter_map(wanted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::{PLUGINS, settings};

    fn connectors(class: &str, more: [(&str, &str); 1]) -> Connectors {
        let mut all = settings([("connector.class", class)]);
        all.extend(settings(more));
        let mut connectors = Connectors::default();
        replay(&mut connectors, Connectors::put("a", all, None));
        connectors
    }

    fn replay(connectors: &mut Connectors, records: Vec<ConfigRecord>) {
        for record in records {
            connectors.replay(record);
        }
    }

    /// Writes what is due, and returns how many tasks there are then; none if nothing was due.
    fn settle(connectors: &mut Connectors) -> Option<usize> {
        let due = due_tasks(connectors, &PLUGINS).pop()?;
        let is_end = due.is_end();
        replay(connectors, due.records);
        assert_eq!(due_tasks(connectors, &PLUGINS), [], "once is enough");
        let tasks = all_tasks(connectors).len();
        assert_eq!(is_end, tasks == 0);
        Some(tasks)
    }

    #[test]
    fn sink_has_as_many_tasks_as_it_may() {
        assert_eq!(settle(&mut connectors("FileStreamSink", [("tasks.max", "3")])), Some(3));
        assert_eq!(settle(&mut connectors("FileStreamSink", [("tasks.max", "999999999")])), Some(TASKS_MAX));
        assert_eq!(settle(&mut connectors("FileStreamSource", [("tasks.max", "3")])), Some(1));
        assert_eq!(settle(&mut connectors("com.mongodb.Sink", [("tasks.max", "3")])), None, "Java has them");
    }

    #[test]
    fn tasks_name_their_java_class() {
        let mut connectors = connectors("FileStreamSink", [("tasks.max", "1")]);
        settle(&mut connectors);
        let task = &connectors.get("a").unwrap().tasks[0];
        assert_eq!(task["task.class"], "org.apache.kafka.connect.file.FileStreamSinkTask");
        assert_eq!(task["connector.class"], "FileStreamSink");
    }

    #[test]
    fn tasks_never_get_another_owner() {
        let mut connectors = connectors("FileStreamSink", [("file", "x")]);
        settle(&mut connectors);
        let other = settings([("connector.class", "FileStreamSink"), ("file", "y")]);
        replay(&mut connectors, Connectors::put_owned("a", other.clone(), Some("admin".to_owned()), None));
        assert_eq!(task_settings(connectors.get("a").unwrap(), 0), Some(other));
    }

    #[test]
    fn new_owner_gets_new_tasks() {
        let mut connectors = connectors("FileStreamSink", [("file", "x")]);
        settle(&mut connectors);
        let same = connectors.get("a").unwrap().settings.clone();

        replay(&mut connectors, Connectors::put_owned("a", same, Some("team".to_owned()), None));

        assert_eq!(settle(&mut connectors), Some(1));
    }

    #[test]
    fn stopped_connector_has_no_tasks() {
        let mut connectors = connectors("FileStreamSource", [("file", "x")]);
        assert_eq!(settle(&mut connectors), Some(1));
        let mut target = |state| {
            let state = ConfigRecord::TargetState { connector: "a".to_owned(), state: Some(state) };
            replay(&mut connectors, vec![state]);
            settle(&mut connectors)
        };
        assert_eq!(target(TargetState::Paused), None);
        assert_eq!(target(TargetState::Stopped), Some(0));
        assert_eq!(target(TargetState::Started), Some(1));
    }

    #[test]
    fn other_settings_need_other_tasks() {
        let mut connectors = connectors("FileStreamSink", [("file", "x")]);
        settle(&mut connectors);
        let id = TaskId { connector: "a".to_owned(), task: 0 };
        let generation =
            |connectors: &Connectors| wanted_tasks(std::slice::from_ref(&id), connectors)[&id].generation;
        assert_eq!(generation(&connectors), 1);
        let changed = settings([("connector.class", "FileStreamSink"), ("file", "y")]);
        replay(&mut connectors, Connectors::put("a", changed, None));
        assert_eq!((settle(&mut connectors), generation(&connectors)), (Some(1), 2));
        assert!(wanted_tasks(&[TaskId { task: 1, ..id }], &connectors).is_empty(), "there is no such task");
    }

    #[test]
    fn tasks_of_a_source_that_apaches_worker_wrote_are_fenced() {
        let mut connectors = connectors("FileStreamSource", [("file", "x")]);
        let settings = connectors.get("a").unwrap().settings.clone();
        replay(&mut connectors, Connectors::publish_tasks("a", vec![settings.clone()]));
        let count = ConfigRecord::TaskCount { connector: "a".to_owned(), tasks: 1 };
        replay(&mut connectors, vec![count]);
        replay(&mut connectors, Connectors::publish_tasks("a", vec![settings]));
        assert_eq!(due_tasks(&connectors, &PLUGINS)[0].fence, 1);
    }
}
