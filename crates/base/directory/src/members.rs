//! Finds the users of a group. It lists the DNs of entries, which need not have the names of their users in them.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use crate::accounts::{self, Account, STATE_ATTRIBUTES};
use crate::names::{is_below, normalized, parts};
use crate::session::{Entry, SID, Search, TOO_MANY, any_of, equals};
use crate::{Entries, NAMES_AT_ONCE};

/// The first two have DNs, and the last has the names of users.
const MEMBERS: [&str; 3] = ["member", "uniqueMember", "memberUid"];

/// The attributes of a group that lead to its users.
pub(crate) const GROUP_ATTRIBUTES: [&str; 7] =
    [MEMBERS[0], MEMBERS[1], MEMBERS[2], "objectClass", "groupType", "gidNumber", SID];

/// The attributes in which a user of Active Directory, and one of POSIX, names its primary group.
const PRIMARY_IDS: [&str; 2] = ["primaryGroupID", "gidNumber"];

/// Active Directory sends a long list in parts, as `member;range=0-1499`.
const RANGE: &str = "member;range=";

/// How long the user of an entry is remembered. The lists of members are read each time.
const NAME_AGE_MAX_MS: u64 = 600_000;

/// The user behind each normalized DN that is not a group, with the time when it was read.
#[derive(Debug, Default)]
pub(crate) struct MemberCache(HashMap<String, (i64, Option<Account>)>);

/// Reads the members of groups during one refresh.
pub(crate) struct MemberReader<'a> {
    pub(crate) search: &'a mut dyn Search,
    pub(crate) users: &'a Entries,
    cache: &'a mut MemberCache,
    pub(crate) now_ms: i64,
    /// The inner groups that this refresh has read, by normalized DN.
    groups: HashMap<String, Entry>,
    /// The users whose primary group it is, by the [`primary_condition`] of a group.
    primary: HashMap<String, Vec<Entry>>,
    /// The groups whose lists this refresh has read, by DN.
    lists: HashMap<String, Rc<DirectMembers>>,
    /// The members that were disabled when their entries were read.
    pub(crate) disabled: BTreeSet<String>,
}

/// The members of a group, without those of the groups within it.
struct DirectMembers {
    users: BTreeSet<String>,
    /// The normalized DNs of the groups within it.
    groups: Vec<String>,
}

/// The attribute and the value of the users whose primary group this is. A group does not list them.
fn primary_condition(group: &Entry) -> Option<(&'static str, &str)> {
    match group.first(SID) {
        Some(sid) => Some((PRIMARY_IDS[0], sid.rsplit_once('-')?.1)),
        None => Some((PRIMARY_IDS[1], group.first(PRIMARY_IDS[1])?)),
    }
}

/// Whether it is a distribution group of Active Directory, which gives no permissions there either.
pub(crate) fn is_mailing_list(group: &Entry) -> bool {
    group.number("groupType").is_some_and(|flags| flags & 0x8000_0000 == 0)
}

fn has_class(entry: &Entry, class: &str) -> bool {
    entry.values("objectClass").iter().any(|own| own.eq_ignore_ascii_case(class))
}

fn is_group(entry: &Entry) -> bool {
    ["group", "groupOfNames", "groupOfUniqueNames", "groupOfMembers"]
        .iter()
        .any(|class| has_class(entry, class))
        || has_class(entry, "posixGroup") && !has_class(entry, "posixAccount")
        || MEMBERS.iter().any(|attribute| entry.first(attribute).is_some())
}

impl<'a> MemberReader<'a> {
    pub(crate) fn new(
        search: &'a mut dyn Search,
        users: &'a Entries,
        cache: &'a mut MemberCache,
        now_ms: i64,
    ) -> Self {
        cache.0.retain(|_, (read_ms, _)| read_ms.abs_diff(now_ms) < NAME_AGE_MAX_MS);
        Self {
            search,
            users,
            cache,
            now_ms,
            groups: HashMap::new(),
            primary: HashMap::new(),
            lists: HashMap::new(),
            disabled: BTreeSet::new(),
        }
    }

