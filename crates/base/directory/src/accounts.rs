//! Finds the account behind the name of a login or an ACL.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::dns_domain;
use crate::session::{Entry, SID, Search, UUID, any_of, equals, has_id};
use crate::{Entries, NAMES_AT_ONCE};

const PRINCIPAL_NAME: &str = "userPrincipalName";

/// Active Directory computes it, as `DOMAIN\NAME`.
const LOGON_NAME: &str = "msDS-PrincipalName";

/// The number of an entry's [`spellings`].
const SPELLINGS: usize = 4;

/// The attributes that tell whether an account may work: of Active Directory, 389 Directory Server, OpenLDAP and POSIX.
pub(crate) const STATE_ATTRIBUTES: [&str; 5] =
    ["userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime", "shadowExpire"];

/// The attributes that change with a password, and not with a failed login. Active Directory has the first one.
pub(crate) const PASSWORD_ATTRIBUTES: [&str; 2] = ["pwdLastSet", "pwdChangedTime"];

/// How many wrong passwords Active Directory has counted, and the time of the last one.
pub(crate) const FAILURE_ATTRIBUTES: [&str; 2] = ["badPwdCount", "badPasswordTime"];

/// Windows counts time from the year 1601.
pub(crate) const WINDOWS_EPOCH_MS: i64 = -11_644_473_600_000;

/// A user of the directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Account {
    /// The name as the directory spells it.
    pub name: String,
    /// Whether it is disabled or has expired. A lockout after wrong passwords does not apply here, since anyone can cause one.
    pub is_disabled: bool,
    /// Its SID or UUID, which stays when it is renamed. It is empty if the server shows none.
    pub id: String,
    /// Whether it still has this name. If not, it counts as disabled.
    pub presence: Presence,
}

/// What has become of the name of an account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Presence {
    /// The account has it.
    #[default]
    Listed,
    /// No account has it.
    Gone,
    /// Another account has it now, for which the ACLs and jobs with this name were not meant.
    Reused,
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

        Some(Self {
            name: entry.name(users)?.to_owned(),
            is_disabled,
            id: entry.id().to_owned(),
            presence: Presence::Listed,
        })
    }

    /// Whether `other` is another account, which has got the name that this one has lost.
    pub fn is_succeeded_by(&self, other: &Self) -> bool {
        self.presence != Presence::Listed
            && self.id != other.id
            && !self.id.is_empty()
            && !other.id.is_empty()
    }
}

/// The entry for each name that means exactly one user. A name may be in any letter case, a user principal name, or `DOMAIN\NAME`.
pub(crate) fn find(
    search: &mut dyn Search,
    users: &Entries,
    names: &[&str],
) -> Result<BTreeMap<String, Entry>, String> {
    let mut found = find_by_spelling(search, users, names)?;

    // Two domains of a forest may each have an `ann`. Their principal names differ, but both would become `User:ann`.
    let other_name = |spelling: &str, entry: &Entry| {
        entry.name(users).filter(|name| !name.eq_ignore_ascii_case(spelling)).map(str::to_owned)
    };
    let canonical =
        BTreeSet::from_iter(found.iter().filter_map(|(spelling, entry)| other_name(spelling, entry)));
    let unique = find_by_spelling(search, users, &Vec::from_iter(canonical.iter().map(String::as_str)))?;

    found.retain(|spelling, entry| other_name(spelling, entry).is_none_or(|name| unique.contains_key(&name)));
    Ok(found)
}

fn find_by_spelling(
    search: &mut dyn Search,
    users: &Entries,
    names: &[&str],
) -> Result<BTreeMap<String, Entry>, String> {
    let attributes = [
        &STATE_ATTRIBUTES[..],
        &PASSWORD_ATTRIBUTES,
        &FAILURE_ATTRIBUTES,
        &[PRINCIPAL_NAME, LOGON_NAME, SID, UUID, &users.name_attribute],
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
            if let Some((_, short)) = name.split_once('\\') {
                conditions.push(equals(&users.name_attribute, short));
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
            if let Some([entry]) = (0..SPELLINGS)
                .find_map(|rank| by_spelling.get(&(rank, Some(name.to_lowercase()))))
                .map(Vec::as_slice)
            {
                found.insert((*name).to_owned(), (*entry).clone());
            }
        }
    }
    Ok(found)
}

