//! What users may do in the console, beside what the cluster's ACLs allow them.

use std::str::FromStr;

use ottla_registry::api::Method;
use ottla_security::{Authorizer, Principal};

/// What a user may do. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// See everything that the ACLs allow.
    Look,
    /// Also produce and copy messages, and register schemas.
    Produce,
    /// Also reset groups, and pause and restart connectors.
    Operate,
    /// Also run queries, create views and topics, and change boards. Hidden fields stay hidden.
    Develop,
    /// Everything.
    Administer,
}

const NAMES: [(&str, Role); 5] = [
    ("look", Role::Look),
    ("produce", Role::Produce),
    ("operate", Role::Operate),
    ("develop", Role::Develop),
    ("administer", Role::Administer),
];

impl Role {
    /// The name in the configuration.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(_, role)| *role == self).map_or("", |(name, _)| name)
    }

    /// Refuses a user whose role does not include this one.
    pub(crate) fn check(self, role: Option<Self>) -> Result<(), String> {
        if role.is_some_and(|role| role >= self) {
            return Ok(());
        }
        let has = role.map_or_else(|| "no role".to_owned(), |role| format!("the role {}", role.name()));
        Err(format!(
            "this needs the role {}, and you have {has}: ask an administrator to grant it in ottla.console.roles",
            self.name()
        ))
    }

    /// The role that a request of the page needs.
    pub(crate) fn needed(method: Method, path: &[&str]) -> Self {
        use Method::{Get, Post};
        match (method, path) {
            (Get, _) => Self::Look,
            (
                Post,
                ["topics", _, "messages" | "copies"] | ["topics", _, _, _, "return"] | ["schemas", ..],
            ) => Self::Produce,
            (_, ["groups", ..]) => Self::Operate,
            (_, ["connectors", _, action, ..]) if *action != "config" => Self::Operate,
            (Post, ["questions" | "sql" | "topics"]) | (_, ["boards", ..]) => Self::Develop,
            _ => Self::Administer,
        }
    }
}

/// The roles of users, such as `look:*;produce:ann,bob;administer:Group:platform`. Without any, everyone may do what the ACLs allow.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Roles(Vec<(Role, Vec<String>)>);

/// A text that names no roles.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "'{0}' is not a valid role; write roles as look:*;produce:ann,bob;operate:carl;develop:Group:analysts;administer:root"
)]
pub struct InvalidRoles(String);

impl FromStr for Roles {
    type Err = InvalidRoles;

    fn from_str(text: &str) -> Result<Self, InvalidRoles> {
        let role = |part: &str| {
            let invalid = || InvalidRoles(part.to_owned());
            let (name, users) = part.split_once(':').ok_or_else(invalid)?;
            let known = NAMES.iter().find(|(known, _)| *known == name.trim()).ok_or_else(invalid)?;
            let users = users.split(',').map(str::trim).filter(|user| !user.is_empty());
            let users: Option<Vec<String>> = users.map(user_name).collect();
            Ok((known.1, users.filter(|users| !users.is_empty()).ok_or_else(invalid)?))
        };
        let parts = text.split(';').map(str::trim).filter(|part| !part.is_empty());
        parts.map(role).collect::<Result<_, _>>().map(Self)
    }
}

/// The name of a user, who may be written as in ACLs, or `Group:NAME`. None for what would match no user: quotes, a pattern, or the
/// next role behind a comma.
fn user_name(text: &str) -> Option<String> {
    let name = match text.split_once(':') {
        Some((kind, name)) if kind.eq_ignore_ascii_case("user") => name.trim(),
        Some((kind, name)) if kind.eq_ignore_ascii_case("group") => {
            // The commas of a DN would separate users.
            let name = name.trim();
            return (!name.is_empty() && !name.contains(['"', '*', '='])).then(|| format!("Group:{name}"));
        }
        Some((kind, _)) if NAMES.iter().any(|(role, _)| *role == kind) => return None,
        _ => text,
    };
    (name == "*" || !name.is_empty() && !name.contains(['"', '*'])).then(|| name.to_owned())
}

