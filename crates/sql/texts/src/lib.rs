//! Prepares texts for language models, in both SQL dialects.

mod chunks;
mod redact;

pub use self::chunks::text_chunks;
pub use self::redact::redacted;
