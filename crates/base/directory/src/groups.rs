//! Decides which group of the directory a name in an ACL means.
//!
//! Names are not unique, and many people can create groups. So a name stays with the group that it meant first. Every other group
//! that it may mean gets only its denials.

use std::collections::{BTreeMap, BTreeSet};

use crate::members::{GROUP_ATTRIBUTES, MemberReader, is_mailing_list};
use crate::names::{is_sid, normalized, parts};
use crate::session::{Entry, SID, UUID, any_of, equals, has_id};
use crate::{Entries, NAMES_AT_ONCE};

/// What the directory has for the name, DN or SID of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// The DN of the group that the name means, or has meant last. It is empty if there has been none.
    pub dn: String,
    /// The SID or UUID of that group, which stays when it is renamed or moved.
    pub id: String,
    /// Its users, with those of the groups within it.
    pub members: BTreeSet<String>,
    /// The users of other groups that the name may mean.
    pub doubtful: BTreeSet<String>,
    /// What an administrator should correct; empty if nothing.
    pub problem: String,
}

/// Reads the groups with these names. `before` is the last result.
pub(crate) fn read(
    reader: &mut MemberReader<'_>,
    kind: &Entries,
    names: &[&str],
    before: &BTreeMap<String, Group>,
) -> Result<BTreeMap<String, Group>, String> {
    let attributes = [&GROUP_ATTRIBUTES[..], &[UUID, &kind.name_attribute]].concat();
    let unknown = Group::default();
    let known = |name: &str| before.get(name).unwrap_or(&unknown);
    let mut groups = BTreeMap::new();

    for names in names.chunks(NAMES_AT_ONCE) {
        let filter = any_of(&kind.filter, names.iter().flat_map(|name| conditions(kind, name, known(name))));
        let entries = reader.search.search(&kind.base, &filter, &attributes)?;
        reader.load_primary(&entries)?;

        for name in names {
            groups.insert((*name).to_owned(), resolve(reader, kind, name, known(name), &entries)?);
        }
    }
    Ok(groups)
}

fn conditions(kind: &Entries, name: &str, known: &Group) -> Vec<String> {
    let mut conditions = vec![equals(&kind.name_attribute, name)];
    conditions.extend(is_sid(name).then(|| equals(SID, name)));
    conditions
        .extend(parts(name).iter().flatten().take(1).map(|(attribute, value)| equals(attribute, value)));
    if !known.id.is_empty() {
        conditions.push(has_id(&known.id));
    }
    conditions
}

