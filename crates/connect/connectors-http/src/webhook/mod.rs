//! Webhooks out: each record is sent to a URL by POST, signed as [Standard Webhooks](https://www.standardwebhooks.com) asks for.
//!
//! `lanes` decides which record is sent next, `answer` what an answer means, `address` where requests may go. `sink` sends.
//!
//! The HTTP sink beside it follows Aiven's connector: one request after another, for a server of the same owner. This one is for the servers of
//! others, which fail for some records, are slow, and must know the sender.

mod address;
mod answer;
mod keys;
mod lanes;
mod message;
mod settings;
mod signature;
mod sink;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work};

pub use keys::{CLASS_NAME, OLD_SECRET, OLD_SECRET_UNTIL, SECRET, SENDS_KEY, URL};
pub use signature::{Signer, is_secret};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn =
    BuiltIn { class: keys::CLASS, start: StartTask::Sink(start_task), checks: Checks::NONE };

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move { Ok(Box::new(sink::WebhookSink::start(&context)?) as Box<dyn Sink>) })
}
