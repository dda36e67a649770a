//! Quotas, and the SCRAM credentials that are stored with a user's quotas.

mod client;
mod ip;
mod scram;

pub use client::ClientQuotaConfig;
pub use ip::IpQuotaConfig;
pub use scram::ScramConfig;
