//! Joins the directory's accounts and groups with the names that the cluster uses.

use std::collections::{BTreeMap, BTreeSet};

use ottla_directory::{Presence, Snapshot};
use ottla_security::{People, Person, Principal};

/// `names` are the users of ACLs, quotas and passwords. Those that the cluster `reserves` are never spellings of another user, and
/// are not disabled with a namesake. They do have the groups that list them, since a directory may hold only the groups; those of a
/// disabled namesake only deny. `renamed` has the former and present names that only other clusters have seen.
pub(super) fn join(
    snapshot: &Snapshot,
    renamed: &[(String, &str)],
    names: &BTreeSet<String>,
    reserves: impl Fn(&str) -> bool,
    unread_groups: &[&str],
) -> People {
    let group = |name: &str| Box::<str>::from(Principal::group(name).as_str());
    let key = |name: &str| snapshot.accounts.get(name).map_or(name, |account| &account.name).to_lowercase();

    // Each person has plain names here, of which the first is the canonical one.
    let mut by_key = BTreeMap::<String, Person>::new();
    for (spelling, account) in &snapshot.accounts {
        let person = person_named(&mut by_key, &account.name);
        person.names.push(spelling.as_str().into());
        person.is_disabled |= account.is_disabled;
    }
    snapshot.disabled_members.iter().for_each(|user| person_named(&mut by_key, user).is_disabled = true);
    for (name, found) in &snapshot.groups {
        found.members.iter().for_each(|user| person_named(&mut by_key, user).groups.push(group(name)));
        found
            .doubtful
            .iter()
            .for_each(|user| person_named(&mut by_key, user).doubtful_groups.push(group(name)));
    }

    let user = |name: &str| Box::<str>::from(Principal::user(name).as_str());
    let mut people = Vec::new();
    for name in names {
        let person = by_key.get_mut(&key(name));
        if reserves(name) {
            let mut listed = person
                .filter(|person| person.names[..2].iter().any(|own| **own == **name))
                .cloned()
                .unwrap_or_default();
            if listed.is_disabled {
                listed.doubtful_groups.append(&mut listed.groups);
            }
            people.push(Person { names: vec![user(name)], is_disabled: false, ..listed });
        } else if let Some(person) = person {
            person.names.push(name.as_str().into());
        }
    }

    // A new name must not lift a denial.
    let renamed = renamed.iter().map(|(former, present)| (former.as_str(), *present));
    for (former, present) in snapshot.renamed().into_iter().chain(renamed) {
        let Person { names, groups, doubtful_groups, .. } = person_named(&mut by_key, former).clone();
        let names = names.iter().filter(|name| !reserves(name)).map(|name| user(name));

        // Groups may still list the former name for a moment. Once it is reused, they mean the new account.
        let is_gone = snapshot.accounts.get(former).is_some_and(|account| account.presence == Presence::Gone);
        let groups = groups.into_iter().chain(doubtful_groups).filter(|_| is_gone);
        person_named(&mut by_key, present).doubtful_groups.extend(names.chain(groups));
    }

    for person in by_key.into_values() {
        let mut seen = BTreeSet::new();
        let names = person
            .names
            .iter()
            .filter(|name| seen.insert(*name) && !reserves(name))
            .map(|name| user(name))
            .collect();
        people.push(Person { names, ..person });
    }
    People::new(people, unread_groups.iter().map(|name| group(name)).collect())
}

/// Rules for Kerberos and identity providers often lower the case, so each person has that spelling, too.
fn person_named<'a>(by_key: &'a mut BTreeMap<String, Person>, name: &str) -> &'a mut Person {
    by_key.entry(name.to_lowercase()).or_insert_with_key(|lower| Person {
        names: vec![name.into(), lower.as_str().into()],
        ..Person::default()
    })
}

#[cfg(test)]
mod tests {
    use ottla_directory::{Account, Group};

    use super::*;

    fn people() -> People {
        let account = |spelling: &str, name: &str, is_disabled| {
            (spelling.to_owned(), Account { name: name.to_owned(), is_disabled, ..Account::default() })
        };
        let snapshot = Snapshot {
            groups: [("pay".to_owned(), Group { members: ["Ann".to_owned()].into(), ..Group::default() })]
                .into(),
            accounts: [account("a@bank", "Ann", false), account("Billing", "Billing", true)].into(),
            ..Snapshot::default()
        };
        join(
            &snapshot,
            &[],
            &["ANN", "billing", "stranger"].map(str::to_owned).into(),
            |name| name == "billing",
            &[],
        )
    }

    #[test]
    fn all_spellings_are_one_person() {
        let people = people();
        let ann = people.get("User:ANN").unwrap();

        assert_eq!(ann.names.join(" "), "User:Ann User:ann User:a@bank User:ANN");
        assert_eq!(ann.groups.join(" "), "Group:pay");
        assert_eq!(people.get("User:stranger"), None);
    }

    #[test]
    fn user_of_the_cluster_is_not_its_namesake() {
        let people = people();

        assert_eq!(people.get("User:Billing").unwrap().names.join(" "), "User:Billing");
        assert_eq!(
            ["User:Billing", "User:billing"].map(|name| people.get(name).unwrap().is_disabled),
            [true, false]
        );
    }

    #[test]
    fn groups_of_a_disabled_namesake_give_a_user_of_the_cluster_no_permissions() {
        let names = BTreeSet::from(["billing".to_owned()]);
        let snapshot = Snapshot {
            groups: [("pay".to_owned(), Group { members: names.clone(), ..Group::default() })].into(),
            disabled_members: names.clone(),
            ..Snapshot::default()
        };

        let people = join(&snapshot, &[], &names, |_| true, &[]);

        let billing = people.get("User:billing").unwrap();
        assert!(!billing.is_disabled && billing.groups.is_empty());
        assert_eq!(billing.doubtful_groups.join(" "), "Group:pay");
    }

    #[test]
    fn denials_for_a_former_name_stay_with_the_account() {
        let account = |name: &str, presence| {
            (
                name.to_owned(),
                Account { name: name.to_owned(), id: "7".to_owned(), presence, ..Account::default() },
            )
        };
        let accounts = [account("ann", Presence::Gone), account("anne", Presence::Listed)].into();

        let people = join(
            &Snapshot { accounts, ..Snapshot::default() },
            &[],
            &["ANN".to_owned()].into(),
            |_| false,
            &[],
        );

        let anne = people.get("User:anne").unwrap();
        assert_eq!(anne.names.join(" "), "User:anne");
        assert!(anne.doubtful_groups.contains(&"User:ANN".into()), "{anne:?}");
    }
}
