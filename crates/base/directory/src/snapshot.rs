//! One reading of the groups and accounts that a cluster names.

use std::collections::{BTreeMap, BTreeSet};

use crate::members::MemberReader;
use crate::{Account, Entries, Group, Presence, accounts, groups};

/// So many [`Snapshot::strangers`] are kept.
const STRANGERS_MAX: usize = 20_000;

/// The part of a directory that a cluster needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The groups that ACLs name, by these names.
    pub groups: BTreeMap<String, Group>,
    /// The accounts that ACLs, logins and jobs have named, by each spelling. A deleted one stays, as disabled.
    pub accounts: BTreeMap<String, Account>,
    /// The disabled members of groups that the filter for users hides. Only their groups show when they are enabled again.
    pub disabled_members: BTreeSet<String>,
    /// The names with a domain that mean no account. During an outage, nothing else tells them from a spelling of one.
    pub strangers: BTreeSet<String>,
}

impl Snapshot {
    /// Whether only the directory can tell whose name this is.
    pub fn has_domain(name: &str) -> bool {
        name.contains(['@', '\\'])
    }

    /// Each former name of a renamed account, with its present one.
    pub fn renamed(&self) -> Vec<(&str, &str)> {
        let accounts = || self.accounts.values().filter(|account| !account.id.is_empty());
        let listed = accounts().filter(|account| account.presence == Presence::Listed);
        let names = BTreeMap::from_iter(listed.map(|account| (&account.id, account.name.as_str())));

        let former = accounts().filter(|account| account.presence != Presence::Listed);
        former.filter_map(|account| Some((account.name.as_str(), *names.get(&account.id)?))).collect()
    }
}

/// Reads these groups and users, and the users of the snapshot `before`.
pub(crate) fn read(
    reader: &mut MemberReader<'_>,
    group_entries: Option<&Entries>,
    group_names: &[&str],
    users: &BTreeSet<String>,
    before: &Snapshot,
    reusable_names: &[String],
) -> Result<Snapshot, String> {
    let groups =
        group_entries.map(|kind| groups::read(reader, kind, group_names, &before.groups)).transpose()?;

    let names: BTreeSet<_> = users
        .iter()
        .chain(before.accounts.keys())
        .chain(before.accounts.values().map(|account| &account.name))
        .chain(&before.strangers)
        .chain(&reader.disabled)
        .map(String::as_str)
        .collect();
    let found = accounts::find(reader.search, reader.users, &Vec::from_iter(names))?;
    let mut accounts: BTreeMap<_, _> = found
        .into_iter()
        .filter_map(|(name, entry)| Some((name, Account::of(&entry, reader.users, reader.now_ms)?)))
        .collect();

    let moved = find_moved(reader, &accounts, &before.accounts)?;
    accounts::add_missing(&mut accounts, &before.accounts, &moved, reusable_names);
    for account in moved {
        accounts.entry(account.name.clone()).or_insert(account);
    }

    let is_missing = |name: &&String| !accounts.contains_key(*name);
    let disabled_members = reader.disabled.iter().filter(is_missing).cloned().collect();
    let strangers =
        before.strangers.union(users).filter(|name| Snapshot::has_domain(name) && is_missing(name));
    let strangers = strangers.take(STRANGERS_MAX).cloned().collect();
    Ok(Snapshot { groups: groups.unwrap_or_default(), accounts, disabled_members, strangers })
}

