//! Authentication, authorization and quotas of clients.
//!
//! - [`ServerSession`] takes a connection through SASL until it has a [`Principal`]. [`PrincipalRules`] map the name of a
//!   certificate to a principal, and [`BearerRules`] check the token of an identity provider.
//! - [`Authorizer`] decides by the cluster's ACLs ([`AccessRules`]) whether a principal may do something, by itself or by
//!   its groups. An [`AuditEvent`] says what it has done.
//! - [`ClientQuotas`] finds the quotas of a client; [`QuotaUsage`] and [`MutationTokens`] compute how long it is throttled.
//!
//! Start at [`Authorizer::allows`] or [`ServerSession`]. The crate does no IO and never reads a clock or a random number: callers
//! pass in the time, nonces and credentials. It decides as Apache Kafka's `StandardAuthorizer`, `SaslServerAuthenticator` and
//! `ClientQuotaManager` do.

mod access;
mod audit;
mod bearer;
mod caller;
mod kerberos_rules;
mod persistent;
mod principal;
mod principal_rules;
mod quota;
mod review_request;
mod session;

pub use access::{
    AccessFilter, AccessRule, AccessRules, AclOperation, AddressRange, Authorizer, CompanyNames, Decision,
    MalformedAddressRange, Operations, PatternFilter, PatternType, People, Permission, Person, Reason,
    ResourceType, ServiceResource, SubjectVerdict, Team, UnknownFilter,
};
pub use audit::{
    AUDIT_TOPIC, AuditEntry, AuditEvent, AuditKind, AuditLimiter, AuditLimits, ChangeKind, StoredEvent,
};
pub use bearer::{BearerRules, RefusedToken, TokenSignature};
pub use caller::Caller;
pub use kerberos_rules::KerberosRules;
pub use principal::{MalformedPrincipal, Principal};
pub use principal_rules::{NoRuleApplies, PrincipalRules, PrincipalRulesError};
pub use quota::{
    ClientQuotas, MutationTokens, Quota, QuotaBucket, QuotaEntity, QuotaKey, QuotaKind, QuotaName,
    QuotaUsage, Recent, Windows,
};
pub use review_request::ReviewRequest;
pub use session::{
    Answer, BearerIdentity, CredentialStore, Expects, PasswordError, SaslOptions, ServerSession, Then,
    TicketExchange, TicketStep, TokenCredential,
};
