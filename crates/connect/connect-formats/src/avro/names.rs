//! Names in Avro schemas, and what Confluent's converter writes beside them.

use std::borrow::Cow;

use ottla_connect_data::{Kind, Schema};

use super::options::AvroOptions;

/// The namespace of types that have no name of their own.
pub(super) const NAMESPACE: &str = "io.confluent.connect.avro";
/// The name of structs without a name; further ones in a schema have a number behind it.
pub(super) const DEFAULT_NAME: &str = "ConnectDefault";
/// The type of values without a schema.
pub(super) const ANYTHING: &str = "io.confluent.connect.avro.Anything";
/// The name of entries of a map whose keys are not text.
pub(super) const MAP_ENTRY: &str = "MapEntry";
/// The name of a struct that stands for a union: one of its fields has a value.
pub(super) const UNION: &str = "io.confluent.connect.avro.Union";
/// The parameter with the name of an enum, and the beginning of those with its symbols.
pub(super) const ENUM: &str = "io.confluent.connect.avro.Enum";
/// The parameter with the documentation of a record.
pub(super) const RECORD_DOC: &str = "io.confluent.connect.avro.record.doc";
/// The beginning of parameters with the documentation of fields.
pub(super) const FIELD_DOC: &str = "io.confluent.connect.avro.field.doc.";
/// The beginning of parameters with the documentation of enums.
pub(super) const ENUM_DOC: &str = "io.confluent.connect.avro.enum.doc.";
/// The beginning of parameters with the defaults of enums.
pub(super) const ENUM_DEFAULT: &str = "io.confluent.connect.avro.enum.default.";
/// The parameter that says that a default was the Avro field's.
pub(super) const FIELD_DEFAULT: &str = "io.confluent.connect.avro.field.default";
/// The parameter with the length of fixed bytes.
pub(super) const FIXED_SIZE: &str = "connect.fixed.size";
/// The parameter with the precision of a decimal, unless it is 64.
pub(super) const PRECISION: &str = "connect.decimal.precision";

/// The attribute with the name that a field had before it was scrubbed.
pub(super) const ORIGINAL_NAME: &str = "ottla.name";

pub(super) fn original_name(field: &ottla_schema::avro::Field) -> Option<&str> {
    field.own.get(ORIGINAL_NAME)?.as_str()
}

impl AvroOptions {
    /// A name without a dot, as Avro allows it if the settings say so.
    pub(super) fn name<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let is_good = |character: char| character.is_ascii_alphanumeric() || character == '_';
        if !self.scrubs_names || name.chars().all(is_good) && !name.starts_with(|c: char| c.is_ascii_digit())
        {
            return name.into();
        }
        let mut scrubbed = String::with_capacity(name.len() + 8);
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            scrubbed.push_str(if self.keeps_names { "_3" } else { "x" });
        }
        for character in name.chars() {
            match character {
                _ if is_good(character) => scrubbed.push(character),
                // A later column unit_price would take over the field of `unit price`.
                ' ' | '.' | '-' | '*' if !self.keeps_names => scrubbed.push('_'),
                _ => {
                    let bytes = character.encode_utf8(&mut [0; 4]).to_owned().into_bytes();
                    scrubbed.extend(bytes.iter().map(|byte| format!("_{byte:02X}")));
                }
            }
        }
        scrubbed.into()
    }

    /// The namespace, and the name within it.
    pub(super) fn split(&self, name: &str) -> (Option<String>, String) {
        match name.rsplit_once('.') {
            None => (None, self.name(name).into_owned()),
            Some((namespace, short)) => {
                let parts: Vec<_> = namespace.split('.').map(|part| self.name(part)).collect();
                (Some(parts.join(".")), self.name(short).into_owned())
            }
        }
    }

    /// The name with its namespace.
    pub(super) fn full(&self, name: &str) -> String {
        join(&self.split(name))
    }
}

pub(super) fn join((namespace, short): &(Option<String>, String)) -> String {
    namespace.as_ref().map_or_else(|| short.clone(), |namespace| format!("{namespace}.{short}"))
}

/// Whether a struct stands for a union.
pub(super) fn is_union(schema: &Schema) -> bool {
    schema.name() == Some(UNION) && matches!(schema.kind(), Kind::Struct(_))
}

/// Whether bytes were a fixed type of Avro.
pub(super) fn is_fixed(schema: &Schema) -> bool {
    matches!(schema.kind(), Kind::Bytes) && schema.name().is_some() && schema.parameter(FIXED_SIZE).is_some()
}

/// Whether the keys are text, which alone makes an Avro map.
pub(super) const fn has_text_keys(key: &Schema) -> bool {
    matches!(key.kind(), Kind::String) && !key.is_optional()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_made_valid() {
        let mut options = AvroOptions {
            has_meta_data: true,
            keeps_names: false,
            is_enhanced: false,
            scrubs_names: true,
            keeps_nulls: false,
        };
        for (name, expected) in [
            ("good_1", "good_1"),
            ("1x.my-db.tä ble.Value", "x1x.my_db.t_C3_A4_ble.Value"),
            ("2nd", "x2nd"),
            ("ü", "_C3_BC"),
            ("a$b", "a_24b"),
        ] {
            assert_eq!(options.full(name), expected);
        }
        options.scrubs_names = false;
        assert_eq!(options.full("my-db.a b"), "my-db.a b");
    }

    #[test]
    fn a_kept_name_is_escaped_so_that_no_usual_one_equals_it() {
        let options = AvroOptions::read(&|key| (key == "ottla.keep.names").then_some("true")).unwrap();
        assert_eq!(["unit price", "1st"].map(|name| options.name(name)), ["unit_20price", "_31st"]);
    }
}