/// The entries that have these ids.
pub(crate) fn find_by_id(
    search: &mut dyn Search,
    users: &Entries,
    ids: &[&str],
) -> Result<Vec<Entry>, String> {
    let attributes = [&STATE_ATTRIBUTES[..], &[SID, UUID, &users.name_attribute]].concat();

    let mut found = Vec::new();
    for ids in ids.chunks(NAMES_AT_ONCE) {
        let filter = any_of(&users.filter, ids.iter().map(|id| has_id(id)));
        found.extend(search.search(&users.base, &filter, &attributes)?);
    }
    Ok(found)
}

/// Adds the names that no search has `found`. A former spelling stays with its account. The others are deleted or renamed, or the
/// filter for users hides them since they are disabled. Another account gets such a name only if it is among the `reusable` ones.
/// The `moved` accounts still exist, so a new id under one of their names is not the work of a rebuilt directory.
pub(crate) fn add_missing(
    found: &mut BTreeMap<String, Account>,
    before: &BTreeMap<String, Account>,
    moved: &[Account],
    reusable: &[String],
) {
    let moved_ids = BTreeSet::from_iter(moved.iter().map(|account| &account.id));
    let may_reuse = |name: &str| {
        reusable.iter().any(|listed| listed == "*" || listed.to_lowercase() == name.to_lowercase())
    };

    for (spelling, known) in before {
        let gone = || Account {
            name: spelling.clone(),
            is_disabled: true,
            id: known.id.clone(),
            presence: Presence::Gone,
        };
        let is_other =
            |now: &Account| known.is_succeeded_by(now) || now.id != known.id && moved_ids.contains(&known.id);

        let account = match found.get(spelling) {
            Some(now) if is_other(now) && !may_reuse(&now.name) && !may_reuse(spelling) => {
                Account { presence: Presence::Reused, ..gone() }
            }
            Some(_) => continue,
            None => found.get(&known.name).filter(|now| !is_other(now)).cloned().unwrap_or_else(gone),
        };
        found.insert(spelling.clone(), account);
    }
}

/// The names of an entry in lower case, by their precedence. Each user of Active Directory is also `NAME@DOMAIN` and `DOMAIN\NAME`.
fn spellings(entry: &Entry, users: &Entries) -> [Option<String>; SPELLINGS] {
    let name = entry.name(users).map(str::to_lowercase);
    let domain = dns_domain(&entry.dn);
    let of_windows = name.as_ref().filter(|_| entry.first(STATE_ATTRIBUTES[0]).is_some());

    // Where the server does not tell the short name of the domain, it is usually the first label.
    let short_domain = domain.split('.').next().unwrap_or_default();
    let logon_name = entry.first(LOGON_NAME).map(str::to_lowercase);
    [
        name.clone(),
        entry.first(PRINCIPAL_NAME).map(str::to_lowercase),
        of_windows.map(|name| format!("{name}@{domain}")),
        logon_name.or_else(|| of_windows.map(|name| format!("{short_domain}\\{name}"))),
    ]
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
            let presence = if is_disabled { Presence::Gone } else { Presence::Listed };
            (
                spelling.to_owned(),
                Account { name: name.to_owned(), is_disabled, presence, ..Account::default() },
            )
        };
        let mut found = BTreeMap::from([row("ann", "ann", false)]);

        add_missing(&mut found, &[row("ann@old", "ann", false), row("bob", "bob", false)].into(), &[], &[]);

        assert_eq!(
            found,
            [row("ann", "ann", false), row("ann@old", "ann", false), row("bob", "bob", true),].into()
        );
    }

    #[test]
    fn name_with_a_domain_means_only_a_user_of_that_domain() {
        let mut server = FakeServer::new(&[
            "cn=a,dc=bank uid=Ann userAccountControl=512",
            r"cn=b,dc=bank uid=bob userAccountControl=512 msDS-PrincipalName=CORP\bob",
        ]);

        let found =
            find(&mut server, &entries("uid"), &[r"BANK\ann", r"OTHER\ann", r"corp\bob", r"BANK\bob"]);

        assert_eq!(Vec::from_iter(found.unwrap().keys()), [r"BANK\ann", r"corp\bob"]);
    }

    #[test]
    fn namesakes_in_two_domains_do_not_become_one_user() {
        let mut server = FakeServer::new(&[
            "cn=a,dc=emea,dc=bank uid=ann userPrincipalName=ann@emea.bank",
            "cn=a,dc=apac,dc=bank uid=ann userPrincipalName=ann@apac.bank",
        ]);

        assert!(find(&mut server, &entries("uid"), &["ann@emea.bank"]).unwrap().is_empty());
    }
}