fn resolve(
    reader: &mut MemberReader<'_>,
    kind: &Entries,
    name: &str,
    known: &Group,
    entries: &[Entry],
) -> Result<Group, String> {
    // A group whose plain name looks like the SID or DN of another one must not stand in for it.
    let is_dn = parts(name).is_some_and(|parts| parts.len() > 1);
    let has_name = |entry: &Entry| match name {
        _ if is_sid(name) => entry.id() == name,
        _ if is_dn => normalized(&entry.dn) == normalized(name),
        _ => entry.values(&kind.name_attribute).iter().any(|own| own.to_lowercase() == name.to_lowercase()),
    };
    let is_known = |entry: &Entry| !known.id.is_empty() && entry.id() == known.id;

    let candidates: Vec<_> = entries.iter().filter(|entry| has_name(entry) || is_known(entry)).collect();
    let eligible: Vec<_> =
        candidates.iter().copied().filter(|entry| has_name(entry) && !is_mailing_list(entry)).collect();
    let at_same_place = || eligible.iter().find(|entry| normalized(&entry.dn) == normalized(&known.dn));
    let chosen = match &eligible[..] {
        [only] if known.dn.is_empty() => Some(only),
        _ => eligible.iter().find(|entry| is_known(entry)).or_else(at_same_place),
    };

    let mut group = Group { dn: known.dn.clone(), id: known.id.clone(), ..Group::default() };
    let mut others = BTreeSet::new();
    for entry in candidates {
        let [members, recipients] = reader.users_of(entry)?;
        group.doubtful.extend(recipients);
        if chosen.is_some_and(|chosen| chosen.dn == entry.dn) {
            group = Group { dn: entry.dn.clone(), id: entry.id().to_owned(), members, ..group };
        } else {
            group.doubtful.extend(members);
            others.insert(entry.dn.as_str());
        }
    }
    group.doubtful = &group.doubtful - &group.members;

    let others = Vec::from_iter(others.into_iter().take(5)).join("; ");
    group.problem = match (chosen, known.dn.as_str(), others.as_str()) {
        (Some(_), _, "") if !group.doubtful.is_empty() => {
            "it contains a mailing list; only the group's deny ACLs apply to the list's recipients".to_owned()
        }
        (Some(_), _, "") | (None, "", "") => String::new(),
        (Some(chosen), ..) => format!("the name resolves to {}; only deny ACLs apply to {others}", chosen.dn),
        (None, "", _) if eligible.is_empty() => {
            format!("it is not a security group, so only deny ACLs apply to {others}")
        }
        (None, "", _) => format!("several groups have this name, so only deny ACLs apply to {others}"),
        (None, dn, "") => format!("{dn} no longer exists in the directory"),
        (None, dn, _) => format!(
            "the name previously resolved to the security group {dn}; only deny ACLs apply to {others}"
        ),
    };
    Ok(group)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::MemberCache;
    use crate::testing::{FakeServer, entries};

    const FIRST: &str = "cn=pay,ou=a,dc=bank objectSid=S-1-5-7 memberUid=ann";
    const SECOND: &str = "cn=Pay,ou=b,dc=bank objectSid=S-1-5-8 memberUid=bob";

    /// The members and the doubtful ones after these states of the directory, and whether a problem is reported.
    fn after(name: &str, states: &[&[&str]]) -> String {
        let mut groups = BTreeMap::new();
        for state in states {
            let mut server = FakeServer::new(state);
            groups = read(
                &mut MemberReader::new(&mut server, &entries("uid"), &mut MemberCache::default(), 0),
                &entries("cn"),
                &[name],
                &groups,
            )
            .unwrap();
        }

        let Group { members, doubtful, problem, .. } = &groups[name];
        format!("{members:?} {doubtful:?} {}", !problem.is_empty()).replace('"', "")
    }

    #[test]
    fn name_stays_with_its_first_group() {
        assert_eq!(after("pay", &[&[FIRST]]), "{ann} {} false");
        assert_eq!(after("pay", &[&[FIRST], &[FIRST, SECOND]]), "{ann} {bob} true");
        assert_eq!(after("pay", &[&[FIRST], &[], &[SECOND]]), "{} {bob} true");
        assert_eq!(after("pay", &[&[FIRST, SECOND]]), "{} {ann, bob} true");
    }

    #[test]
    fn moved_or_recreated_group_stays_and_a_renamed_one_keeps_its_denials() {
        assert_eq!(after("pay", &[&[FIRST], &[&FIRST.replace("ou=a", "ou=c")]]), "{ann} {} false");
        assert_eq!(after("pay", &[&[FIRST], &[&FIRST.replace("-7", "-9")]]), "{ann} {} false");
        assert_eq!(after("pay", &[&[FIRST], &[&FIRST.replace("=pay", "=old")]]), "{} {ann} true");
    }

    #[test]
    fn mailing_list_gives_no_permissions() {
        let list = format!("{SECOND} groupType=8");

        assert_eq!(after("pay", &[&[&list]]), "{} {bob} true");
        assert_eq!(after("pay", &[&[FIRST, &list]]), "{ann} {bob} true");
    }

    #[test]
    fn dn_and_sid_name_one_group() {
        for name in ["CN=pay, OU=b, DC=bank", "S-1-5-8"] {
            assert_eq!(
                after(name, &[&[FIRST, SECOND, "cn=S-1-5-8,dc=bank memberUid=eve"]]),
                "{bob} {} false"
            );
        }
    }

    #[test]
    fn mailing_list_within_a_group_is_reported() {
        let outer = format!("{FIRST} member=cn=news,dc=bank");

        assert_eq!(
            after("pay", &[&[&outer, "cn=news,dc=bank groupType=8 memberUid=bob"]]),
            "{ann} {bob} true"
        );
    }

    #[test]
    fn more_groups_with_a_common_inner_one_take_no_more_requests() {
        let requests = |count: usize| {
            let names = Vec::from_iter((0..count).map(|number| format!("g{number}")));
            let outer = |(id, name)| format!("cn={name},dc=bank objectSid=S-1-5-{id} member=cn=all,dc=bank");
            let mut texts = Vec::from_iter((100..).zip(&names).map(outer));
            texts.push("cn=all,dc=bank objectClass=group objectSid=S-1-5-7".to_owned());
            texts.push("cn=a,dc=bank uid=ann primaryGroupID=7".to_owned());
            let mut server = FakeServer::new(&texts);

            let groups = read(
                &mut MemberReader::new(&mut server, &entries("uid"), &mut MemberCache::default(), 0),
                &entries("cn"),
                &Vec::from_iter(names.iter().map(String::as_str)),
                &BTreeMap::new(),
            );

            assert!(groups.unwrap().values().all(|group| group.members.contains("ann")));
            server.requests
        };

        assert_eq!(requests(50), requests(1));
    }
}
