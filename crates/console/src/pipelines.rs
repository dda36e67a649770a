//! The interface to the code that creates a pipeline. The command line shares that code, so the console does not contain it.

use futures_util::future::BoxFuture;
use ottla_client::Admin;
use ottla_client::producer::Producer;
use ottla_connect::rest::Rest;

/// Creates or checks a pipeline. The result is a report for the user, and so is the error.
pub type CreatePipeline = fn(NewPipeline) -> BoxFuture<'static, Result<String, String>>;

/// What `ottla pipeline create` needs, with the clients of the user who asks.
#[expect(missing_debug_implementations, reason = "the addresses have passwords")]
pub struct NewPipeline {
    /// Its name.
    pub name: String,
    /// The address of the source.
    pub from: String,
    /// The address of the target.
    pub to: String,
    /// The tables, separated by commas; empty for all.
    pub tables: String,
    /// The format of its topics.
    pub format: Option<String>,
    /// Whether it is only checked.
    pub is_trial: bool,
    /// The user's admin client.
    pub admin: Admin,
    /// The user's producer.
    pub producer: Producer,
    /// The Connect worker, with the user's login.
    pub worker: Rest,
}
