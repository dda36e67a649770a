//! What answers take from Apache's worker, which runs the connectors that need Java.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ottla_connect_data::topics::{Settings, State, Status};

use super::View;
use crate::{ConnectorKind, ConnectorStatuses, Connectors, Runtime, Statuses};

/// What is known of Apache's worker. It has a list of connectors and states of its own.
#[derive(Debug, Clone, Copy)]
pub struct JavaView<'a> {
    /// Its connectors.
    pub connectors: &'a Connectors,
    /// Their states.
    pub statuses: &'a Statuses,
    /// Its connector classes, with their versions.
    pub classes: &'a BTreeMap<String, (ConnectorKind, String)>,
    /// Set while Apache's worker of this node does not run.
    pub outage: Option<JavaOutage<'a>>,
}

/// Apache's worker of this node does not run, so its last states are outdated.
#[derive(Debug, Clone, Copy)]
pub struct JavaOutage<'a> {
    /// Its address in states.
    pub worker_id: &'a str,
    /// Why it cannot run; none while it starts.
    pub cause: Option<&'a str>,
}

impl<'a> JavaView<'a> {
    /// The status that is true at the moment.
    pub(super) fn current(&self, status: &'a Status) -> Cow<'a, Status> {
        let is_outdated = |outage: &JavaOutage<'_>| {
            outage.worker_id == status.worker_id && !matches!(status.state, State::Paused | State::Stopped)
        };
        match self.outage.filter(is_outdated) {
            None => Cow::Borrowed(status),
            Some(JavaOutage { cause: None, .. }) => {
                Cow::Owned(Status { state: State::Unassigned, trace: None, ..status.clone() })
            }
            Some(JavaOutage { cause: Some(cause), .. }) => {
                Cow::Owned(Status { state: State::Failed, trace: Some(cause.to_owned()), ..status.clone() })
            }
        }
    }
}

impl<'a> View<'a> {
    pub(super) fn is_in_java(&self, name: &str) -> bool {
        matches!(self.runtime(name), Some(Runtime::Java { .. }))
    }

    /// The states of a connector, from the worker that runs it. Apache's has none until it has started a new connector.
    pub(super) fn statuses_of(&self, name: &str) -> Option<&'a ConnectorStatuses> {
        let in_java = self.java.statuses.get(name).filter(|_| self.java.connectors.get(name).is_some());
        in_java.filter(|_| self.is_in_java(name)).or_else(|| self.statuses.get(name))
    }

    /// The settings of a connector's tasks, from the list of the worker that runs it.
    pub(super) fn tasks_of(&self, name: &str) -> &'a [Settings] {
        let connectors = if self.is_in_java(name) { self.java.connectors } else { self.connectors };
        connectors.get(name).map_or(&[], |entry| &entry.tasks)
    }
}
