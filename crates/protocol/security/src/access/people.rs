//! What a directory says about users: their names, their groups, and whether they may still work.

use std::fmt;
use std::sync::Arc;

use hashbrown::HashMap;

/// One user. All names are in the form of ACLs, such as `User:ann` and `Group:staff`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Person {
    /// The canonical name, and then the other spellings by which ACLs or logins refer to this user.
    pub names: Vec<Box<str>>,
    /// The groups that the user is in.
    pub groups: Vec<Box<str>>,
    /// Groups whose names may mean a group of this user, and its former names. Only their denials apply.
    pub doubtful_groups: Vec<Box<str>>,
    /// Whether the account is disabled, expired or deleted.
    pub is_disabled: bool,
}

/// All users of whom a node knows more than their ACLs.
#[derive(Debug, Clone, Default)]
pub struct People {
    by_name: HashMap<Box<str>, Arc<Person>>,
    unread_groups: Vec<Box<str>>,
}

impl People {
    /// The members of `unread_groups` are unknown, so their denials apply to all users.
    pub fn new(people: impl IntoIterator<Item = Person>, unread_groups: Vec<Box<str>>) -> Self {
        let mut by_name = HashMap::new();
        for person in people.into_iter().map(Arc::new) {
            by_name.extend(person.names.iter().map(|name| (name.clone(), Arc::clone(&person))));
        }

        Self { by_name, unread_groups }
    }

    /// The user with this name, in any of its known spellings.
    pub fn get(&self, principal: &str) -> Option<&Person> {
        self.by_name.get(principal).map(|person| &**person)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_name.keys().map(|name| &**name)
    }

    pub(super) fn unread_groups(&self) -> &[Box<str>] {
        &self.unread_groups
    }
}

/// Tells the names that logins of the company may have from those of the cluster's own users.
#[derive(Clone)]
pub struct CompanyNames(Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl CompanyNames {
    /// The function gets a name without `User:`.
    pub fn new(contains: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(contains))
    }

    pub(super) fn contains(&self, principal: &str) -> bool {
        principal.strip_prefix("User:").is_some_and(&*self.0)
    }
}

impl fmt::Debug for CompanyNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CompanyNames")
    }
}
