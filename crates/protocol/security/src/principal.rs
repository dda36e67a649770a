//! Principals: the identities of clients.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;
use std::sync::Arc;

use ottla_wire::protocol::principal::DefaultPrincipalData;

/// The tagged field of a forwarded principal with its groups, as a list in JSON. Apache Kafka ignores it.
const GROUPS_TAG: u32 = 0x6772_7073;

/// The identity of a client, such as `User:alice`.
#[derive(Debug, Clone)]
pub struct Principal {
    text: Box<str>,
    /// Index of the name, behind the colon.
    name_start: usize,
    /// Whether the client logged in with a delegation token. It cannot create further tokens then.
    pub is_by_token: bool,
    /// The groups that its login names, as `Group:NAME`. The authorizer knows further ones.
    groups: Option<Arc<LoginGroups>>,
}

#[derive(Debug)]
struct LoginGroups {
    names: Vec<Box<str>>,
    /// See [`Principal::path_groups`].
    ancestors: Vec<Box<str>>,
}

/// A text that is not a principal. The message is Kafka's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a string in format principalType:principalName but got {0}")]
pub struct MalformedPrincipal(pub String);

impl Principal {
    /// The type of all principals that Kafka itself creates.
    pub const USER: &str = "User";
    /// The type of groups and teams.
    pub const GROUP: &str = "Group";
    /// The text of the [`audit_writer`](Self::audit_writer).
    pub const AUDIT_WRITER: &str = "Node:audit";
    /// The name of clients without a login or a certificate.
    const ANONYMOUS: &str = "ANONYMOUS";

    /// A principal of this type.
    pub fn new(principal_type: &str, name: &str) -> Self {
        let text = format!("{principal_type}:{name}").into_boxed_str();
        Self { text, name_start: principal_type.len() + 1, is_by_token: false, groups: None }
    }

    /// A principal of the type `User`.
    pub fn user(name: &str) -> Self {
        Self::new(Self::USER, name)
    }

    /// The principal of clients without a login or a certificate.
    pub fn anonymous() -> Self {
        Self::user(Self::ANONYMOUS)
    }

    /// A group, or a team whose jobs run in its name.
    pub fn group(name: &str) -> Self {
        Self::new(Self::GROUP, name)
    }

    /// The name in a text such as `Group:payments`.
    pub fn group_name(text: &str) -> Option<&str> {
        text.strip_prefix("Group:")
    }

    /// Nodes write the audit log in this name. No login and no stored job has it.
    pub fn audit_writer() -> Self {
        Self::new("Node", "audit")
    }

    /// The same principal in the groups with these names.
    #[must_use]
    pub fn with_groups(self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let mut groups: Vec<_> = names.into_iter().map(|name| Self::group(name.as_ref()).text).collect();
        groups.sort_unstable();
        groups.dedup();

        let mut ancestors = Vec::new();
        for mut path in
            groups.iter().filter_map(|group| Self::group_name(group)).filter(|name| name.starts_with('/'))
        {
            while let Some((parent, name)) = path.rsplit_once('/') {
                ancestors.extend(
                    [parent, name]
                        .into_iter()
                        .filter(|name| !name.is_empty())
                        .map(|name| Self::group(name).text),
                );
                path = parent;
            }
        }
        Self {
            groups: (!groups.is_empty()).then(|| Arc::new(LoginGroups { names: groups, ancestors })),
            ..self
        }
    }

    /// The same login under another name.
    #[must_use]
    pub fn renamed(self, name: &str) -> Self {
        Self { text: Self::new(self.principal_type(), name).text, ..self }
    }

    /// The groups `berlin`, `staff` and `/staff` for a login in `/staff/berlin`. Keycloak sends such paths by default, and a denial must not miss them.
    pub(crate) fn path_groups(&self) -> impl Iterator<Item = &str> + Clone {
        self.groups.iter().flat_map(|groups| &groups.ancestors).map(|group| &**group)
    }

