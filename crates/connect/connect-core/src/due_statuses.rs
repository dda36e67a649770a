//! The states that the leader tells: those of connectors, and the end of those that are gone.

use ottla_connect_data::topics::{Settings, State, Status, StatusRecord, TargetState};

use crate::{Connectors, Plugins, Runtime, Statuses};

/// What the leader knows besides connectors and states.
#[derive(Debug, Clone, Copy)]
pub struct Teller<'a> {
    /// The classes that are built in.
    pub plugins: &'a Plugins,
    /// The leader's address.
    pub worker_id: &'a str,
    /// Its generation in the group.
    pub generation: i32,
    /// Why a connector that needs Java does not run, by the setting that is the reason and the class; none if Apache's worker
    /// runs it, which tells its states itself.
    pub java_refusal: Option<fn(&str, &str) -> String>,
}

/// The records that make the states suit the connectors.
pub fn due_statuses(connectors: &Connectors, statuses: &Statuses, teller: Teller<'_>) -> Vec<StatusRecord> {
    let mut due = Vec::new();
    for name in connectors.names() {
        let Some(entry) = connectors.get(name) else { continue };
        let known = statuses.find(name);
        let status = teller.status(&entry.settings, connectors.target(name));
        let is_known = known.and_then(|known| known.connector.as_ref()).is_some_and(|known| {
            (known.state, &known.trace, &known.worker_id) == (status.state, &status.trace, &status.worker_id)
        });
        if !is_known {
            due.push(StatusRecord::Connector { connector: name.to_owned(), status: Some(status) });
        }
        let count = entry.tasks.len() as u32;
        let tasks = known.into_iter().flat_map(|known| known.tasks.range(count..));
        due.extend(tasks.map(|(task, _)| StatusRecord::Task {
            connector: name.to_owned(),
            task: *task,
            status: None,
        }));
    }
    for (name, known) in statuses.all().filter(|(name, _)| connectors.get(name).is_none()) {
        let connector = || name.to_owned();
        let tasks = known.tasks.keys();
        due.extend(tasks.map(|task| StatusRecord::Task {
            connector: connector(),
            task: *task,
            status: None,
        }));
        let topics = known.topics.keys();
        due.extend(topics.map(|topic| StatusRecord::Topic {
            topic: topic.clone(),
            connector: connector(),
            status: None,
        }));
        due.extend(known.reset_starts.keys().map(|partition| StatusRecord::Reset {
            connector: connector(),
            partition: partition.clone(),
            start: None,
        }));
        let copies = known.copies.keys();
        due.extend(copies.map(|topic| StatusRecord::Copy {
            connector: connector(),
            topic: topic.clone(),
            state: None,
        }));
        due.extend(statuses.rewind_positions(name));
        due.extend(statuses.clear_incidents(name));
        due.extend(
            known
                .connector
                .is_some()
                .then(|| StatusRecord::Connector { connector: connector(), status: None }),
        );
    }
    due
}

impl Teller<'_> {
    fn status(&self, settings: &Settings, target: TargetState) -> Status {
        let class = settings.get("connector.class").map_or("", |class| class.trim());
        let (state, trace) = match (target, self.plugins.runtime(settings)) {
            (TargetState::Stopped, _) => (State::Stopped, None),
            (_, Runtime::Java { reason }) => match self.java_refusal {
                Some(refusal) => (State::Failed, Some(refusal(&reason, class))),
                None => (State::Unassigned, None),
            },
            (TargetState::Paused, Runtime::Ottla) => (State::Paused, None),
            (TargetState::Started, Runtime::Ottla) => (State::Running, None),
        };
        let class = self.plugins.connector(class);
        Status {
            state,
            trace,
            worker_id: self.worker_id.to_owned(),
            generation: self.generation,
            version: class.map(|class| class.version.to_owned()),
            waiting: None,
            tables: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::{PLUGINS, settings};

    const TELLER: Teller<'_> = Teller {
        plugins: &PLUGINS,
        worker_id: "w",
        generation: 1,
        java_refusal: Some(|reason, _| format!("{reason} needs Java")),
    };

    #[test]
    fn states_follow_the_connectors() {
        let (mut connectors, mut statuses) = (Connectors::default(), Statuses::default());
        let class = |class| settings([("connector.class", class)]);
        let created = [
            Connectors::put("a", class("FileStreamSink"), Some(TargetState::Paused)),
            Connectors::put("b", class("x.Y"), None),
            Connectors::publish_tasks("a", vec![class("FileStreamSink")]),
        ];
        created.into_iter().flatten().for_each(|record| drop(connectors.replay(record)));
        let mut settle = |connectors: &Connectors| {
            let due = due_statuses(connectors, &statuses, TELLER);
            due.iter().cloned().for_each(|record| statuses.replay(record));
            assert_eq!(due_statuses(connectors, &statuses, TELLER), [], "once is enough");
            let state = |name: &str| Some(statuses.get(name)?.connector.as_ref()?.state.name());
            (due.len(), state("a"), state("b"))
        };
        assert_eq!(settle(&connectors), (2, Some("PAUSED"), Some("FAILED")));
        Connectors::delete("b").into_iter().for_each(|record| drop(connectors.replay(record)));
        assert_eq!(settle(&connectors), (1, Some("PAUSED"), None));
    }

    #[test]
    fn states_of_former_tasks_are_deleted() {
        let (mut connectors, mut statuses) = (Connectors::default(), Statuses::default());
        let status = TELLER.status(&settings([]), TargetState::Started);
        let task = StatusRecord::Task { connector: "a".to_owned(), task: 1, status: Some(status) };
        statuses.replay(task);
        let class = settings([("connector.class", "FileStreamSink")]);
        Connectors::put("a", class, None).into_iter().for_each(|record| drop(connectors.replay(record)));
        let due = due_statuses(&connectors, &statuses, TELLER);
        let deleted = StatusRecord::Task { connector: "a".to_owned(), task: 1, status: None };
        assert!(due.len() == 2 && due.contains(&deleted), "{due:?}");
    }
}
