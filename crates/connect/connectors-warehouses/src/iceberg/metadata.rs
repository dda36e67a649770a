//! What a catalog says about a table.

use std::collections::{BTreeMap, HashMap};
use std::str::FromStr;

use serde_json::value::RawValue;
use serde_json::{Map, Value as Json};

use super::partitioning::Spec;
use super::schema::{Schema, elements, id};

/// The entry of a snapshot's summary that names the connector.
pub(super) const WRITER: &str = "ottla.connector";
pub(super) const MAIN: &str = "main";

/// The sums in a snapshot's summary, each with the entry for what the snapshot has added to it.
pub(super) const TOTALS: [(&str, &str); 6] = [
    ("total-data-files", "added-data-files"),
    ("total-records", "added-records"),
    ("total-delete-files", "added-delete-files"),
    ("total-position-deletes", "added-position-deletes"),
    ("total-equality-deletes", "added-equality-deletes"),
    ("total-files-size", "added-files-size"),
];

pub(super) type Properties = BTreeMap<String, String>;

/// A version of a table.
#[derive(Debug, Clone, Default)]
pub(super) struct Metadata {
    pub(super) uuid: String,
    pub(super) location: String,
    pub(super) last_sequence: i64,
    pub(super) last_field_id: i32,
    pub(super) updated_ms: i64,
    /// The current one, and then the others from the newest on.
    pub(super) schemas: Vec<Schema>,
    /// The one for new files comes first.
    pub(super) specs: Vec<Spec>,
    pub(super) properties: Properties,
    pub(super) snapshots: HashMap<i64, Snapshot>,
    /// Branches and tags.
    pub(super) refs: Map<String, Json>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Snapshot {
    pub(super) id: i64,
    pub(super) parent: Option<i64>,
    pub(super) sequence: i64,
    pub(super) timestamp_ms: i64,
    pub(super) manifest_list: String,
    /// Whether a connector of Ottla has written it.
    pub(super) is_ours: bool,
    /// As [`TOTALS`].
    pub(super) totals: [Option<i64>; 6],
}

/// The texts of an object.
pub(super) fn properties(json: &Json) -> Properties {
    let entries = json.as_object().into_iter().flatten();
    entries.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
}

/// The members of an object, still as text. A table may have thousands of snapshots, which as one tree would take ten times their size.
pub(super) struct Members<'a>(HashMap<String, &'a RawValue>);

impl<'a> Members<'a> {
    pub(super) fn parse(text: &'a [u8]) -> Result<Self, String> {
        serde_json::from_slice(text).map(Self).map_err(|error| format!("it is not a JSON object: {error}"))
    }

    pub(super) fn text(&self, name: &str) -> &'a [u8] {
        self.0.get(name).map_or("null", |value| value.get()).as_bytes()
    }

    pub(super) fn json(&self, name: &str) -> Json {
        serde_json::from_slice(self.text(name)).unwrap_or_default()
    }
}

impl Metadata {
    pub(super) fn parse(text: &[u8]) -> Result<Self, String> {
        let members = Members::parse(text)?;
        match members.json("format-version").as_i64() {
            Some(2) => {}
            Some(1) => return Err("it has format version 1: set its property format-version to 2".to_owned()),
            Some(other) => {
                return Err(format!(
                    "it has format version {other}, but the built-in sink supports only version 2: set ottla.runtime=java"
                ));
            }
            None => return Err("format-version is missing".to_owned()),
        }
        let number = |name: &str| members.json(name).as_i64().ok_or_else(|| format!("{name} is missing"));
        let string = |name: &str| {
            members.json(name).as_str().map(str::to_owned).ok_or_else(|| format!("{name} is missing"))
        };
        let (schema_id, spec_id) = (number("current-schema-id")?, number("default-spec-id")?);
        let mut schemas =
            elements(&members.json("schemas")).map(Schema::parse).collect::<Result<Vec<_>, _>>()?;
        schemas.sort_by_key(|schema| (i64::from(schema.id) != schema_id, -schema.id));
        let mut specs = Vec::new();
        for spec in elements(&members.json("partition-specs")) {
            let place = if i64::from(id(spec, "spec-id")?) == spec_id { 0 } else { specs.len() };
            specs.insert(place, Spec::parse(spec, &schemas)?);
        }
        if schemas.is_empty() || specs.is_empty() {
            return Err("its schema or its partition spec is missing".to_owned());
        }
        let snapshots: Option<Vec<&RawValue>> = serde_json::from_slice(members.text("snapshots"))
            .map_err(|error| format!("snapshots: {error}"))?;
        let snapshots =
            snapshots.into_iter().flatten().map(|text| Snapshot::parse(text).map(|found| (found.id, found)));
        let mut refs = members.json("refs").as_object().cloned().unwrap_or_default();
        // Early writers note only this.
        if let Ok(current @ 0..) = number("current-snapshot-id") {
            refs.entry(MAIN)
                .or_insert_with(|| serde_json::json!({ "snapshot-id": current, "type": "branch" }));
        }
        Ok(Self {
            uuid: string("table-uuid")?,
            location: string("location")?.trim_end_matches('/').to_owned(),
            last_sequence: number("last-sequence-number")?,
            last_field_id: number("last-column-id")? as i32,
            updated_ms: number("last-updated-ms")?,
            schemas,
            specs,
            properties: properties(&members.json("properties")),
            snapshots: snapshots.collect::<Result<_, _>>()?,
            refs,
        })
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.schemas[0]
    }

    pub(super) fn spec(&self, id: i32) -> Result<&Spec, String> {
        self.specs
            .iter()
            .find(|spec| spec.id == id)
            .ok_or_else(|| format!("the partition spec {id} is missing"))
    }

    /// A property that is a number or a boolean.
    pub(super) fn property<T: FromStr>(&self, name: &str) -> Option<T> {
        self.properties.get(name)?.trim().to_ascii_lowercase().parse().ok()
    }

    /// The snapshot at which a branch or a tag stands.
    pub(super) fn reference(&self, name: &str) -> Option<i64> {
        self.refs.get(name)?["snapshot-id"].as_i64()
    }

    /// The parent of a branch's next snapshot. A new branch begins at the main one.
    pub(super) fn head(&self, branch: &str) -> Result<Option<&Snapshot>, String> {
        let id = self.reference(branch).or_else(|| self.reference(MAIN));
        id.map(|id| self.snapshots.get(&id).ok_or_else(|| format!("the snapshot {id} is missing")))
            .transpose()
    }

    /// A snapshot, its parent and so on, as far as they have not expired.
    pub(super) fn ancestors(&self, id: i64) -> impl Iterator<Item = &Snapshot> {
        let parent = |snapshot: &&Snapshot| self.snapshots.get(&snapshot.parent?);
        std::iter::successors(self.snapshots.get(&id), parent).take(self.snapshots.len())
    }
}

impl Snapshot {
    fn parse(text: &RawValue) -> Result<Self, String> {
        let json: Json = serde_json::from_str(text.get()).map_err(|error| error.to_string())?;
        Ok(Self {
            id: json["snapshot-id"].as_i64().ok_or("a snapshot has no id")?,
            parent: json["parent-snapshot-id"].as_i64(),
            sequence: json["sequence-number"].as_i64().unwrap_or_default(),
            timestamp_ms: json["timestamp-ms"].as_i64().unwrap_or_default(),
            manifest_list: json["manifest-list"].as_str().unwrap_or_default().to_owned(),
            is_ours: json["summary"][WRITER].is_string(),
            totals: TOTALS.map(|(total, _)| json["summary"][total].as_str()?.parse().ok()),
        })
    }
}
