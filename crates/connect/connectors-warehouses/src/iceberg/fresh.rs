//! A new copy of a table is a branch with a schema of its own. One commit makes both the table's, so that it keeps its name, its
//! history and its rights.

use std::collections::BTreeMap;

use ottla_connect_core::TaskError;
use serde_json::{Value as Json, json};

use super::commit::{Commit, offsets_property};
use super::metadata::{MAIN, Metadata};
use super::remote::Remote;
use super::schema::{Field, Schema};
use crate::tables::Table;

/// The branch that is filled.
pub(super) const BRANCH: &str = "ottla-new";

/// The property with the topic for which the sink has created the table.
pub(super) const OWNER: &str = "ottla.topic";

/// The property with the branch's schema. Catalogs choose the ids of schemas, so it is known by its fields.
const SCHEMA: &str = "ottla.new.schema";

fn is_same(one: &Schema, other: &Schema) -> bool {
    let sorted =
        |schema: &Schema| schema.identifiers.iter().copied().collect::<std::collections::BTreeSet<_>>();
    one.fields == other.fields && sorted(one) == sorted(other)
}

/// The place of the branch's schema, if there is a branch.
pub(super) fn schema_place(metadata: &Metadata) -> Option<usize> {
    let wanted = Schema::parse(&serde_json::from_str(metadata.properties.get(SCHEMA)?).ok()?).ok()?;
    metadata.schemas.iter().position(|schema| is_same(schema, &wanted))
}

/// The updates that give the branch this schema.
pub(super) fn schema_updates(metadata: &Metadata, schema: &Schema, last_id: i32) -> Vec<Json> {
    let add = json!({ "action": "add-schema", "schema": schema.json(), "last-column-id": last_id });
    let set = json!({ "action": "set-properties", "updates": { SCHEMA: schema.json().to_string() } });
    if metadata.schemas.iter().any(|known| is_same(known, schema)) { vec![set] } else { vec![add, set] }
}

async fn update(remote: &mut Remote, requirements: Vec<Json>, updates: Vec<Json>) -> Result<(), TaskError> {
    remote.update(requirements, updates).await?.map_or(Ok(()), Err)
}

/// Begins the branch without rows. Columns whose types stay keep their ids, by which partitions and sort orders name them.
pub(super) async fn begin(mut remote: Remote, table: &Table) -> Result<(), TaskError> {
    let (metadata, planned) = (&remote.metadata, Schema::of_table(table));
    let (old, mut last_id) = (metadata.schema(), metadata.last_field_id);
    let id = metadata.schemas.iter().map(|schema| schema.id).max().unwrap_or_default() + 1;
    let mut schema = Schema { id, fields: Vec::new(), identifiers: Vec::new() };
    for (column, planned_field) in table.columns.iter().zip(&planned.fields) {
        let is_kept = |field: &&Field| {
            field.name == column.name
                && field.column().kind.to_string() == planned_field.column().kind.to_string()
        };
        let field =
            old.fields.iter().find(is_kept).cloned().unwrap_or_else(|| Field::new(column, &mut last_id));
        schema.identifiers.extend(planned.identifiers.contains(&planned_field.id).then_some(field.id));
        schema.fields.push(Field { is_required: planned_field.is_required, ..field });
    }
    if metadata.specs[0].paths(&schema).iter().any(Option::is_none) {
        return Err(TaskError::retriable(format!(
            "{} is partitioned by a column that the source has dropped or changed: remove that partition field",
            remote.name
        )));
    }
    let unchanged =
        json!({ "type": "assert-last-assigned-field-id", "last-assigned-field-id": metadata.last_field_id });
    let updates = schema_updates(metadata, &schema, last_id);
    update(&mut remote, vec![unchanged], updates).await?;
    remote.become_fresh()?;
    Commit { truncates: true, files: &[], moves: &BTreeMap::new() }.run(&mut remote, None).await
}

/// Makes the branch the main one. Returns false if there is none.
pub(super) async fn swap(mut remote: Remote) -> Result<bool, TaskError> {
    let metadata = &remote.metadata;
    let Some((head, schema)) = metadata.reference(BRANCH).zip(schema_place(metadata)) else {
        return Ok(false);
    };
    let mut main = metadata
        .refs
        .get(MAIN)
        .filter(|json| json.is_object())
        .cloned()
        .unwrap_or_else(|| json!({ "type": "branch" }));
    (main["action"], main["ref-name"], main["snapshot-id"]) =
        ("set-snapshot-ref".into(), MAIN.into(), head.into());
    let mut updates =
        vec![json!({ "action": "set-current-schema", "schema-id": metadata.schemas[schema].id }), main];
    let [kept, new] = [false, true].map(|is_fresh| offsets_property(&remote.settings.connector, is_fresh));
    if let Some(offsets) = metadata.properties.get(&new) {
        updates.push(json!({ "action": "set-properties", "updates": { kept: offsets } }));
    }
    updates.extend(removals(&remote));
    let requirements = vec![remote.unmoved(MAIN), remote.unmoved(BRANCH)];
    update(&mut remote, requirements, updates).await.map(|()| true)
}

/// Removes the branch. Its files go when its snapshots expire.
pub(super) async fn discard(mut remote: Remote) -> Result<(), TaskError> {
    let updates = removals(&remote);
    if updates.is_empty() { Ok(()) } else { update(&mut remote, Vec::new(), updates).await }
}

pub(super) async fn disown(mut remote: Remote) -> Result<(), TaskError> {
    update(&mut remote, Vec::new(), vec![json!({ "action": "remove-properties", "removals": [OWNER] })]).await
}

fn removals(remote: &Remote) -> Vec<Json> {
    let mut properties = vec![SCHEMA.to_owned(), offsets_property(&remote.settings.connector, true)];
    properties.retain(|name| remote.metadata.properties.contains_key(name));
    let branch = remote
        .metadata
        .reference(BRANCH)
        .map(|_| json!({ "action": "remove-snapshot-ref", "ref-name": BRANCH }));
    let properties =
        (!properties.is_empty()).then(|| json!({ "action": "remove-properties", "removals": properties }));
    branch.into_iter().chain(properties).collect()
}