    /// The users of a group and of the groups within it. The second set has those that only a mailing list leads to.
    pub(crate) fn users_of(&mut self, group: &Entry) -> Result<[BTreeSet<String>; 2], String> {
        let mut found = [BTreeSet::new(), BTreeSet::new()];
        let mut seen = BTreeSet::new();
        let mut waiting = vec![(normalized(&group.dn), false)];
        self.groups.entry(normalized(&group.dn)).or_insert_with(|| group.clone());

        while let Some((dn, is_in_list)) = waiting.pop() {
            let is_in_list = is_in_list || is_mailing_list(&self.groups[&dn]);
            if !seen.insert((dn.clone(), is_in_list)) {
                continue;
            }

            let members = self.direct_members(dn)?;
            found[usize::from(is_in_list)].extend(members.users.iter().cloned());
            waiting.extend(members.groups.iter().map(|inner| (inner.clone(), is_in_list)));
        }

        found[1] = &found[1] - &found[0];
        Ok(found)
    }

    /// Each list is read once in a refresh, although many groups may contain its group.
    fn direct_members(&mut self, dn: String) -> Result<Rc<DirectMembers>, String> {
        if let Some(known) = self.lists.get(&dn) {
            return Ok(Rc::clone(known));
        }

        let group = self.groups[&dn].clone();
        let mut users = BTreeSet::new();
        let listed = list(self.search, &group, &mut users)?;
        self.load(&listed)?;
        self.check_named(group.values(MEMBERS[2]))?;

        let mut accounts = self.primary_members(&group)?;
        let mut groups = Vec::new();
        for dn in listed.iter().map(|dn| normalized(dn)) {
            accounts.extend(self.cache.0.get(&dn).and_then(|(_, account)| account.clone()));
            groups.extend(self.groups.contains_key(&dn).then_some(dn));
        }
        self.load_primary(&Vec::from_iter(groups.iter().map(|inner| self.groups[inner].clone())))?;

        let disabled = accounts.iter().filter(|account| account.is_disabled);
        self.disabled.extend(disabled.map(|account| account.name.clone()));
        users.extend(accounts.into_iter().map(|account| account.name));

        let members = Rc::new(DirectMembers { users, groups });
        self.lists.insert(dn, Rc::clone(&members));
        Ok(members)
    }

    /// Finds the disabled accounts among members that a group lists by their names.
    fn check_named(&mut self, names: &[String]) -> Result<(), String> {
        // No DN begins with this sign.
        let key = |name: &str| format!("={name}");
        let unknown = Vec::from_iter(
            names.iter().map(String::as_str).filter(|name| !self.cache.0.contains_key(&key(name))),
        );
        let found = accounts::find(self.search, self.users, &unknown)?;

        for name in names {
            let read = || {
                (self.now_ms, found.get(name).and_then(|entry| Account::of(entry, self.users, self.now_ms)))
            };
            if let (_, Some(Account { name, is_disabled: true, .. })) =
                self.cache.0.entry(key(name)).or_insert_with(read)
            {
                self.disabled.insert(name.clone());
            }
        }
        Ok(())
    }

    /// Reads the users whose primary groups these are. Most groups have none, so one search asks for many.
    pub(crate) fn load_primary(&mut self, groups: &[Entry]) -> Result<(), String> {
        let conditions =
            groups.iter().filter_map(primary_condition).map(|(attribute, id)| equals(attribute, id));
        let unknown =
            BTreeSet::from_iter(conditions.filter(|condition| !self.primary.contains_key(condition)));
        let attributes =
            [&STATE_ATTRIBUTES[..], &PRIMARY_IDS, &[SID, "objectClass", &self.users.name_attribute]].concat();

        let unknown = Vec::from_iter(unknown);
        let mut waiting = Vec::from_iter(unknown.chunks(NAMES_AT_ONCE));
        while let Some(conditions) = waiting.pop() {
            let filter = any_of("", conditions.to_vec());
            let mut search = |low: u32, high: u32| {
                let range = if high - low == u32::MAX {
                    String::new()
                } else {
                    format!("(uidNumber>={low})(uidNumber<={high})")
                };
                self.search.search(&self.users.base, &format!("(&{filter}{range})"), &attributes)
            };

            // Not all servers can order user ids, so ranges are only for a group that exceeds the limit by itself.
            let entries = match conditions.len() {
                1 => in_ranges(0, u32::MAX, &mut search)?,
                count => match search(0, u32::MAX) {
                    Err(error) if error == TOO_MANY => {
                        waiting.extend(conditions.chunks(count.div_ceil(2)));
                        continue;
                    }
                    entries => entries?,
                },
            };

            let mut found =
                HashMap::<_, Vec<_>>::from_iter(conditions.iter().map(|key| (key.clone(), Vec::new())));
            for entry in entries {
                // A group of POSIX has its own number in the same attribute.
                let own_ids = &PRIMARY_IDS[..if has_class(&entry, "posixAccount") { 2 } else { 1 }];
                for condition in own_ids.iter().filter_map(|id| Some(equals(id, entry.first(id)?))) {
                    found.entry(condition).and_modify(|users| users.push(entry.clone()));
                }
            }
            self.primary.extend(found);
        }
        Ok(())
    }

