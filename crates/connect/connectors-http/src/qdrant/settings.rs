//! The settings of a task that writes to Qdrant.

use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskError};
use ottla_connect_data::topics::Settings;
use ottla_debezium::unavailable::Placeholder;
use ottla_http::{HttpClient, HttpOptions, Proxy};

use super::collection::VectorField;
use super::keys::{AUTO_CREATE, FORMAT, KEY_FIELD, KEYS, URL, VECTOR_FIELDS};
use super::record::{Format, Reader};
use crate::http::masking::client;
use crate::http::settings::prefixed_tls;
use crate::http::verdict::Attempts;

/// What a task needs to write points.
pub(super) struct QdrantSettings {
    pub(super) client: HttpClient,
    pub(super) reader: Reader,
    /// The distance of new collections; none if the sink creates none.
    pub(super) distance: Option<String>,
    pub(super) points_max: usize,
    pub(super) bytes_max: usize,
    pub(super) attempts: Attempts,
}

impl QdrantSettings {
    /// Reads the settings and the key stores.
    pub(super) fn read(settings: &Settings) -> Result<Self, TaskError> {
        let values = KeyValues::new(KEYS, settings)?;
        let url = values.optional(URL).ok_or_else(|| {
            TaskError::Stop(format!(
                "{URL} is missing: specify the URL of Qdrant's REST API, such as http://localhost:6333"
            ))
        })?;
        let api_key = values.optional("qdrant.api.key").map(|key| ("api-key".to_owned(), key.to_owned()));
        let options = HttpOptions {
            headers: api_key.into_iter().collect(),
            tls: prefixed_tls(settings, "qdrant.", false)?,
            answer_limit: Duration::from_millis(values.number("qdrant.timeout.ms")),
            proxy: Proxy::Environment,
            ..HttpOptions::default()
        };
        Ok(Self {
            client: client(URL, url, options)?,
            reader: reader(&values).map_err(TaskError::Stop)?,
            distance: values.is_true(AUTO_CREATE).then(|| values.string("qdrant.distance")),
            points_max: values.number("batch.size"),
            bytes_max: values.number("qdrant.request.bytes"),
            attempts: Attempts {
                left: values.number("max.retries"),
                pause: Duration::from_millis(values.number("retry.backoff.ms")),
            },
        })
    }
}

fn reader(values: &KeyValues<'_>) -> Result<Reader, String> {
    let fields = VectorField::read_all(values.list(VECTOR_FIELDS))?;
    let format = match (values.text(FORMAT).eq_ignore_ascii_case("row"), fields.is_empty()) {
        (true, true) => {
            return Err(format!("{VECTOR_FIELDS} is missing: specify the field that contains the vector"));
        }
        (true, false) => Format::Row,
        (false, true) if !values.is_true(AUTO_CREATE) => Format::Point,
        (false, true) => {
            return Err(format!(
                "{AUTO_CREATE}=true requires {FORMAT}=row: if the records are already Qdrant points, set \
                 qdrant.auto.create=false and create the collection yourself"
            ));
        }
        (false, false) => return Err(format!("{VECTOR_FIELDS} needs {FORMAT}=row")),
    };
    Ok(Reader {
        format,
        collection: values.optional("qdrant.collection.name").map(str::to_owned),
        fields,
        key_field: values.string(KEY_FIELD),
        placeholder: Placeholder::read(values),
        converter: Reader::converter()?,
    })
}

#[cfg(test)]
pub(super) fn test_reader(pairs: &[(&str, &str)]) -> Result<Reader, String> {
    let settings = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    reader(&KeyValues::new(KEYS, &settings).unwrap())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_the_other_format_are_refused() {
        for (pair, cause) in [
            ((FORMAT, "row"), "qdrant.vector.fields is missing"),
            ((VECTOR_FIELDS, "v"), "qdrant.vector.fields needs"),
            ((AUTO_CREATE, "true"), "qdrant.auto.create=true requires"),
        ] {
            assert!(test_reader(&[pair]).err().unwrap().starts_with(cause), "{pair:?}");
        }
    }
}
