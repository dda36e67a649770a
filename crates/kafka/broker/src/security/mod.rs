//! Authentication and authorization of clients, and the logins of this node to other nodes.

mod access;
mod audit;
mod bearer;
mod certificates;
mod credentials;
mod delegation;
mod directory;
mod identities;
mod jwks;
mod kerberos;
mod listener;
mod local_access;
mod local_users;
mod node_logins;
mod review;
mod signing_keys;
mod tables;

pub use access::{AUTHORIZER_CLASS, Access, AccessControl, is_super_user};
pub use audit::{Audit, ChangeIntent, CommitStreaks, relay_forever};
pub use certificates::Certificates;
pub use delegation::answer_service;
pub use directory::{copy_bindings, describe_bindings};
pub use identities::Identities;
pub use jwks::is_signed_by;
pub use listener::{ListenerSecurity, SecurityError, probes_tls};
pub use local_access::LocalAccess;
pub use local_access::is_gateway;
pub use node_logins::NodeLogins;
pub use review::{answer_review, security_report};
