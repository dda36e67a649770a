//! Salesforce: events as they are, or whole rows in Debezium's envelope.
//!
//! All three sources follow channels of the Pub/Sub API (`subscriptions`), and commit their replay ids with the records (`position`).
//! `events` writes each event. `rows` takes from events only the ids, and asks the REST API for these rows. So a row is never older than
//! its event, and the first load needs no consistent point in time: it runs beside the changes, in the order of the ids.
//!
//! # Where they differ from Confluent's connectors
//!
//! Those are closed, so neither records nor offsets were compared. They use CometD, and can log in with a password.

mod api;
mod backlog;
mod event;
mod events;
mod keys;
mod login;
mod object;
mod org;
mod position;
mod rows;
mod subscriptions;

use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, Source, StartTask, TaskContext, Work, changed_without_effect,
};

use self::events::{EventKind, EventSource};
use self::rows::RowSource;

/// The source of whole rows as the runtime starts it.
pub const ROWS: BuiltIn = BuiltIn {
    class: keys::ROWS,
    start: StartTask::Source(|context| {
        Box::pin(async move { Ok(Box::new(RowSource::start(&context).await?) as Box<dyn Source>) })
    }),
    checks: Checks {
        inspect: Some(|context| Box::pin(async move { RowSource::start(&context).await.map(drop) })),
        ..Checks::NONE
    },
};

/// The source of change events as the runtime starts it.
pub const CHANGE_EVENTS: BuiltIn = BuiltIn {
    class: keys::CHANGE_EVENTS,
    start: StartTask::Source(|context| start_events(context, EventKind::Change)),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::CHANGE_EVENTS.keys, settings),
        inspect: Some(|context| inspect_events(context, EventKind::Change)),
        ..Checks::NONE
    },
};

/// The source of platform events as the runtime starts it.
pub const PLATFORM_EVENTS: BuiltIn = BuiltIn {
    class: keys::PLATFORM_EVENTS,
    start: StartTask::Source(|context| start_events(context, EventKind::Platform)),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::PLATFORM_EVENTS.keys, settings),
        inspect: Some(|context| inspect_events(context, EventKind::Platform)),
        ..Checks::NONE
    },
};

fn start_events(context: TaskContext, kind: EventKind) -> Work<'static, Box<dyn Source>> {
    Box::pin(async move { Ok(Box::new(EventSource::start(&context, kind).await?) as Box<dyn Source>) })
}

fn inspect_events(context: TaskContext, kind: EventKind) -> Work<'static, ()> {
    Box::pin(async move {
        let text = "this connector has the same settings as Confluent's, but its records may differ, and it cannot continue from that \
            connector's offsets; ottla.runtime=java runs Confluent's own class";
        context.warnings.condition("class", text);
        EventSource::start(&context, kind).await.map(drop)
    })
}

impl EventKind {
    const fn class(self) -> ConnectorClass {
        match self {
            Self::Change => keys::CHANGE_EVENTS,
            Self::Platform => keys::PLATFORM_EVENTS,
        }
    }
}

#[cfg(test)]
fn test_settings(pairs: &[(&str, &str)]) -> ottla_connect_data::topics::Settings {
    let needed = [("salesforce.consumer.key", "k"), ("sobject.names", "Account"), ("kafka.topic", "t")];
    needed.iter().chain(pairs).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