    fn primary_members(&mut self, group: &Entry) -> Result<Vec<Account>, String> {
        self.load_primary(std::slice::from_ref(group))?;
        let entries =
            primary_condition(group).and_then(|(attribute, id)| self.primary.get(&equals(attribute, id)));

        // A global catalog has several domains, which use the same ids.
        let domain = |entry: &Entry| Some(entry.first(SID)?.rsplit_once('-')?.0.to_owned());
        let is_of_domain =
            |user: &&Entry| domain(group).zip(domain(user)).is_none_or(|(own, other)| own == other);
        Ok(entries
            .into_iter()
            .flatten()
            .filter(is_of_domain)
            .filter_map(|entry| Account::of(entry, self.users, self.now_ms))
            .collect())
    }

    /// Reads the entries that are not known yet. Not all servers can search for DNs, but all can for their first parts.
    fn load(&mut self, dns: &[String]) -> Result<(), String> {
        let users = self.users;
        let attributes = [&GROUP_ATTRIBUTES[..], &STATE_ATTRIBUTES, &[&users.name_attribute]].concat();
        let unknown: Vec<_> = dns.iter().filter(|dn| !self.knows(dn)).collect();

        let first_parts = unknown
            .iter()
            .filter(|dn| is_below(dn, &users.base))
            .filter_map(|dn| parts(dn)?.into_iter().next());
        let conditions: Vec<_> = first_parts.map(|(attribute, value)| equals(&attribute, &value)).collect();
        for conditions in conditions.chunks(NAMES_AT_ONCE) {
            for entry in self.search.search(&users.base, &any_of("", conditions.to_vec()), &attributes)? {
                self.keep(normalized(&entry.dn), entry);
            }
        }

        for dn in unknown {
            if !self.knows(dn)
                && let Some(entry) = self.search.read(dn, &attributes)?
            {
                self.keep(normalized(dn), entry);
            }
        }
        Ok(())
    }

    /// Reads the entries of these users again at the next refresh. A renamed one may have kept its DN.
    pub(crate) fn forget(&mut self, names: &BTreeSet<&str>) {
        self.cache.0.retain(|_, (_, account)| {
            account.as_ref().is_none_or(|account| !names.contains(account.name.as_str()))
        });
    }

    fn knows(&self, dn: &str) -> bool {
        let dn = normalized(dn);
        self.cache.0.contains_key(&dn) || self.groups.contains_key(&dn)
    }

    fn keep(&mut self, dn: String, entry: Entry) {
        if is_group(&entry) {
            self.groups.insert(dn, entry);
            return;
        }

        // An entry elsewhere may have the name of a user, and be another person.
        let account =
            Account::of(&entry, self.users, self.now_ms).filter(|_| is_below(&entry.dn, &self.users.base));
        self.cache.0.insert(dn, (self.now_ms, account));
    }
}

/// Halves a range of user ids until the results of each part are within the server's limit.
fn in_ranges<T>(
    low: u32,
    high: u32,
    search: &mut impl FnMut(u32, u32) -> Result<Vec<T>, String>,
) -> Result<Vec<T>, String> {
    match search(low, high) {
        Err(error) if error == TOO_MANY && low < high => {
            let middle = low.midpoint(high);
            let mut found = in_ranges(low, middle, search)?;
            found.extend(in_ranges(middle + 1, high, search)?);

            // A server that cannot order the ids finds nothing.
            if found.is_empty() { Err(error) } else { Ok(found) }
        }
        result => result,
    }
}

/// Returns the entries that a group lists, and adds the users that it lists by their names.
fn list(search: &mut dyn Search, group: &Entry, users: &mut BTreeSet<String>) -> Result<Vec<String>, String> {
    users.extend(group.values(MEMBERS[2]).iter().cloned());
    let mut entries = [group.values(MEMBERS[0]), group.values(MEMBERS[1])].concat();
    let mut next = take_range(group, &mut entries);
    while let Some(first) = next {
        let part = search.read(&group.dn, &[&format!("{RANGE}{first}-*")])?;
        next = part.and_then(|part| take_range(&part, &mut entries)).filter(|next| *next > first);
    }
    entries.retain(|dn| !dn.is_empty());
    Ok(entries)
}

