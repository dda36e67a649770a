//! Quotas of clients and the throttle times that result.

mod client_quotas;
mod mutation_tokens;
mod recent;
mod usage;

pub use client_quotas::{ClientQuotas, Quota, QuotaBucket, QuotaEntity, QuotaKey, QuotaKind, QuotaName};
pub use mutation_tokens::MutationTokens;
pub use recent::{Recent, Windows};
pub use usage::QuotaUsage;