    /// The groups that its login names, as `Group:NAME`.
    pub fn groups(&self) -> impl Iterator<Item = &str> + Clone {
        self.groups.iter().flat_map(|groups| &groups.names).map(|group| &**group)
    }

    /// Whether it is a group.
    pub fn is_group(&self) -> bool {
        self.principal_type() == Self::GROUP
    }

    /// The same principal, logged in with a delegation token.
    #[must_use]
    pub fn by_token(self) -> Self {
        Self { is_by_token: true, ..self }
    }

    /// The form in ACLs and records: `User:alice`.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The part before the colon.
    pub fn principal_type(&self) -> &str {
        &self.text[..self.name_start - 1]
    }

    /// The part after the colon.
    pub fn name(&self) -> &str {
        &self.text[self.name_start..]
    }
}

/// Compares type and name, not the kind of login or its groups.
impl PartialEq for Principal {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.name_start == other.name_start
    }
}

impl Eq for Principal {}

impl Hash for Principal {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for Principal {
    type Err = MalformedPrincipal;

    fn from_str(text: &str) -> Result<Self, MalformedPrincipal> {
        let (principal_type, name) =
            text.split_once(':').ok_or_else(|| MalformedPrincipal(text.to_owned()))?;
        Ok(Self::new(principal_type, name))
    }
}

/// The form in which a broker forwards it in an envelope.
impl From<&Principal> for DefaultPrincipalData {
    fn from(principal: &Principal) -> Self {
        let mut data = Self {
            r#type: principal.principal_type().into(),
            name: principal.name().into(),
            token_authenticated: principal.is_by_token,
            ..Self::default()
        };
        if principal.groups.is_some() {
            let names: serde_json::Value = principal.groups().filter_map(Principal::group_name).collect();
            data.unknown_tagged_fields.insert(GROUPS_TAG, names.to_string().into());
        }
        data
    }
}

impl From<&DefaultPrincipalData> for Principal {
    fn from(data: &DefaultPrincipalData) -> Self {
        let groups = data.unknown_tagged_fields.as_slice().iter().find(|(tag, _)| *tag == GROUPS_TAG);
        let groups: Vec<String> =
            groups.and_then(|(_, names)| serde_json::from_slice(names).ok()).unwrap_or_default();
        Self { is_by_token: data.token_authenticated, ..Self::new(&data.r#type, &data.name) }
            .with_groups(groups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_colon_separates_type_and_name() {
        let principal: Principal = "User:CN=a:b".parse().unwrap();
        assert_eq!((principal.principal_type(), principal.name()), ("User", "CN=a:b"));
        assert_eq!(principal.to_string(), "User:CN=a:b");
        assert_eq!("User:".parse::<Principal>().unwrap().name(), "");
        let error = "alice".parse::<Principal>().unwrap_err();
        assert_eq!(
            error.to_string(),
            "expected a string in format principalType:principalName but got alice"
        );
    }

    #[test]
    fn principals_compare_without_login_kind() {
        let by_token = Principal::user("a").by_token();
        assert_eq!(by_token, Principal::user("a"));
        assert_ne!(Principal::new("a", "b:c"), Principal::new("a:b", "c"));
    }

    #[test]
    fn principals_round_trip_through_envelopes() {
        let by_token = Principal::user("a").by_token();
        let carried = Principal::from(&DefaultPrincipalData::from(&by_token));
        assert!(carried == by_token && carried.is_by_token);
    }

    #[test]
    fn envelope_carries_groups() {
        let forwarded =
            Principal::from(&DefaultPrincipalData::from(&Principal::user("ann").with_groups(["b", "a,c"])));
        assert_eq!(forwarded.groups().collect::<Vec<_>>(), ["Group:a,c", "Group:b"]);
    }

    #[test]
    fn path_stands_for_each_of_its_groups() {
        let user = Principal::user("ann").with_groups(["/staff/berlin", "a/b"]);

        assert_eq!(Vec::from_iter(user.path_groups()), ["Group:/staff", "Group:berlin", "Group:staff"]);
    }
}