/// Adds a part of a long list. Returns where the next one begins.
fn take_range(group: &Entry, entries: &mut Vec<String>) -> Option<u64> {
    let (name, values) = group.attributes.iter().find(|(name, _)| name.starts_with(RANGE))?;
    entries.extend_from_slice(values);
    name.rsplit('-').next()?.parse::<u64>().ok()?.checked_add(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeServer, entries, entry};

    #[test]
    fn long_list_goes_on_until_a_star() {
        let part = |name: &str| Entry {
            dn: String::new(),
            attributes: vec![(name.to_owned(), vec!["a".to_owned()])],
        };
        let mut entries = Vec::new();
        assert_eq!(take_range(&part("member;range=0-1499"), &mut entries), Some(1500));
        assert_eq!(take_range(&part("member;range=1500-*"), &mut entries), None);
        assert_eq!(entries.len(), 2);
    }

    fn read(server: &mut FakeServer, cache: &mut MemberCache, group: &str) -> [String; 2] {
        let found = MemberReader::new(server, &entries("uid"), cache, 0).users_of(&entry(group)).unwrap();
        found.map(|users| Vec::from_iter(users).join(" "))
    }

    #[test]
    fn primary_and_nested_members_apply_but_not_those_of_a_mailing_list() {
        let mut server = FakeServer::new(&[
            "cn=a,dc=bank uid=ann primaryGroupID=7 objectSid=S-1-5-21-1-100",
            "cn=f,dc=bank uid=foreign primaryGroupID=7 objectSid=S-1-5-21-11-100",
            "cn=b,dc=bank uid=bob",
            "cn=inner,dc=bank groupType=-2147483646 objectSid=S-1-5-21-1-7 member=cn=inner,dc=bank",
            "cn=list,dc=bank groupType=8 member=cn=b,dc=bank member=cn=a,dc=bank",
        ]);

        assert_eq!(
            read(
                &mut server,
                &mut MemberCache::default(),
                "cn=g member=cn=inner,dc=bank member=cn=list,dc=bank"
            ),
            ["ann", "bob"]
        );
    }

    #[test]
    fn empty_group_is_not_remembered_as_a_user() {
        let mut cache = MemberCache::default();
        let mut users = |inner| {
            read(
                &mut FakeServer::new(&[inner, "cn=a,dc=bank uid=ann"]),
                &mut cache,
                "cn=g member=cn=new,dc=bank",
            )
        };

        assert_eq!(users("cn=new,dc=bank uid=new objectClass=group"), ["", ""]);
        assert_eq!(users("cn=new,dc=bank uid=new objectClass=group member=cn=a,dc=bank"), ["ann", ""]);
    }

    #[test]
    fn large_group_takes_few_requests_and_then_none() {
        let numbers = 0..2 * NAMES_AT_ONCE;
        let mut server =
            FakeServer::new(&Vec::from_iter(numbers.clone().map(|n| format!("cn={n},dc=bank uid=u{n}"))));
        let group = format!("cn=g{}", String::from_iter(numbers.map(|n| format!(" member=CN={n},DC=bank"))));
        let mut cache = MemberCache::default();

        for _ in 0..2 {
            assert_eq!(read(&mut server, &mut cache, &group)[0].split(' ').count(), 2 * NAMES_AT_ONCE);
            assert_eq!(server.requests, 2);
        }
    }

    #[test]
    fn primary_group_above_the_size_limit_is_read_in_parts() {
        let mut search = |low, high| {
            let found = Vec::from_iter((1000..2200).filter(|id| (low..=high).contains(id)));
            if found.len() > 500 { Err(TOO_MANY.to_owned()) } else { Ok(found) }
        };

        assert_eq!(in_ranges(0, u32::MAX, &mut search), Ok(Vec::from_iter(1000..2200)));
    }

    #[test]
    fn expired_member_of_a_posix_group_is_disabled() {
        let mut server =
            FakeServer::new(&["uid=ann,dc=bank shadowExpire=1", "uid=bob,dc=bank shadowExpire=9"]);
        let users = entries("uid");
        let mut cache = MemberCache::default();
        let mut reader = MemberReader::new(&mut server, &users, &mut cache, 2 * 86_400_000);

        reader.users_of(&entry("cn=pay,dc=bank memberUid=ann memberUid=bob")).unwrap();

        assert_eq!(Vec::from_iter(reader.disabled), ["ann"]);
    }
}
