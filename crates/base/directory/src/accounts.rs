//! Finds the account behind the name of a login or an ACL.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::dns_domain;
use crate::session::{Entry, Search, any_of, equals};
use crate::{Entries, NAMES_AT_ONCE};

const PRINCIPAL_NAME: &str = "userPrincipalName";

/// The attributes that tell whether an account may work: of Active Directory, 389 Directory Server, OpenLDAP and POSIX.
pub(crate) const STATE_ATTRIBUTES: [&str; 5] =
    ["userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime", "shadowExpire"];

/// The attributes that change with a password. Active Directory has the first one.
pub(crate) const PASSWORD_ATTRIBUTES: [&str; 3] = ["pwdLastSet", "pwdChangedTime", "modifyTimestamp"];

/// How many wrong passwords Active Directory has counted, and the time of the last one.
pub(crate) const FAILURE_ATTRIBUTES: [&str; 2] = ["badPwdCount", "badPasswordTime"];

/// Windows counts time from the year 1601.
pub(crate) const WINDOWS_EPOCH_MS: i64 = -11_644_473_600_000;

/// A user of the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// The name as the directory spells it.
    pub name: String,
    /// Whether it is disabled or has expired. A lockout after wrong passwords does not apply here, since anyone can cause one.
    pub is_disabled: bool,
}

impl Account {
    pub(crate) fn of(entry: &Entry, users: &Entries, now_ms: i64) -> Option<Self> {
        let [flags, expires, lock, locked_at, expiry_day] = STATE_ATTRIBUTES;
        let is_disabled = entry.number(flags).is_some_and(|flags| flags & 2 != 0)
            || entry
                .number(expires)
                .is_some_and(|ticks| ticks > 0 && ticks / 10_000 + WINDOWS_EPOCH_MS <= now_ms)
            || entry.first(lock).is_some_and(|value| value.eq_ignore_ascii_case("true"))
            || entry.first(locked_at) == Some("000001010000Z")
            || entry.number(expiry_day).is_some_and(|day| day > 0 && day <= now_ms / 86_400_000);

        Some(Self { name: entry.name(users)?.to_owned(), is_disabled })
    }
}

/// The entry for each name that means exactly one user. A name may be in any letter case, or a user principal name.
pub(crate) fn find(
    search: &mut dyn Search,
    users: &Entries,
    names: &[&str],
) -> Result<BTreeMap<String, Entry>, String> {
    let attributes = [
        &STATE_ATTRIBUTES[..],
        &PASSWORD_ATTRIBUTES,
        &FAILURE_ATTRIBUTES,
        &[PRINCIPAL_NAME, &users.name_attribute],
    ]
    .concat();
    let mut found = BTreeMap::new();

    for names in names.chunks(NAMES_AT_ONCE) {
        let mut conditions = Vec::new();
        for name in names {
            conditions.push(equals(&users.name_attribute, name));
            if let Some((short, _)) = name.rsplit_once('@') {
                conditions.extend([equals(PRINCIPAL_NAME, name), equals(&users.name_attribute, short)]);
            }
        }
        let entries = search.search(&users.base, &any_of(&users.filter, conditions), &attributes)?;

        let mut by_spelling = BTreeMap::<_, Vec<_>>::new();
        for entry in &entries {
            for (rank, spelling) in spellings(entry, users).into_iter().enumerate() {
                by_spelling.entry((rank, spelling)).or_default().push(entry);
            }
        }
        for name in names {
            if let Some([entry]) =
                (0..3).find_map(|rank| by_spelling.get(&(rank, Some(name.to_lowercase())))).map(Vec::as_slice)
            {
                found.insert((*name).to_owned(), (*entry).clone());
            }
        }
    }
    Ok(found)
}

/// Adds the names that no search has `found`. A former spelling stays with its account. The others are deleted, or the filter for
/// users hides them since they are disabled.
pub(crate) fn add_missing(
    found: &mut BTreeMap<String, Account>,
    before: &BTreeMap<String, Account>,
    disabled: &BTreeSet<String>,
) {
    let known = before.iter().map(|(spelling, account)| (spelling, &account.name));

    for (spelling, name) in known.chain(disabled.iter().zip(disabled)) {
        if !found.contains_key(spelling) {
            let account = found
                .get(name)
                .cloned()
                .unwrap_or_else(|| Account { name: spelling.clone(), is_disabled: true });
            found.insert(spelling.clone(), account);
        }
    }
}

/// The names of an entry in lower case, by their precedence. Each user of Active Directory is also `NAME@DOMAIN`.
fn spellings(entry: &Entry, users: &Entries) -> [Option<String>; 3] {
    let name = entry.name(users).map(str::to_lowercase);
    let in_domain = name
        .as_ref()
        .filter(|_| entry.first(STATE_ATTRIBUTES[0]).is_some())
        .map(|name| format!("{name}@{}", dns_domain(&entry.dn)));

    [name, entry.first(PRINCIPAL_NAME).map(str::to_lowercase), in_domain]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeServer, entries, entry};

    #[test]
    fn each_spelling_finds_the_account() {
        let mut server = FakeServer::new(&[
            "cn=a,dc=bank uid=Ann userPrincipalName=a.doe@mail.example userAccountControl=512",
            "cn=b,dc=bank uid=twin",
            "cn=c,dc=bank uid=Twin",
        ]);

        let found = find(
            &mut server,
            &entries("uid"),
            &["ANN", "A.Doe@mail.example", "ann@bank", "ann@elsewhere", "twin"],
        )
        .unwrap();

        assert_eq!(Vec::from_iter(found.keys()), ["A.Doe@mail.example", "ANN", "ann@bank"]);
    }

    #[test]
    fn disabled_and_expired_accounts() {
        let is_disabled = |state| {
            Account::of(&entry(&format!("cn=a uid=a {state}")), &entries("uid"), 1_700_000_000_000)
                .unwrap()
                .is_disabled
        };

        for state in [
            "userAccountControl=514",
            "accountExpires=133000000000000000",
            "nsAccountLock=TRUE",
            "shadowExpire=1",
        ] {
            assert!(is_disabled(state), "{state}");
        }
        for state in [
            "userAccountControl=512",
            "accountExpires=0",
            "accountExpires=9223372036854775807",
            "pwdAccountLockedTime=20260101000000Z",
        ] {
            assert!(!is_disabled(state), "{state}");
        }
    }

    #[test]
    fn former_spelling_stays_and_hidden_accounts_are_disabled() {
        let row = |spelling: &str, name: &str, is_disabled| {
            (spelling.to_owned(), Account { name: name.to_owned(), is_disabled })
        };
        let mut found = BTreeMap::from([row("ann", "ann", false)]);

        add_missing(
            &mut found,
            &[row("ann@old", "ann", false), row("bob", "bob", false)].into(),
            &["eve".to_owned()].into(),
        );

        assert_eq!(
            found,
            [
                row("ann", "ann", false),
                row("ann@old", "ann", false),
                row("bob", "bob", true),
                row("eve", "eve", true)
            ]
            .into()
        );
    }
}
