//! The list of connectors, as the topic of configurations has it.

use std::collections::BTreeMap;

use ottla_connect_data::topics::{ConfigRecord, Settings, TargetState};

/// All connectors with their tasks. Only [`Self::replay`] changes it, so that all workers have the same list.
#[derive(Debug, Clone, Default)]
pub struct Connectors {
    /// An entry may outlive its connector: states and fences have records of their own.
    entries: BTreeMap<String, Entry>,
}

#[derive(Debug, Clone, Default)]
struct Entry {
    connector: Option<ConnectorEntry>,
    /// The owner of the last deleted connector with this name that had one.
    last_owner: Option<String>,
    target: Option<TargetState>,
    /// Tasks whose commit is still to come.
    uncommitted: BTreeMap<u32, Settings>,
    /// How many tasks may run since the last fencing.
    fenced_tasks: Option<u32>,
    needs_fencing: bool,
    generation: u32,
}

/// A connector.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectorEntry {
    /// Its settings.
    pub settings: Settings,
    /// The user as whom it runs; none if it was created without a login on a cluster without ACLs, or by another kind of worker.
    pub owner: Option<String>,
    /// The settings of its tasks, by number.
    pub tasks: Vec<Settings>,
    /// Whether tasks are missing, since compaction has removed a part of an older set: they must be made
    /// anew.
    pub is_incomplete: bool,
    /// The settings from which the tasks were made. If they differ from `settings`, the tasks are outdated.
    pub applied: Option<Settings>,
}

/// What a record has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A connector is new or has other settings.
    Settings(String),
    /// A connector was deleted.
    Removed(String),
    /// The user wants another state of a connector.
    Target(String),
    /// A connector has new tasks.
    Tasks(String),
    /// A connector restarts.
    Restart {
        /// Its name.
        connector: String,
        /// With its tasks.
        include_tasks: bool,
        /// Only what has failed.
        only_failed: bool,
    },
    /// All workers log at another level.
    LoggerLevel {
        /// The logger.
        logger: String,
        /// The level.
        level: String,
    },
}

impl Connectors {
    /// Applies a record of the topic. Requests, such as restarts, count only for workers that had read the
    /// topic to its end before.
    pub fn replay(&mut self, record: ConfigRecord) -> Option<Change> {
        match record {
            ConfigRecord::Connector { connector, settings, owner } => {
                Some(self.replay_connector(connector, settings, owner))
            }
            ConfigRecord::LastOwner { connector, owner } => {
                self.entries.entry(connector).or_default().last_owner = Some(owner);
                None
            }
            ConfigRecord::TargetState { connector, state } => {
                let entry = self.entries.entry(connector.clone()).or_default();
                let is_changed =
                    entry.target.unwrap_or(TargetState::Started) != state.unwrap_or(TargetState::Started);
                entry.target = state;
                (is_changed && state.is_some() && entry.connector.is_some())
                    .then_some(Change::Target(connector))
            }
            ConfigRecord::Task { connector, task, settings } => {
                self.entries.entry(connector).or_default().uncommitted.insert(task, settings);
                None
            }
            ConfigRecord::Commit { connector, tasks } => self.replay_commit(connector, tasks),
            ConfigRecord::TaskCount { connector, tasks } => {
                let entry = self.entries.entry(connector).or_default();
                (entry.fenced_tasks, entry.needs_fencing) = (Some(tasks), false);
                None
            }
            ConfigRecord::Restart { connector, include_tasks, only_failed } => {
                Some(Change::Restart { connector, include_tasks, only_failed })
            }
            ConfigRecord::LoggerLevel { logger, level } => Some(Change::LoggerLevel { logger, level }),
            ConfigRecord::SessionKey => None,
        }
    }

    fn replay_connector(
        &mut self,
        name: String,
        settings: Option<Settings>,
        owner: Option<String>,
    ) -> Change {
        let entry = self.entries.entry(name.clone()).or_default();
        match settings {
            Some(settings) => {
                let connector = entry.connector.get_or_insert_default();
                // Running tasks have the clients of the former owner.
                if connector.owner != owner {
                    connector.applied = None;
                }
                (connector.settings, connector.owner) = (settings, owner);
                Change::Settings(name)
            }
            None => {
                entry.connector = None;
                entry.uncommitted.clear();
                Change::Removed(name)
            }
        }
    }

    fn replay_commit(&mut self, name: String, count: u32) -> Option<Change> {
        let entry = self.entries.get_mut(&name)?;
        let written = std::mem::take(&mut entry.uncommitted);
        // Compaction may leave tasks of a connector that was deleted long ago.
        let connector = entry.connector.as_mut()?;
        entry.needs_fencing = true;
        // It may also leave a task with a higher number from a larger set.
        let is_complete = written.keys().copied().take(count as usize).eq(0..count);
        connector.is_incomplete = !is_complete;
        if is_complete {
            connector.tasks = written.into_values().take(count as usize).collect();
            connector.applied = Some(connector.settings.clone());
            entry.generation += 1;
        }
        Some(Change::Tasks(name))
    }

