//! Authentication and authorization of clients, and the logins of this node to other nodes.

mod access;
mod bearer;
mod credentials;
mod delegation;
mod jwks;
mod listener;
mod local_access;
mod node_logins;
mod signing_keys;

pub(crate) use access::{AUTHORIZER_CLASS, Access, AccessControl};
pub(crate) use delegation::answer_service;
pub(crate) use listener::{ListenerSecurity, SecurityError, probes_tls};
pub use local_access::LocalAccess;
pub(crate) use local_access::is_gateway;
pub(crate) use node_logins::NodeLogins;
