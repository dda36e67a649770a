//! The user for whom a service of the node acts.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;
use std::sync::Arc;

use crate::{MalformedPrincipal, PatternType, Principal, ResourceType, ServiceResource};

/// The user for whom a service acts. Its ACLs and quotas are those of a Kafka client with this principal at this address.
///
/// As a text it is `User:ann@10.0.0.7`, without the grants and the groups of its login. Queries and connectors store their owner in that form.
#[derive(Debug, Clone, Eq)]
pub struct Caller {
    /// Its identity, such as `User:ann`.
    pub principal: Principal,
    /// The address that it connects from.
    pub address: IpAddr,
    /// What the service adds to the user's rights for one job, such as the changelog topics of a query. All operations are allowed.
    pub grants: Arc<[ServiceResource]>,
    /// The user who sends a request as this team, for the audit log. It is neither stored nor compared.
    pub member: Option<Arc<str>>,
}

impl Caller {
    /// A caller without grants.
    pub fn new(principal: Principal, address: IpAddr) -> Self {
        Self { principal, address: address.to_canonical(), grants: Arc::default(), member: None }
    }

    /// A caller on this machine without a login. Stored queries and connectors that have no owner run as this one.
    pub fn local_anonymous() -> Self {
        Self::new(Principal::anonymous(), Ipv4Addr::LOCALHOST.into())
    }

    /// Whether it is `User:ANONYMOUS`.
    pub fn is_anonymous(&self) -> bool {
        self.principal == Principal::anonymous()
    }

    /// The same caller with these grants in place of its own.
    #[must_use]
    pub fn with_grants(&self, grants: impl IntoIterator<Item = ServiceResource>) -> Self {
        Self { grants: grants.into_iter().collect(), ..self.clone() }
    }

    /// The form in which one node names the caller to another: a list of texts, each after its length as four bytes. The first
    /// one is the caller. Each other one is a grant, after a letter for its type and `=` or `^` for its pattern; or a group,
    /// as `Group:NAME`; or the member, after `by `.
    pub fn to_bytes(&self) -> Vec<u8> {
        let grants = self.grants.iter().map(|grant| {
            let pattern = if grant.pattern_type == PatternType::Prefixed { '^' } else { '=' };
            format!(
                "{}{pattern}{}",
                char::from(b'a'.saturating_add_signed(grant.resource_type.id())),
                grant.name
            )
        });
        let mut bytes = Vec::new();
        for text in [self.to_string()]
            .into_iter()
            .chain(grants)
            .chain(self.principal.groups().map(str::to_owned))
            .chain(self.member.iter().map(|member| format!("by {member}")))
        {
            bytes.extend((text.len() as u32).to_be_bytes());
            bytes.extend(text.as_bytes());
        }
        bytes
    }

    /// Reads what [`to_bytes`](Self::to_bytes) has written.
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let Self { principal, address, .. } = take_text(&mut bytes)?.parse().ok()?;
        let (mut grants, mut groups, mut member) = (Vec::new(), Vec::new(), None);
        while !bytes.is_empty() {
            let text = take_text(&mut bytes)?;
            if let Some(group) = Principal::group_name(text) {
                groups.push(group);
                continue;
            }
            if let Some(user) = text.strip_prefix("by ") {
                member = Some(user.into());
                continue;
            }
            let (head, name) = text.split_at_checked(2)?;
            let resource_type = ResourceType::from_id(head.as_bytes()[0].wrapping_sub(b'a') as i8)?;
            grants.push(match head.as_bytes()[1] {
                b'=' => ServiceResource::literal(resource_type, name),
                b'^' => ServiceResource::prefixed(resource_type, name),
                _ => return None,
            });
        }
        Some(Self { member, ..Self::new(principal.with_groups(groups), address).with_grants(grants) })
    }
}

fn take_text<'a>(bytes: &mut &'a [u8]) -> Option<&'a str> {
    let (len, rest) = bytes.split_first_chunk()?;
    let (text, rest) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
    *bytes = rest;
    str::from_utf8(text).ok()
}

/// Equal callers have equal rights, so the groups of their logins count.
impl PartialEq for Caller {
    fn eq(&self, other: &Self) -> bool {
        (&self.principal, self.address, &self.grants) == (&other.principal, other.address, &other.grants)
            && self.principal.groups().eq(other.principal.groups())
    }
}

impl Hash for Caller {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.principal, self.address, &self.grants).hash(state);
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.principal, self.address)
    }
}

impl FromStr for Caller {
    type Err = MalformedPrincipal;

    fn from_str(text: &str) -> Result<Self, MalformedPrincipal> {
        let malformed = || MalformedPrincipal(text.to_owned());
        let (principal, address) = text
            .rsplit_once('@')
            .filter(|(name, _)| *name != Principal::AUDIT_WRITER)
            .ok_or_else(malformed)?;
        Ok(Self::new(principal.parse()?, address.parse().map_err(|_| malformed())?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_with_at_sign_and_colon() {
        let caller: Caller = "User:ann@shop:example@::1".parse().unwrap();
        assert_eq!(
            (caller.principal.name(), caller.address.to_string().as_str()),
            ("ann@shop:example", "::1")
        );
        assert!("User:ann".parse::<Caller>().is_err());
    }

    #[test]
    fn bytes_keep_the_grants() {
        let caller = Caller::local_anonymous().with_grants([
            ServiceResource::literal(ResourceType::Topic, "ä\0"),
            ServiceResource::prefixed(ResourceType::TransactionalId, ""),
        ]);
        let bytes = caller.to_bytes();
        assert_eq!(Caller::from_bytes(&bytes), Some(caller));
        assert_eq!(Caller::from_bytes(&bytes[..bytes.len() - 1]), None);
    }

    #[test]
    fn groups_of_a_login_reach_other_nodes() {
        let plain = Caller::local_anonymous();
        let caller = Caller { principal: plain.principal.clone().with_groups(["pay"]), ..plain.clone() };
        assert_eq!(Caller::from_bytes(&caller.to_bytes()).as_ref(), Some(&caller));
        assert_ne!(caller, plain);
    }

    #[test]
    fn stored_job_cannot_write_the_audit_trail() {
        assert!("Node:audit@127.0.0.1".parse::<Caller>().is_err());
    }

    #[test]
    fn member_reaches_other_nodes() {
        let team = Caller::new(Principal::group("pay"), Ipv4Addr::LOCALHOST.into());
        let bytes = Caller { member: Some("User:ann".into()), ..team }.to_bytes();
        assert_eq!(Caller::from_bytes(&bytes).unwrap().member.as_deref(), Some("User:ann"));
    }
}
