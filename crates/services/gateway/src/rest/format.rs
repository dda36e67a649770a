//! The formats of keys and values, and the media types that name them.

use super::error::RestError;

/// How keys and values are written in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Format {
    /// Any bytes, in base64.
    Binary,
    /// JSON itself.
    Json,
    /// Avro's JSON encoding; the schema is in the registry.
    Avro,
    /// JSON with a schema in the registry.
    JsonSchema,
    /// Protobuf's JSON encoding; the schema is in the registry.
    Protobuf,
}

impl Format {
    /// All formats.
    pub const ALL: [Self; 5] = [Self::Binary, Self::Json, Self::Avro, Self::JsonSchema, Self::Protobuf];

    /// Its name in media types and settings.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Binary => "binary",
            Self::Json => "json",
            Self::Avro => "avro",
            Self::JsonSchema => "jsonschema",
            Self::Protobuf => "protobuf",
        }
    }

    /// The format of this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }

    /// The registry's name for the language of its schemas; none if it needs no schema.
    pub const fn schema_type(self) -> Option<&'static str> {
        match self {
            Self::Binary | Self::Json => None,
            Self::Avro => Some("AVRO"),
            Self::JsonSchema => Some("JSON"),
            Self::Protobuf => Some("PROTOBUF"),
        }
    }
}

/// What the header `Accept` allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accepted {
    /// The format of records; none if all are accepted.
    pub format: Option<Format>,
    /// The media type to answer with.
    pub media_type: String,
}

const JSON: &str = "application/json";

/// Reads `application/vnd.kafka.FORMAT.v2+json`, in which format and version may be missing. The inner `None` means no format.
fn kafka_type(media_type: &str) -> Option<Option<Format>> {
    let inner = media_type.strip_prefix("application/vnd.kafka")?.strip_suffix("+json")?;
    let mut parts: Vec<&str> = inner.split('.').collect();
    if !parts.remove(0).is_empty() {
        return None;
    }
    if matches!(parts.last(), Some(&("v1" | "v2"))) {
        parts.pop();
    }
    match parts[..] {
        [] => Some(None),
        [name] => Format::of(name).map(Some),
        _ => None,
    }
}

fn bare(range: &str) -> String {
    range.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// The format of the records in a request's body. A type that names none means base64, as in Confluent's first version.
///
/// # Errors
///
/// The header `Content-Type` is another one.
pub fn written_format(content_type: Option<&str>) -> Result<Format, RestError> {
    let content_type = bare(content_type.unwrap_or(JSON));
    match kafka_type(&content_type) {
        Some(format) => Ok(format.unwrap_or(Format::Binary)),
        None if matches!(content_type.as_str(), JSON | "application/octet-stream") => Ok(Format::Binary),
        None => Err(RestError::new(
            415,
            format!(
                "Content-Type {content_type} is not supported; use application/vnd.kafka.json.v2+json, or binary or avro \
                 in place of json"
            ),
        )),
    }
}

/// What a request accepts as its answer.
///
/// # Errors
///
/// It does not accept JSON.
pub fn accepted(accept: Option<&str>) -> Result<Accepted, RestError> {
    let accept = accept.filter(|accept| !accept.trim().is_empty()).unwrap_or("*/*");
    let ranges: Vec<String> = accept.split(',').map(bare).collect();
    let of = |range: &String| match range.as_str() {
        "*/*" | "application/*" | "*/json" | JSON => Some((None, JSON.to_owned())),
        other => kafka_type(other).map(|format| (format, other.to_owned())),
    };
    let known: Vec<(Option<Format>, String)> = ranges.iter().filter_map(of).collect();
    let with_format = known.iter().find(|(format, _)| format.is_some());
    match with_format.or_else(|| known.first()) {
        Some((format, media_type)) => Ok(Accepted { format: *format, media_type: media_type.clone() }),
        None => {
            Err(RestError::new(406, format!("The response is JSON, which Accept: {accept} does not include")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_types_name_the_format() {
        for (content_type, format) in [
            ("application/vnd.kafka.json.v2+json", Format::Json),
            ("application/vnd.kafka.avro.v2+json; charset=utf-8", Format::Avro),
            ("Application/vnd.kafka.protobuf.V2+json", Format::Protobuf),
            ("application/vnd.kafka.json+json", Format::Json),
            ("application/vnd.kafka.v2+json", Format::Binary),
            ("application/vnd.kafka+json", Format::Binary),
            ("application/json", Format::Binary),
            ("application/octet-stream", Format::Binary),
        ] {
            assert_eq!(written_format(Some(content_type)), Ok(format), "{content_type}");
        }
        assert_eq!(written_format(None), Ok(Format::Binary));
    }

    #[test]
    fn other_content_types_are_refused() {
        for content_type in [
            "application/vnd.kafka.v3+json",
            "application/vnd.kafka.binary.v1+foo",
            "application/vnd.kafka.json.avro.v2+json",
            "application/vnd.kafkajson+json",
            "application/vnd.kafka",
            "application/x-www-form-urlencoded",
            "",
        ] {
            let status = written_format(Some(content_type)).map_err(|error| error.status());
            assert_eq!(status, Err(415), "{content_type}");
        }
    }

    #[test]
    fn answers_have_the_accepted_type() {
        let of = |accept| accepted(Some(accept)).map(|accepted| (accepted.format, accepted.media_type));
        let json = |format| Ok((format, "application/json".to_owned()));
        assert_eq!(of("*/*"), json(None));
        assert_eq!(of("text/html, application/*;q=0.8"), json(None));
        let kafka = "application/vnd.kafka.v2+json".to_owned();
        assert_eq!(of("application/vnd.kafka.v2+json, */*"), Ok((None, kafka)));
        let avro = "application/vnd.kafka.avro.v2+json";
        let later = "application/json, application/vnd.kafka.avro.v2+json;q=0.5";
        assert_eq!(of(later), Ok((Some(Format::Avro), avro.to_owned())));
        for refused in ["application/octet-stream", "foo/*", "bar/json", "application/vnd.kafka+foo"] {
            assert_eq!(of(refused).map_err(|error| error.status()), Err(406), "{refused}");
        }
    }
}
