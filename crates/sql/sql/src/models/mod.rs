//! Language models that fill columns: `AI_COMPLETE`, `AI_CLASSIFY` and `AI_EMBEDDING`.
//!
//! - [`Definition`] is what `CREATE MODEL` says, and `apis` has the requests and answers of the providers.
//! - `pace` and `pause` decide when a model may be asked, for all queries together. `server` asks it.
//! - `local` runs embedding models in this process.
//! - `audit` writes each question with its answer to a topic, from which a killed query takes the answers that were already paid for.
//! - [`Models`] puts them together.

mod apis;
mod audit;
mod bound;
mod client;
mod config;
mod definition;
mod key;
mod local;
mod pace;
mod pause;
mod recent;
mod record;
mod rows;
mod server;
mod spending;

pub use self::audit::AuditTopic;
pub use self::bound::BoundModel;
pub use self::client::Models;
pub use self::config::ModelConfig;
pub use self::definition::{Audit, Definition};
pub use self::key::{Callers, Keys};
pub use self::local::{FetchedModel, ModelStore, fetch_model};
pub use self::recent::Recent;
pub use self::record::Asker;
pub use self::rows::rows_at_once;
pub use self::server::Unanswered;
