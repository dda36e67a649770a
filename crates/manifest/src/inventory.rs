//! What a project has created in a cluster. `--prune` deletes nothing else.
//!
//! The cluster keeps this in a compacted topic of the project, so a team needs no permission outside its prefix. A record has the
//! key `KIND/NAME`, and the value `{"state": "pending"}` or `{"state": "created", "id": "…"}`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

/// The kind of the records for objects that a project declares, but has not created. Their names are `KIND/NAME`.
const SHARED: &str = "shared";

/// Identifies an object in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Such as `topic` or `materialized view`.
    pub kind: String,
    /// Its name among those of its kind.
    pub name: String,
}

/// The project's claim to an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Claim {
    /// It was about to create the object. Whether it did is not known, so it never deletes it.
    Pending,
    /// It has created the object. The id, if the kind has one, tells it from a later object with the same name.
    Created(Option<String>),
}

/// The content of the topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inventory(pub BTreeMap<Key, Claim>);

impl Key {
    /// The key of an object.
    pub fn new(kind: &str, name: &str) -> Self {
        Self { kind: kind.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

impl Inventory {
    /// The key and the value of the record that stores a claim, or ends it.
    pub fn record(key: &Key, claim: Option<&Claim>) -> (String, Option<String>) {
        let value = claim.map(|claim| match claim {
            Claim::Pending => json!({"state": "pending"}),
            Claim::Created(id) => json!({"state": "created", "id": id}),
        });
        (format!("{}/{}", key.kind, key.name), value.map(|value| value.to_string()))
    }

    /// Applies a record. One that cannot be read claims nothing.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((kind, name)) = str::from_utf8(key).ok().and_then(|key| key.split_once('/')) else { return };
        let key = Key::new(kind, name);

        let value: Value = value.and_then(|value| serde_json::from_slice(value).ok()).unwrap_or_default();
        match value["state"].as_str() {
            Some("pending") => self.0.insert(key, Claim::Pending),
            Some("created") => self.0.insert(key, Claim::Created(value["id"].as_str().map(str::to_owned))),
            _ => self.0.remove(&key),
        };
    }

    /// The objects that the project declared at its last run, but has not created. No other project may prune them.
    pub fn shared(&self) -> impl Iterator<Item = Key> {
        self.names(SHARED).filter_map(|name| name.split_once('/')).map(|(kind, name)| Key::new(kind, name))
    }

    /// The records after which the project shares exactly these objects.
    pub fn sharing(&self, wanted: &BTreeSet<Key>) -> Vec<(Key, Option<Claim>)> {
        let stored: BTreeSet<Key> = self.shared().collect();
        let record = |key: &Key| {
            (
                Key::new(SHARED, &format!("{}/{}", key.kind, key.name)),
                wanted.contains(key).then_some(Claim::Created(None)),
            )
        };
        stored.symmetric_difference(wanted).map(record).collect()
    }

    /// The names that it claims of one kind.
    pub fn names<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a str> {
        let keys = self.0.range(Key::new(kind, "")..).map(|(key, _)| key);
        keys.take_while(move |key| key.kind == kind).map(|key| key.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_objects_are_no_claims_to_them() {
        let mut inventory = Inventory::default();
        for names in [["a", "b/c"], ["b/c", "d"]] {
            let wanted = BTreeSet::from(names.map(|name| Key::new("schema", name)));
            for (key, claim) in inventory.sharing(&wanted) {
                let (key, value) = Inventory::record(&key, claim.as_ref());
                inventory.replay(key.as_bytes(), value.as_deref().map(str::as_bytes));
            }

            assert_eq!(BTreeSet::from_iter(inventory.shared()), wanted);
            assert_eq!((inventory.sharing(&wanted).len(), inventory.names("schema").count()), (0, 0));
        }
    }

    #[test]
    fn last_record_of_an_object_applies() {
        let created = Claim::Created(Some("7".to_owned()));
        let mut inventory = Inventory::default();
        for (kind, name, claim) in [
            ("topic", "a", Some(&Claim::Pending)),
            ("topic", "a", Some(&created)),
            ("topic", "b", Some(&created)),
            ("topic", "b", None),
            ("schema", "a/b.proto", Some(&Claim::Pending)),
        ] {
            let (key, value) = Inventory::record(&Key::new(kind, name), claim);
            inventory.replay(key.as_bytes(), value.as_deref().map(str::as_bytes));
        }
        inventory.replay(b"topic/c", Some(b"no JSON"));

        assert_eq!(
            inventory.0,
            [(Key::new("schema", "a/b.proto"), Claim::Pending), (Key::new("topic", "a"), created)].into()
        );
        assert_eq!(Vec::from_iter(inventory.names("schema")), ["a/b.proto"]);
    }
}
