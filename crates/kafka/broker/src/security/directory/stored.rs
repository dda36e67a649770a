//! The last known state of the directory, as rows in the cluster's metadata. Keys and values are JSON.
//!
//! | key | value |
//! | --- | --- |
//! | `["account", SPELLING]` | the name, whether it is disabled, its id, and the place of its presence in [`PRESENCES`] |
//! | `["disabled", USER]` | `true`, for a member that the filter for users hides |
//! | `["member", GROUP, USER]` | whether the membership is certain |
//! | `["name", GROUP]` | DN, id and problem |
//! | `["stranger", NAME]` | `true`, for a name with a domain that means no account |
//! | `["time"]` | when the directory was read |
//!
//! Rows are written in this order, so a new group has all its members before it takes effect.

use std::collections::BTreeMap;

use ottla_controller::image::MetadataImage;
use ottla_controller::security_tables::{RowChange, SecurityTable};
use ottla_directory::{Account, Group, Presence, Snapshot};
use serde_json::{Value, from_str, json};

const TABLE: SecurityTable = SecurityTable::Directory;
const TIME_KEY: &str = r#"["time"]"#;
const PRESENCES: [Presence; 3] = [Presence::Listed, Presence::Gone, Presence::Reused];

/// When the stored state was read from the directory.
pub(super) fn time_ms(image: &MetadataImage) -> Option<i64> {
    image.security_table(TABLE).get(TIME_KEY)?.parse().ok()
}

pub(super) fn has_group(image: &MetadataImage, name: &str) -> bool {
    image.security_table(TABLE).contains_key(json!(["name", name]).to_string().as_str())
}

pub(super) fn read(image: &MetadataImage) -> Snapshot {
    let mut snapshot = Snapshot::default();
    for (key, value) in image.security_table(TABLE).iter().rev() {
        let key: Vec<String> = from_str(key).unwrap_or_default();
        match &key[..] {
            [kind, spelling]
                if kind == "account"
                    && let Ok((name, is_disabled, id, place)) = from_str::<(_, _, _, usize)>(value)
                    && let Some(&presence) = PRESENCES.get(place) =>
            {
                snapshot.accounts.insert(spelling.clone(), Account { name, is_disabled, id, presence });
            }
            [kind, name]
                if kind == "name"
                    && let Ok((dn, id, problem)) = from_str(value) =>
            {
                snapshot.groups.insert(name.clone(), Group { dn, id, problem, ..Group::default() });
            }
            [kind, name, user]
                if kind == "member"
                    && let Some(group) = snapshot.groups.get_mut(name) =>
            {
                let users = if *value == "true" { &mut group.members } else { &mut group.doubtful };
                users.insert(user.clone());
            }
            [kind, user] if kind == "disabled" => _ = snapshot.disabled_members.insert(user.clone()),
            [kind, name] if kind == "stranger" => _ = snapshot.strangers.insert(name.clone()),
            _ => {}
        }
    }
    snapshot
}

/// The changes that store a snapshot; none if only its time differs.
pub(super) fn changes(image: &MetadataImage, snapshot: &Snapshot, time_ms: i64) -> Vec<RowChange> {
    let stored = image.security_table(TABLE);
    let mut rows: BTreeMap<_, _> =
        stored.keys().filter(|key| **key != TIME_KEY).map(|key| (key.to_string(), None)).collect();

    let mut set = |key: Value, value: Value| _ = rows.insert(key.to_string(), Some(value.to_string()));
    for (spelling, account) in &snapshot.accounts {
        let place = PRESENCES.iter().position(|presence| *presence == account.presence);
        set(json!(["account", spelling]), json!([account.name, account.is_disabled, account.id, place]));
    }
    snapshot.disabled_members.iter().for_each(|user| set(json!(["disabled", user]), true.into()));
    snapshot.strangers.iter().for_each(|name| set(json!(["stranger", name]), true.into()));
    for (name, group) in &snapshot.groups {
        group.members.iter().for_each(|user| set(json!(["member", name, user]), true.into()));
        group.doubtful.iter().for_each(|user| set(json!(["member", name, user]), false.into()));
        set(json!(["name", name]), json!([group.dn, group.id, group.problem]));
    }

    rows.retain(|key, value| stored.get(key.as_str()).map(|text| text.as_str()) != value.as_deref());
    if !rows.is_empty() {
        rows.insert(TIME_KEY.to_owned(), Some(time_ms.to_string()));
    }
    rows.iter().map(|(key, value)| TABLE.change(key, value.as_deref())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_stored() {
        let snapshot = |members: &[&str]| {
            let members = members.iter().map(|&name| name.to_owned()).collect();
            let group = Group {
                dn: "cn=pay".to_owned(),
                members,
                doubtful: ["eve".to_owned()].into(),
                ..Group::default()
            };
            let account = Account {
                name: "Ann".to_owned(),
                is_disabled: true,
                id: "7".to_owned(),
                presence: Presence::Reused,
            };
            Snapshot {
                groups: [("p\"ay".to_owned(), group)].into(),
                accounts: [("ann".to_owned(), account)].into(),
                disabled_members: ["job".to_owned()].into(),
                strangers: ["eve@partner.example".to_owned()].into(),
            }
        };
        let mut image = MetadataImage::default();

        for (time, members, count) in [(1, &["Ann", "bob"][..], 8), (2, &["Ann"], 2), (3, &["Ann"], 0)] {
            let changes = changes(&image, &snapshot(members), time);
            assert_eq!(changes.len(), count);

            changes.into_iter().for_each(|change| image.replay(&change.record().record).unwrap());
            assert_eq!(read(&image), snapshot(members));
        }
        assert_eq!(time_ms(&image), Some(2));
    }
}