/// The accounts that were not `found` under one of their names, but still exist.
fn find_moved(
    reader: &mut MemberReader<'_>,
    found: &BTreeMap<String, Account>,
    before: &BTreeMap<String, Account>,
) -> Result<Vec<Account>, String> {
    let is_lost = |(spelling, known): &(&String, &Account)| {
        !known.id.is_empty() && found.get(*spelling).is_none_or(|now| now.id != known.id)
    };
    let lost = || before.iter().filter(is_lost);
    let ids = BTreeSet::from_iter(lost().map(|(_, known)| known.id.as_str()));

    let entries = accounts::find_by_id(reader.search, reader.users, &Vec::from_iter(ids))?;
    let moved =
        Vec::from_iter(entries.iter().filter_map(|entry| Account::of(entry, reader.users, reader.now_ms)));

    let moved_ids = BTreeSet::from_iter(moved.iter().map(|account| &account.id));
    let former_names =
        lost().filter(|(_, known)| moved_ids.contains(&known.id)).map(|(name, _)| name.as_str());
    reader.forget(&former_names.collect());
    Ok(moved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::MemberCache;
    use crate::testing::{FakeServer, entries};

    fn next(before: &Snapshot, texts: &[&str], users: &[&str]) -> Snapshot {
        let mut server = FakeServer::new(texts);
        let kind = entries("uid");
        let mut cache = MemberCache::default();
        let mut reader = MemberReader::new(&mut server, &kind, &mut cache, 0);
        let users = users.iter().map(|&name| name.to_owned()).collect();

        read(&mut reader, Some(&entries("cn")), &["pay"], &users, before, &["rehired".to_owned()]).unwrap()
    }

    #[test]
    fn member_outside_the_filter_works_again_when_it_is_enabled() {
        let state = |flags| {
            [
                "cn=pay,dc=bank member=cn=a,dc=bank".to_owned(),
                format!("cn=a,dc=bank uid=job filtered=yes userAccountControl={flags}"),
            ]
        };

        let disabled = next(&Snapshot::default(), &state(514).each_ref().map(String::as_str), &[]);
        let enabled = next(&disabled, &state(512).each_ref().map(String::as_str), &[]);

        assert_eq!(Vec::from_iter(&disabled.disabled_members), ["job"]);
        assert!(enabled.disabled_members.is_empty() && enabled.accounts.is_empty(), "{enabled:?}");
    }

    #[test]
    fn stranger_is_remembered_until_an_account_has_its_name() {
        let first = next(&Snapshot::default(), &[], &["eve@partner.example", "plain"]);
        let second = next(&first, &[], &[]);
        let third = next(&second, &["cn=e,dc=bank uid=eve userPrincipalName=eve@partner.example"], &[]);

        assert_eq!(Vec::from_iter(&second.strangers), ["eve@partner.example"]);
        assert!(third.strangers.is_empty());
        assert_eq!(third.accounts["eve@partner.example"].name, "eve");
    }

    #[test]
    fn renamed_account_is_found_by_its_id() {
        let first = next(&Snapshot::default(), &["cn=a,dc=bank uid=ann objectSid=S-1-5-7"], &["ann"]);
        let second = next(&first, &["cn=a,dc=bank uid=anne objectSid=S-1-5-7"], &[]);

        assert_eq!(second.renamed(), [("ann", "anne")]);
        assert_eq!(["ann", "anne"].map(|name| second.accounts[name].is_disabled), [true, false]);
    }

    #[test]
    fn name_of_a_deleted_account_goes_to_another_one_only_with_consent() {
        let after = |name: &str, ids: &[Option<&str>]| {
            let mut snapshot = Snapshot::default();
            for id in ids {
                let text = id.map(|id| format!("cn=a,dc=bank uid={name} entryUUID={id}"));
                snapshot = next(&snapshot, text.as_deref().as_slice(), &[name]);
            }
            let account = &snapshot.accounts[name];
            (account.presence, account.is_disabled)
        };

        assert_eq!(after("ann", &[Some("1"), None, Some("2"), Some("2")]), (Presence::Reused, true));
        assert_eq!(after("rehired", &[Some("1"), None, Some("2")]), (Presence::Listed, false));
        assert_eq!(after("ann", &[Some("1"), None, Some("1")]), (Presence::Listed, false), "restored");
        assert_eq!(after("ann", &[Some("1"), Some("2")]), (Presence::Listed, false), "a rebuilt directory");
    }

    #[test]
    fn name_that_moves_between_two_refreshes_is_reused() {
        let first = next(&Snapshot::default(), &["cn=a,dc=bank uid=ann entryUUID=1"], &["ann"]);
        let second =
            next(&first, &["cn=a,dc=bank uid=anne entryUUID=1", "cn=b,dc=bank uid=ann entryUUID=2"], &[]);

        assert_eq!(second.accounts["ann"].presence, Presence::Reused);
        assert_eq!(second.renamed(), [("ann", "anne")]);
    }
}
