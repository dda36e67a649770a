//! SASL for Kafka's clients and servers: PLAIN, SCRAM and OAUTHBEARER, and their JAAS configurations.
//!
//! The crate creates and checks messages, but never sends any. It never generates random numbers: callers pass the
//! nonces. Errors and debug output never contain secrets.
//!
//! Start with [`ClientSession`] for clients, with [`PlainMessage`], [`ScramExchange`] and [`OauthMessage`] for servers,
//! and with [`LoginModule`] and [`JaasFile`] for configurations.

mod allowed_urls;
mod client;
mod credential;
mod jaas;
mod mechanism;
mod name;
mod nonce;
mod oauth;
mod plain;
mod scram;
mod secret;
mod token;

pub use allowed_urls::{ALLOWED_URLS, ForbiddenUrl, check_allowed};
pub use client::{ClientError, ClientSession, Credentials};
pub use credential::ScramCredential;
pub use jaas::{ControlFlag, JaasError, JaasFile, LoginModule};
pub use mechanism::{Mechanism, ScramMechanism, UnknownMechanism};
pub use nonce::nonce;
pub use oauth::{OauthError, OauthMessage, Rejection};
pub use plain::{PlainError, PlainMessage};
pub use scram::{ScramError, ScramExchange, ScramFirstMessage};
pub use secret::Secret;
pub use token::TokenHmac;
