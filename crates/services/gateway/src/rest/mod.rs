//! The REST proxy. [`server`] has the listener; the rest needs no IO: paths, media types, bodies, errors.
//!
//! The API is version 2 of Confluent's REST proxy, and `GET /stream/TOPIC`, which sends records to browsers as they come.

mod error;
mod format;
mod instance;
mod key;
mod output;
mod pages;
mod partitions;
mod peer;
mod produce;
mod route;
pub mod server;
mod stream;
mod ticket;

pub use error::RestError;
pub use format::{Accepted, Format, accepted, written_format};
pub use instance::InstanceSettings;
pub use key::{KeyType, Window, plain_key, typed_key, windowed_text};
pub use output::{Json, Shown, plain_text, show, write_record};
pub use pages::LOCAL_PAGES;
pub use partitions::{Seek, Subscription, read_offsets, read_partitions, read_seek, read_subscription};
pub use peer::{FORWARDED, authorization, forwarded_headers, is_forwarded_without_caller, peer_url};
pub use produce::{Produced, RecordText, SchemaChoice, encode, read_produced};
pub use route::{Call, InstanceCall, route};
pub use stream::{KeyFilter, Stars, Start, StreamSettings, event_text, position_text, skipped_text, ticket};
pub use ticket::{TICKET_SECONDS, Tickets, issuer, read_ticket_topics, ticket_text};
