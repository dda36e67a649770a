//! Google Cloud Pub/Sub: a source for subscriptions, and a sink for topics.
//!
//! The source acknowledges a message once Kafka has committed it. `ledger` decides what is acknowledged, extended, and dropped as a
//! repeat. The sink publishes each record at least once.
//!
//! # Where they differ from Google's connectors
//!
//! - A message that the source has written is not written again after a crash.
//! - Both take `cps.useEmulator`. The source extends deadlines, and shows errors. It has one task, and pulls without streams.
//! - The fields of a struct are in the order of their names, so the same attributes give the same schema.
//! - `hash_value` hashes the message's data. Java hashes its address in memory.
//! - The sink publishes the bytes of numbers, and the text of keys that are bytes. Java publishes nothing, and an address.
//! - A message that Pub/Sub refuses can be a dead letter, and a header that is too long leaves a warning.
//! - The identity of the machine counts only with `ottla.credentials=machine`.

mod api;
mod client;
mod inspect;
mod keys;
mod ledger;
mod message;
mod record;
mod sink;
mod source;

use ottla_connect_core::{
    BuiltIn, Checks, KeyValues, Sink, Source, StartTask, Warnings, changed_without_effect,
};

/// The source as the runtime starts it.
pub const SOURCE: BuiltIn = BuiltIn {
    class: keys::SOURCE,
    start: StartTask::Source(|context| {
        Box::pin(async move { Ok(Box::new(source::PubSubSource::start(&context).await?) as Box<dyn Source>) })
    }),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::SOURCE.keys, settings),
        inspect: Some(|context| Box::pin(inspect::source(context))),
        ..Checks::NONE
    },
};

/// The sink as the runtime starts it.
pub const SINK: BuiltIn = BuiltIn {
    class: keys::SINK,
    start: StartTask::Sink(|context| {
        Box::pin(async move { Ok(Box::new(sink::PubSubSink::start(&context).await?) as Box<dyn Sink>) })
    }),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::SINK.keys, settings),
        inspect: Some(|context| Box::pin(inspect::sink(context))),
        records: |settings| {
            let form =
                message::MessageForm::read(&KeyValues::new(keys::SINK.keys, settings)?, Warnings::default());
            Ok(Box::new(move |record| form.message(record).map(drop)))
        },
        ..Checks::NONE
    },
};

#[cfg(test)]
fn test_settings(pairs: &[(&str, &str)]) -> ottla_connect_data::topics::Settings {
    let needed = [("cps.project", "p"), ("cps.topic", "t"), ("cps.subscription", "s"), ("kafka.topic", "k")];
    needed.iter().chain(pairs).map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
