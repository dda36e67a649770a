//! Names of topics, schemas and fields.

use bytestring::ByteString;
use ottla_connect_core::{avro_name, choices};

use super::settings::EventSettings;

choices! {
    /// `schema.name.adjustment.mode` and `field.name.adjustment.mode`: how names become valid in Avro.
    Adjustment {
        /// They stay as they are.
        "none" => None,
        /// An underscore replaces each other character.
        "avro" => Avro,
        /// An underscore and its code replace each other character, and underscores, too.
        "avro_unicode" => AvroUnicode,
    }
}

/// Kafka's limit.
const TOPIC_LENGTH_MAX: usize = 249;

impl EventSettings {
    /// `PREFIX.SCHEMA.TABLE`, with underscores for what Kafka does not allow.
    pub fn topic(&self, schema: &str, table: &str) -> ByteString {
        // Debezium would give all such names of one length the same topic.
        let is_foreign = self.anew.is_wanted()
            && !table.is_ascii()
            && !table.contains(|c: char| c.is_ascii_alphanumeric());
        let escaped =
            is_foreign.then(|| table.encode_utf16().map(|unit| format!("_u{unit:04x}")).collect::<String>());
        let parts = [&*self.prefix, schema, escaped.as_deref().unwrap_or(table)];
        let joined = parts.into_iter().filter(|part| !part.trim().is_empty()).collect::<Vec<_>>();
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        // Java counts characters beyond 16 bits twice.
        let replaced = |c: char| if is_valid(c) { c.to_string() } else { "_".repeat(c.len_utf16()) };
        let mut topic: String = joined.join(&*self.delimiter).chars().map(replaced).collect();
        topic.truncate(TOPIC_LENGTH_MAX);
        topic.into()
    }

    /// `PREFIX.NAME`, for topics that belong to no table.
    pub fn own_topic(&self, name: &str) -> ByteString {
        [&*self.prefix, name].join(&*self.delimiter).into()
    }
}

impl Adjustment {
    /// The name of a schema, whose parts are separated by dots.
    pub fn schema_name(self, name: &str) -> ByteString {
        self.adjust(name, '.').into()
    }

    /// The name of a field.
    pub(crate) fn field_name(self, name: &str) -> ByteString {
        self.adjust(name, '_').into()
    }

    fn adjust(self, name: &str, separator: char) -> String {
        if self == Self::None {
            return name.to_owned();
        }
        avro_name(name, separator, self == Self::AvroUnicode)
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_events;
    use super::*;

    #[test]
    fn topics_have_only_what_kafka_allows() {
        let settings = test_events(&[]);
        assert_eq!(settings.topic("public", "Odd Name.x"), "shop.public.Odd_Name.x");
        assert_eq!(settings.topic("Other-S", "größe"), "shop.Other-S.gr__e");
        let settings = test_events(&[("topic.delimiter", "_")]);
        assert_eq!(settings.topic("public", "a"), "shop_public_a");
    }

    #[test]
    fn avro_names_are_debeziums() {
        assert_eq!(Adjustment::Avro.schema_name("m6_Other-S_t.Key"), "m6_Other_S_t.Key");
        assert_eq!(Adjustment::Avro.field_name("1st.x"), "_1st_x");
        assert_eq!(Adjustment::AvroUnicode.field_name("1st"), "_u0031st");
        assert_eq!(Adjustment::AvroUnicode.field_name("weird col"), "weird_u0020col");
        assert_eq!(Adjustment::None.field_name("1 st"), "1 st");
    }
}