    /// The names of all connectors.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().filter(|(_, entry)| entry.connector.is_some()).map(|(name, _)| name.as_str())
    }

    /// A connector.
    pub fn get(&self, name: &str) -> Option<&ConnectorEntry> {
        self.entries.get(name)?.connector.as_ref()
    }

    /// The owner of a connector, or that of the last one with this name if it is deleted.
    pub fn owner(&self, name: &str) -> Option<&str> {
        let entry = self.entries.get(name)?;
        entry.connector.as_ref().map_or(&entry.last_owner, |connector| &connector.owner).as_deref()
    }

    /// What the user wants of a connector.
    pub fn target(&self, name: &str) -> TargetState {
        self.entries.get(name).and_then(|entry| entry.target).unwrap_or(TargetState::Started)
    }

    /// How many sets of tasks a connector has had since the start of the topic; tasks of an older set must
    /// end.
    pub fn generation(&self, name: &str) -> u32 {
        self.entries.get(name).map_or(0, |entry| entry.generation)
    }

    /// How many older tasks must be fenced before new tasks of a source may start; none if that has been
    /// done. After it, the leader writes a [`ConfigRecord::TaskCount`].
    pub fn tasks_to_fence(&self, name: &str) -> Option<u32> {
        let entry = self.entries.get(name).filter(|entry| entry.needs_fencing)?;
        Some(entry.fenced_tasks.unwrap_or_default())
    }

    /// How many tasks of a source may have written until the last fencing.
    pub fn fenced_tasks(&self, name: &str) -> u32 {
        self.entries.get(name).and_then(|entry| entry.fenced_tasks).unwrap_or_default()
    }

    /// The records that create or change a connector without an owner.
    pub fn put(name: &str, settings: Settings, state: Option<TargetState>) -> Vec<ConfigRecord> {
        Self::put_owned(name, settings, None, state)
    }

    /// The same for any connector.
    pub fn put_owned(
        name: &str,
        settings: Settings,
        owner: Option<String>,
        state: Option<TargetState>,
    ) -> Vec<ConfigRecord> {
        let connector = name.to_owned();
        let state =
            state.map(|state| ConfigRecord::TargetState { connector: connector.clone(), state: Some(state) });
        state
            .into_iter()
            .chain([ConfigRecord::Connector { connector: name.to_owned(), settings: Some(settings), owner }])
            .collect()
    }

    /// The records that delete a connector.
    pub fn delete(name: &str) -> Vec<ConfigRecord> {
        vec![
            ConfigRecord::Connector { connector: name.to_owned(), settings: None, owner: None },
            ConfigRecord::TargetState { connector: name.to_owned(), state: None },
        ]
    }

    /// The records that give a connector new tasks. Only the leader writes them.
    pub fn publish_tasks(name: &str, tasks: Vec<Settings>) -> Vec<ConfigRecord> {
        let count = tasks.len() as u32;
        let task = |(task, settings)| ConfigRecord::Task { connector: name.to_owned(), task, settings };
        let commit = ConfigRecord::Commit { connector: name.to_owned(), tasks: count };
        (0..).zip(tasks).map(task).chain([commit]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    fn replayed(records: impl IntoIterator<Item = ConfigRecord>) -> (Connectors, Vec<Change>) {
        let mut connectors = Connectors::default();
        let changes = records.into_iter().filter_map(|record| connectors.replay(record)).collect();
        (connectors, changes)
    }

    fn created(tasks: usize) -> Vec<ConfigRecord> {
        let tasks = vec![settings([("t", "1")]); tasks];
        let create = Connectors::put("a", settings([("k", "1")]), Some(TargetState::Paused));
        [create, Connectors::publish_tasks("a", tasks)].concat()
    }

    #[test]
    fn connector_lives_from_its_settings_to_its_deletion() {
        let (mut connectors, changes) = replayed(created(2));
        assert_eq!(changes, [Change::Settings("a".to_owned()), Change::Tasks("a".to_owned())]);
        let entry = connectors.get("a").unwrap();
        assert_eq!((entry.tasks.len(), entry.applied.as_ref()), (2, Some(&entry.settings)));
        assert_eq!((connectors.target("a"), connectors.generation("a")), (TargetState::Paused, 1));
        for record in Connectors::delete("a") {
            connectors.replay(record);
        }
        assert_eq!((connectors.names().count(), connectors.target("a")), (0, TargetState::Started));
    }

    #[test]
    fn incomplete_set_of_tasks_keeps_the_old_one() {
        let mut records = created(1);
        let second =
            ConfigRecord::Task { connector: "a".to_owned(), task: 1, settings: settings([("t", "2")]) };
        records.extend([second, ConfigRecord::Commit { connector: "a".to_owned(), tasks: 2 }]);
        let (connectors, _) = replayed(records);
        let entry = connectors.get("a").unwrap();
        assert_eq!((entry.is_incomplete, entry.tasks.len(), connectors.generation("a")), (true, 1, 1));
    }

    #[test]
    fn tasks_without_a_connector_are_ignored() {
        let (connectors, changes) = replayed(Connectors::publish_tasks("a", vec![Settings::default()]));
        assert_eq!((connectors.names().count(), changes.len()), (0, 0));
    }

    #[test]
    fn new_target_state_is_a_change_once() {
        let (mut connectors, _) = replayed(created(1));
        let stop = ConfigRecord::TargetState { connector: "a".to_owned(), state: Some(TargetState::Stopped) };
        assert_eq!(connectors.replay(stop.clone()), Some(Change::Target("a".to_owned())));
        assert_eq!(connectors.replay(stop), None);
    }

    #[test]
    fn older_tasks_are_fenced_before_new_ones() {
        let (mut connectors, _) = replayed(created(2));
        assert_eq!(connectors.tasks_to_fence("a"), Some(0), "the first tasks have no predecessors");
        connectors.replay(ConfigRecord::TaskCount { connector: "a".to_owned(), tasks: 2 });
        assert_eq!(connectors.tasks_to_fence("a"), None);
        for record in Connectors::publish_tasks("a", vec![Settings::default()]) {
            connectors.replay(record);
        }
        assert_eq!(connectors.tasks_to_fence("a"), Some(2));
    }
}
