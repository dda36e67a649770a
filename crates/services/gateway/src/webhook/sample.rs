//! A signed request as the sender would send it, to test a webhook.

use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde_json::{Map, Value};

use super::field::Field;
use super::proof::Proof;
use super::refusal::Refusal;
use super::request::Request;
use super::settings::Settings;
use super::signature::Scheme;
use super::source::Source;
use super::template::Part;

/// A request with a made-up event.
#[derive(Debug, Clone)]
pub struct Sample {
    /// Its headers, with the signature.
    pub headers: HeaderMap,
    /// Its body.
    pub body: String,
}

/// Makes and signs a request for a webhook. `id` becomes the event's id, and `url` is the one that the sender would call.
///
/// # Errors
///
/// The secret cannot be a key for this sender.
pub fn sample(
    settings: &Settings,
    secret: &str,
    id: &str,
    url: &str,
    now_ms: i64,
) -> Result<Sample, Refusal> {
    let is_form = matches!(settings.key, Field::Form(_))
        || matches!(&settings.proof, Proof::Signature(scheme) if scheme.signed.parts().contains(&Part::Form));
    let mut headers = HeaderMap::new();
    let (kind, body) = if is_form {
        ("application/x-www-form-urlencoded", form(settings, id))
    } else {
        ("application/json", document(settings, id).to_string())
    };
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    for (field, text) in [(&settings.key, "ottla-test"), (&settings.id, id)] {
        if let Field::Header(source) = field {
            put(&mut headers, source, text);
        }
    }
    match &settings.proof {
        Proof::Unsigned => {}
        Proof::Bearer | Proof::Basic => {
            let kind = if settings.proof == Proof::Bearer { "Bearer" } else { "Basic" };
            put_text(&mut headers, &AUTHORIZATION, &format!("{kind} {}", settings.proof.credentials(secret)));
        }
        Proof::Signature(scheme) => {
            sign(scheme, secret, &mut headers, url, &body, now_ms)?;
        }
    }
    Ok(Sample { headers, body })
}

fn sign(
    scheme: &Scheme,
    secret: &str,
    headers: &mut HeaderMap,
    url: &str,
    body: &str,
    now_ms: i64,
) -> Result<(), Refusal> {
    if let Some(time) = &scheme.time {
        put(headers, time, &(now_ms / 1000).to_string());
    }
    for part in scheme.signed.parts() {
        if let Part::Header(source) = part
            && source.value(headers).is_none()
        {
            put(headers, source, "ottla-test");
        }
    }
    let key = scheme.key.key(secret).ok_or_else(|| Refusal::NoSecret("it is not base64".to_owned()))?;
    let signature = scheme.signature_of(&key, &Request { headers, url, body: body.as_bytes() })?;
    put_text(headers, scheme.signature.name(), &signature);
    Ok(())
}

fn put(headers: &mut HeaderMap, source: &Source, text: &str) {
    let field = source.field().map_or_else(String::new, |field| format!("{field}="));
    put_text(headers, source.name(), &format!("{field}{text}"));
}

/// Adds a text to a header, which is a list if it has several.
fn put_text(headers: &mut HeaderMap, name: &HeaderName, text: &str) {
    let before = headers.get(name).and_then(|value| value.to_str().ok());
    let text = before.map_or_else(|| text.to_owned(), |before| format!("{before},{text}"));
    if let Ok(value) = HeaderValue::from_str(&text) {
        headers.insert(name.clone(), value);
    }
}

fn form(settings: &Settings, id: &str) -> String {
    let mut fields = vec![("Body".to_owned(), "ottla-test")];
    for (field, text) in [(&settings.key, "ottla-test"), (&settings.id, id)] {
        if let Field::Form(name) = field {
            fields.push((name.clone(), text));
        }
    }
    let pairs = fields.iter().map(|(name, text)| format!("{name}={text}"));
    pairs.collect::<Vec<_>>().join("&")
}

fn document(settings: &Settings, id: &str) -> Value {
    let mut document = Value::Object(Map::from_iter([("type".to_owned(), "ottla.test".into())]));
    for (field, text) in [(&settings.key, "ottla-test"), (&settings.id, id)] {
        if let Field::Json(path) = field {
            path.put(&mut document, text);
        }
    }
    // A second sample with the same body would count as a repeat.
    if settings.id == Field::Body {
        document["sample"] = id.into();
    }
    document
}

#[cfg(test)]
mod tests {
    use super::super::{Event, PRESETS};
    use super::*;

    #[test]
    fn webhooks_accept_their_samples() {
        let url = "https://a.example/x";
        let presets = PRESETS.iter().map(|preset| Settings::of_preset("x", "topic", preset));
        let others =
            [Proof::Bearer, Proof::Basic, Proof::Unsigned].map(|proof| Settings::new("x", "topic", proof));
        for settings in presets.chain(others) {
            let sample = sample(&settings, "c2VjcmV0", "evt_1", url, 1_700_000_000_000).unwrap();
            let request = Request { headers: &sample.headers, url, body: sample.body.as_bytes() };
            let secrets = ["c2VjcmV0".to_owned()];
            assert_eq!(
                settings.proof.check(&request, &secrets, 1_700_000_000_000, true),
                Ok(()),
                "{sample:?}"
            );
            let event = Event::new(&settings, &request);
            assert_eq!(event.key.is_some(), settings.key != Field::None, "{sample:?}");
            let is_hash = settings.id == Field::Body;
            assert_eq!(
                event.id.as_deref() == Some("evt_1"),
                settings.id != Field::None && !is_hash,
                "{sample:?}"
            );
        }
    }

    #[test]
    fn second_sample_is_no_repeat() {
        for preset in PRESETS {
            let settings = Settings::of_preset("x", "topic", preset);
            let [first, second] = ["evt_1", "evt_2"].map(|id| {
                let sample = sample(&settings, "c2VjcmV0", id, "", 0).unwrap();
                Event::new(
                    &settings,
                    &Request { headers: &sample.headers, url: "", body: sample.body.as_bytes() },
                )
                .id
            });
            assert_ne!(first, second, "{}", preset.name);
        }
    }
}