impl Roles {
    /// The highest role of a node's caller, by all spellings of its name and by its groups.
    pub fn of_principal(&self, principal: &Principal, authorizer: Option<&Authorizer>) -> Option<Role> {
        let names: Vec<_> = match authorizer {
            _ if *principal == Principal::anonymous() => Vec::new(),
            Some(authorizer) => authorizer.names_of(principal).collect(),
            None => principal.groups().chain([principal.as_str()]).collect(),
        };

        let role = |name: &str| match name.strip_prefix("User:") {
            Some(user) => self.of(Some(user)),
            None => self.named(Some(name)),
        };
        names.into_iter().map(role).fold(self.of(None), Ord::max)
    }

    /// The highest role of a user; none if no role names the user. Visitors without a login are only in roles for `*`.
    pub(crate) fn of(&self, user: Option<&str>) -> Option<Role> {
        self.named(user.filter(|user| Principal::group_name(user).is_none()))
    }

    fn named(&self, user: Option<&str>) -> Option<Role> {
        if self.0.is_empty() {
            return Some(Role::Administer);
        }
        let has = |users: &[String]| users.iter().any(|named| named == "*" || Some(named.as_str()) == user);
        self.0.iter().filter(|(_, users)| has(users)).map(|(role, _)| *role).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_role_counts() {
        let roles: Roles = "look:*; produce:ann,bob ;administer:ann;".parse().unwrap();
        let of = |user| roles.of(Some(user));
        assert_eq!(
            (of("ann"), of("bob"), of("eve")),
            (Some(Role::Administer), Some(Role::Produce), Some(Role::Look))
        );
        assert_eq!(roles.of(None), Some(Role::Look));
        assert_eq!("produce:ann".parse::<Roles>().unwrap().of(Some("eve")), None);
        assert_eq!(Roles::default().of(None), Some(Role::Administer));
        for wrong in
            ["look", "look:", "watch:ann", "ann", "look:dev-*", "look:ann,operate:bob", "look:\"ann\""]
        {
            assert_eq!(wrong.parse::<Roles>(), Err(InvalidRoles(wrong.to_owned())));
        }
    }

    #[test]
    fn roles_that_requests_need() {
        for (method, path, role) in [
            (Method::Get, "topics/orders/messages", Role::Look),
            (Method::Post, "connector-plugins/x/validate", Role::Administer),
            (Method::Post, "topics/orders/messages", Role::Produce),
            (Method::Post, "topics/orders/0/17/return", Role::Produce),
            (Method::Post, "topics/orders/copies", Role::Produce),
            (Method::Post, "schemas/orders-value", Role::Produce),
            (Method::Delete, "schemas/orders-value", Role::Administer),
            (Method::Post, "groups/shop/offsets", Role::Operate),
            (Method::Delete, "groups/shop", Role::Operate),
            (Method::Post, "connectors/shop/restart", Role::Operate),
            (Method::Post, "connectors", Role::Administer),
            (Method::Delete, "connectors/shop", Role::Administer),
            (Method::Post, "topics/orders/empty", Role::Administer),
            (Method::Delete, "topics/orders", Role::Administer),
            (Method::Post, "access/acls", Role::Administer),
            (Method::Post, "sql", Role::Develop),
            (Method::Post, "questions", Role::Develop),
            (Method::Get, "boards/shop/rows", Role::Look),
            (Method::Post, "boards/shop/tiles", Role::Develop),
            (Method::Post, "demo", Role::Administer),
        ] {
            let parts: Vec<&str> = path.split('/').collect();
            assert_eq!(Role::needed(method, &parts), role, "{method:?} {path}");
        }
    }

    #[test]
    fn users_as_principals() {
        let roles: Roles = "look:User:*;administer:User:bob".parse().unwrap();
        assert_eq!(
            (roles.of(Some("bob")), roles.of(Some("eve"))),
            (Some(Role::Administer), Some(Role::Look))
        );
    }

    #[test]
    fn group_gives_its_role_to_its_members_only() {
        let roles: Roles = "look:*;develop:Group:analysts;administer:root".parse().unwrap();
        let callers = [
            Principal::user("ann").with_groups(["analysts"]),
            Principal::user("Group:analysts"),
            Principal::group("root"),
        ];

        assert_eq!(
            callers.map(|caller| roles.of_principal(&caller, None).unwrap()),
            [Role::Develop, Role::Look, Role::Look]
        );
        assert!("administer:Group:cn=a,dc=b".parse::<Roles>().is_err());
    }
}
