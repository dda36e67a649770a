//! Records sent to a URL by POST: in order, each at least once.
//!
//! `parts` and `verdict` say what is sent next and what an answer means; the sinks for search use them, too.
//!
//! # Where it differs from Aiven's connector
//!
//! - Each request has the header `Idempotency-Key`, so that a server can drop repeated ones.
//! - A failing server is asked for ever, and `Retry-After` counts. Aiven's task fails after `max.retries`.
//! - A redirect is an error. Aiven's connector takes it for a success, though the records are lost.
//! - A refused batch is halved until the refused record is found, so `errors.tolerance=all` goes with batches.
//! - Values may also be bytes, which are sent as they are, and numbers and lists, as JSON.

mod keys;
pub mod masking;
mod oauth2;
pub(crate) mod parts;
pub(crate) mod request;
pub mod settings;
mod sink;
pub mod verdict;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work, changed_without_effect};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: |settings| changed_without_effect(keys::KEYS, settings),
        uses_keys: false,
        ..Checks::NONE
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { Ok(Box::new(sink::HttpSink::new(&context)?) as Box<dyn Sink>) })
}
