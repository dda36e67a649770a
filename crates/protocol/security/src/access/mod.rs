//! Access control with ACLs. Decides as Kafka's `StandardAuthorizer` does.

mod address_range;
mod authorizer;
mod filter;
mod grants;
mod groups;
mod operation;
mod people;
mod prefixes;
#[cfg(test)]
mod reference;
mod resource;
mod review;
mod rule;
mod rules;
mod service_resource;
mod teams;

pub use address_range::{AddressRange, MalformedAddressRange};
pub use authorizer::{Authorizer, SubjectVerdict};
pub use filter::{AccessFilter, PatternFilter, UnknownFilter};
pub use operation::{AclOperation, Operations};
pub use people::{CompanyNames, People, Person};
pub use resource::{PatternType, ResourceType};
pub use review::{Decision, Reason};
pub use rule::{AccessRule, Permission};
pub use rules::AccessRules;
pub use service_resource::ServiceResource;
pub use teams::Team;
