//! What has to change in the list of Apache's worker, so that it has those of our connectors that need Java.

use ottla_connect_core::{Connectors, Plugins, RUNTIME, Runtime};
use ottla_connect_data::topics::{ConfigRecord, Settings, TargetState};

/// A connector that Apache's worker gets, or that changes there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::runtime) struct Addition {
    pub(in crate::runtime) connector: String,
    /// How many tasks of this worker may still have open transactions, which must end first.
    pub(in crate::runtime) fence: u32,
    /// The records for the topic of Apache's worker.
    pub(in crate::runtime) records: Vec<ConfigRecord>,
}

/// The connectors that Apache's worker has to give up: they were deleted, or run here.
pub(in crate::runtime) fn removals<'a>(
    ours: &Connectors,
    theirs: &'a Connectors,
    plugins: &Plugins,
) -> Vec<&'a str> {
    theirs.names().filter(|name| java_settings(name, ours, plugins).is_none()).collect()
}

/// The connectors that Apache's worker lacks, or has with other settings or another target state. A connector that still has
/// tasks here has to wait for their end.
pub(in crate::runtime) fn additions(
    ours: &Connectors,
    theirs: &Connectors,
    plugins: &Plugins,
) -> Vec<Addition> {
    let addition = |name: &str| {
        let settings = java_settings(name, ours, plugins)?;
        if ours.get(name).is_some_and(|entry| !entry.tasks.is_empty()) {
            return None;
        }
        let known = theirs.get(name);
        let target = ours.target(name);
        let mut records = Vec::new();
        // Apache's leader ends the tasks of a stopped connector before it writes the state.
        if target == TargetState::Stopped && known.is_some_and(|entry| !entry.tasks.is_empty()) {
            records.extend(Connectors::publish_tasks(name, Vec::new()));
        }
        if target != theirs.target(name) {
            records.push(ConfigRecord::TargetState { connector: name.to_owned(), state: Some(target) });
        }
        if known.is_none_or(|entry| entry.settings != settings) {
            records.extend(Connectors::put(name, settings, None));
        }
        if records.is_empty() {
            return None;
        }
        let fence = if known.is_none() { ours.fenced_tasks(name) } else { 0 };
        Some(Addition { connector: name.to_owned(), fence, records })
    };
    ours.names().filter_map(addition).collect()
}

/// The settings that Apache's worker gets; none if the connector does not run there. Some Java classes refuse settings that
/// they do not know, so the choice of the runtime stays here.
fn java_settings(name: &str, ours: &Connectors, plugins: &Plugins) -> Option<Settings> {
    let settings = &ours.get(name)?.settings;
    match plugins.runtime(settings) {
        Runtime::Java { .. } => Some(for_java(settings)),
        Runtime::Ottla => None,
    }
}

/// The settings without those that only this worker knows.
pub(super) fn for_java(settings: &Settings) -> Settings {
    settings
        .iter()
        .filter(|(key, _)| *key != RUNTIME)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nothing is built in.
    const PLUGINS: Plugins = Plugins { connectors: &[], converters: &[], transforms: &[], predicates: &[] };

    fn replay(connectors: &mut Connectors, records: Vec<ConfigRecord>) {
        records.into_iter().for_each(|record| drop(connectors.replay(record)));
    }

    fn settings(file: &str) -> Settings {
        [("connector.class", "x.Y"), ("file", file), (RUNTIME, "java")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    /// Carries out what is due, and returns how many records that took.
    fn settle(ours: &Connectors, theirs: &mut Connectors) -> usize {
        let removed: Vec<_> =
            removals(ours, theirs, &PLUGINS).into_iter().flat_map(Connectors::delete).collect();
        let added = additions(ours, theirs, &PLUGINS);
        let records: Vec<_> =
            removed.into_iter().chain(added.into_iter().flat_map(|added| added.records)).collect();
        let count = records.len();
        replay(theirs, records);
        assert_eq!((removals(ours, theirs, &PLUGINS), additions(ours, theirs, &PLUGINS)), (vec![], vec![]));
        count
    }

    #[test]
    fn list_of_apaches_worker_follows_ours() {
        let (mut ours, mut theirs) = (Connectors::default(), Connectors::default());
        replay(&mut ours, Connectors::put("a", settings("1"), Some(TargetState::Paused)));
        assert_eq!(settle(&ours, &mut theirs), 2);
        assert_eq!(theirs.get("a").unwrap().settings, for_java(&settings("1")));
        assert_eq!(theirs.target("a"), TargetState::Paused);
        replay(&mut ours, Connectors::put("a", settings("2"), None));
        assert_eq!(settle(&ours, &mut theirs), 1);
        replay(&mut theirs, Connectors::publish_tasks("a", vec![settings("2")]));
        let target = |state| ConfigRecord::TargetState { connector: "a".to_owned(), state: Some(state) };
        for (state, records, tasks) in [(TargetState::Started, 1, 1), (TargetState::Stopped, 2, 0)] {
            replay(&mut ours, vec![target(state)]);
            assert_eq!(settle(&ours, &mut theirs), records);
            assert_eq!((theirs.target("a"), theirs.get("a").unwrap().tasks.len()), (state, tasks));
        }
        replay(&mut ours, Connectors::delete("a"));
        assert_eq!(settle(&ours, &mut theirs), 2);
        assert_eq!(theirs.names().count(), 0);
    }

    #[test]
    fn connector_with_tasks_here_waits_for_their_end() {
        let (mut ours, theirs) = (Connectors::default(), Connectors::default());
        replay(&mut ours, Connectors::put("a", settings("1"), None));
        replay(&mut ours, Connectors::publish_tasks("a", vec![settings("1")]));
        replay(&mut ours, vec![ConfigRecord::TaskCount { connector: "a".to_owned(), tasks: 1 }]);
        assert_eq!(additions(&ours, &theirs, &PLUGINS), []);
        replay(&mut ours, Connectors::publish_tasks("a", Vec::new()));
        assert_eq!(additions(&ours, &theirs, &PLUGINS)[0].fence, 1);
    }
}
