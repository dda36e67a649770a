//! The registry's state and rules, without IO and clock.
//!
//! [`State`] changes only by [`State::replay`], which applies the records of `_schemas`. A request that changes something returns the
//! records to write. The server then writes them to memory or to Kafka.

mod compatibility;
mod content;
mod contracts;
mod delete;
mod list;
mod lookup;
mod metadata;
mod names;
mod record;
mod register;
mod settings;
mod state;
mod subject;

pub use content::{Content, Guid, Reference};
pub use list::{Page, Readable, SubjectFilter};
pub use lookup::Format;
pub use record::{Key, Record, Unreadable};
pub use register::{RegisterRequest, Registered};
pub use settings::{Level, Mode};
pub use state::{State, Version};
pub use subject::{DEFAULT_CONTEXT, Subject};
