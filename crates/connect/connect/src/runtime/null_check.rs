//! Warns of records in which a converter or a transform would put a default in place of null.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_core::{Warnings, nullable_field_with_default, settings_that_keep_nulls};
use ottla_connect_data::topics::Settings;
use ottla_connect_data::{ByteString, Record, Schema};

/// The setting mends no record that was written without it.
const AGAIN: &str = "and re-snapshot the table with ottla connector snapshot";

/// Looks at each new schema of a topic's values.
#[derive(Default)]
pub(super) struct NullCheck {
    /// The settings that would keep null, as the user would write them. Empty if null stays null.
    remedy: String,
    checked: BTreeMap<ByteString, Arc<Schema>>,
    warnings: Warnings,
}

impl NullCheck {
    pub(super) fn new(connector: &Settings, worker: &Settings, warnings: Warnings) -> Self {
        let lacking = settings_that_keep_nulls(connector, worker).into_iter();
        let lacking = lacking.filter(|(key, _)| !key.starts_with("key."));
        let remedy: Vec<String> = lacking.map(|(key, value)| format!("{key}={value}")).collect();
        Self { remedy: remedy.join(" and "), checked: BTreeMap::new(), warnings }
    }

    pub(super) fn check(&mut self, record: &Record) {
        let Some(schema) = record.value.schema.as_ref().filter(|_| !self.remedy.is_empty()) else { return };
        let topic = &record.topic;
        if self.checked.get(topic).is_some_and(|checked| Arc::ptr_eq(checked, schema)) {
            return;
        }
        self.checked.insert(topic.clone(), Arc::clone(schema));
        if let Some(field) = nullable_field_with_default(schema) {
            let text = format!(
                "{topic}: null in {field} is replaced by the field's default; set {}, {AGAIN}",
                self.remedy
            );
            self.warnings.condition(format!("null-default:{topic}"), text);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Field, Kind, SchemaAndValue, Value};

    use super::*;

    #[test]
    fn converter_that_replaces_null_is_named() {
        let field = Field::new("state", Schema::new(Kind::String).optional().with_default("new"));
        let value = SchemaAndValue { schema: Some(Schema::of_fields([field]).shared()), value: Value::Null };
        let record = Record { topic: "orders".into(), value, ..Record::default() };
        let texts = |class: &str| {
            let warnings = Warnings::default();
            let connector = Settings::from([("value.converter".to_owned(), class.to_owned())]);
            NullCheck::new(&connector, &Settings::new(), warnings.clone()).check(&record);
            warnings.texts()
        };
        let remedy = "set value.converter.replace.null.with.default=false";
        assert_eq!(
            texts("JsonConverter"),
            [format!("orders: null in state is replaced by the field's default; {remedy}, {AGAIN}")]
        );
        assert_eq!(texts("StringConverter"), [""; 0]);
    }
}
