//! Kafka's converters and transforms put the default of a field in place of null, each unless a setting of its own says otherwise.

use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Kind, Schema, full_class};

use crate::plugins::{is_name_of, names};
use crate::transforms::TRANSFORMS;

const REPLACE_NULL: &str = "replace.null.with.default";

/// The settings that a connector lacks for null to stay null. A key that is set already is the user's choice, and left out. A converter
/// that the connector does not name is the worker's.
pub fn settings_that_keep_nulls(connector: &Settings, worker: &Settings) -> Vec<(String, &'static str)> {
    let mut lacking = Vec::new();
    for prefix in ["key.converter", "value.converter"] {
        let settings = if connector.contains_key(prefix) { connector } else { worker };
        let Some(class) = settings.get(prefix).map(|class| class.trim()) else { continue };
        let (key, value) = match full_class(class) {
            Some(class) if class.ends_with(".JsonConverter") => (REPLACE_NULL, "false"),
            None if class.starts_with("io.confluent.connect.") => ("ignore.default.for.nullables", "true"),
            _ => continue,
        };
        let key = format!("{prefix}.{key}");
        if !settings.contains_key(&key) {
            lacking.push((key, value));
        }
    }
    for name in names(connector, "transforms") {
        let Some(class) = connector.get(&format!("transforms.{name}.type")) else { continue };
        let found = TRANSFORMS.iter().find(|transform| is_name_of(transform.class, class.trim(), ""));
        let has_switch = found.is_some_and(|found| found.keys.iter().any(|key| key.name == REPLACE_NULL));
        let key = format!("transforms.{name}.{REPLACE_NULL}");
        if has_switch && !connector.contains_key(&key) {
            lacking.push((key, "false"));
        }
    }
    lacking
}

/// The first field that can be null and has a default. Debezium's own field `source` holds no data of the user.
pub fn nullable_field_with_default(schema: &Schema) -> Option<&str> {
    let Kind::Struct(fields) = schema.kind() else { return None };
    let is_debeziums = |schema: &Schema| schema.name().is_some_and(|name| name.starts_with("io.debezium."));
    if is_debeziums(schema) {
        return None;
    }
    fields.iter().find_map(|field| {
        match field.schema.is_optional() && field.schema.default_value().is_some() {
            true => Some(&*field.name),
            false => nullable_field_with_default(&field.schema),
        }
    })
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Field;

    use super::*;
    use crate::plugins::tests::settings;

    #[test]
    fn each_converter_and_transform_has_its_own_switch() {
        let connector = settings([
            ("key.converter", "JsonConverter"),
            ("value.converter", "io.confluent.connect.avro.AvroConverter"),
            ("transforms", "row, route, chosen"),
            ("transforms.row.type", "io.debezium.transforms.ExtractNewRecordState"),
            ("transforms.route.type", "RegexRouter"),
            ("transforms.chosen.type", "ValueToKey"),
            ("transforms.chosen.replace.null.with.default", "true"),
        ]);
        let expected = [
            ("key.converter.replace.null.with.default", "false"),
            ("value.converter.ignore.default.for.nullables", "true"),
            ("transforms.row.replace.null.with.default", "false"),
        ];
        let lacking = settings_that_keep_nulls(&connector, &settings([]));
        assert_eq!(lacking, expected.map(|(key, value)| (key.to_owned(), value)));
    }

    #[test]
    fn converter_of_the_worker_has_the_workers_switch() {
        let json = ("value.converter", "JsonConverter");
        let keeps = settings([json, ("value.converter.replace.null.with.default", "false")]);
        assert_eq!(settings_that_keep_nulls(&settings([]), &keeps), []);
        assert_eq!(settings_that_keep_nulls(&settings([json]), &keeps).len(), 1);
    }

    #[test]
    fn nullable_field_with_default_in_an_envelope() {
        let nullable = || Schema::new(Kind::String).optional().with_default("new");
        let source = Schema::of_fields([Field::new("snapshot", nullable())]).named("io.debezium.x.Source");
        let envelope = |state: Schema| {
            let row = Schema::of_fields([Field::new("state", state)]).optional();
            Schema::of_fields([Field::new("source", source.clone()), Field::new("after", row)])
        };
        assert_eq!(nullable_field_with_default(&envelope(nullable())), Some("state"));
        assert_eq!(nullable_field_with_default(&envelope(nullable().required())), None);
    }
}
