//! `DropHeaders` and `InsertHeader`.

/// `DropHeaders`: removes headers.
pub(super) mod drop {
    use ottla_connect_data::Record;

    use super::super::chain::{At, Part, Transform};
    use super::super::failure::Outcome;
    use super::super::options::{Problem, distinct, empty_list_error};
    use crate::{ConfigKey, ConfigType, KeyValues, Validator};

    const HEADERS: &str = "headers";

    pub(in super::super) const KEYS: &[ConfigKey] =
        &[ConfigKey::new(HEADERS, ConfigType::List, "The names of the headers to drop.")
            .required()
            .valid_if(Validator::Checked(empty_list_error))];

    #[derive(Debug)]
    struct DropHeaders(Vec<String>);

    pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
        Ok(Box::new(DropHeaders(distinct(options.text(HEADERS)))))
    }

    impl Transform for DropHeaders {
        fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
            record.headers.0.retain(|header| !self.0.iter().any(|key| header.key == *key));
            Ok(Some(record))
        }
    }
}

/// `InsertHeader`: adds the same header to all records.
pub(super) mod insert {
    use ottla_connect_data::{Record, SchemaAndValue, parse_header};

    use super::super::chain::{At, Part, Transform};
    use super::super::failure::Outcome;
    use super::super::options::Problem;
    use crate::{ConfigKey, ConfigType, KeyValues};

    const HEADER: &str = "header";
    const VALUE: &str = "value.literal";

    pub(in super::super) const KEYS: &[ConfigKey] = &[
        ConfigKey::new(HEADER, ConfigType::String, "The name of the header to insert.").required(),
        ConfigKey::new(
            VALUE,
            ConfigType::String,
            "The value of the header. Its type is inferred from the text: 12 is a number, and true is a boolean.",
        )
        .required(),
    ];

    #[derive(Debug)]
    struct InsertHeader {
        key: String,
        value: SchemaAndValue,
    }

    pub(in super::super) fn build(options: &KeyValues<'_>, _: Part) -> Result<Box<dyn Transform>, Problem> {
        let (key, value) = (options.text(HEADER).to_owned(), parse_header(options.text(VALUE)));
        Ok(Box::new(InsertHeader { key, value }))
    }

    impl Transform for InsertHeader {
        fn apply(&self, mut record: Record, _: At) -> Outcome<Option<Record>> {
            record.headers.add(self.key.clone(), self.value.clone());
            Ok(Some(record))
        }
    }
}
