//! The parts of URLs.

use ottla_http::percent;

use super::super::{Call, Fault, Function};
use crate::types::Value;

/// The parts of a URL: `protocol://user@host:port/path?query#fragment`, or `protocol:rest`, which has no path.
#[derive(Debug, Default, Clone, Copy)]
struct Url<'a> {
    protocol: Option<&'a str>,
    host: Option<&'a str>,
    port: Option<&'a str>,
    path: Option<&'a str>,
    query: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn new(text: &'a str) -> Self {
        let (rest, fragment) = match text.split_once('#') {
            Some((rest, fragment)) => (rest, Some(fragment)),
            None => (text, None),
        };
        let is_protocol = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
        };
        let (protocol, rest) = match rest.split_once(':').filter(|(name, _)| is_protocol(name)) {
            Some((protocol, rest)) => (Some(protocol), rest),
            None => (None, rest),
        };
        if protocol.is_some() && !rest.starts_with('/') {
            return Self { protocol, fragment, ..Self::default() };
        }
        let (rest, query) = match rest.split_once('?') {
            Some((rest, query)) => (rest, Some(query)),
            None => (rest, None),
        };
        let Some(rest) = rest.strip_prefix("//") else {
            return Self { protocol, path: Some(rest), query, fragment, ..Self::default() };
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let address = authority.rsplit('@').next().unwrap_or_default();
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => (host, Some(port)),
            _ => (address, None),
        };
        Self { protocol, host: Some(host), port, path: Some(path), query, fragment }
    }
}

fn part(values: &[Value], part: fn(Url<'_>) -> Option<&str>) -> Result<Value, Fault> {
    let url = Url::new(values[0].as_text().unwrap_or_default());
    Ok(part(url).map_or(Value::Null, |part| Value::text(percent::decode(part))))
}

const TEXT: &[&str] = &["(VARCHAR) VARCHAR"];

pub(super) const ALL: &[Function] = &[
    Function {
        name: "URL_EXTRACT_PROTOCOL",
        help: "Returns the protocol (scheme) of a URL.",
        signatures: TEXT,
        examples: &[("URL_EXTRACT_PROTOCOL('https://a.example/x')", "\"https\"")],
        call: Call::Strict(|values| part(values, |url| url.protocol)),
    },
    Function {
        name: "URL_EXTRACT_HOST",
        help: "Returns the host name of a URL.",
        signatures: TEXT,
        examples: &[("URL_EXTRACT_HOST('https://a.example:8080/x')", "\"a.example\"")],
        call: Call::Strict(|values| part(values, |url| url.host)),
    },
    Function {
        name: "URL_EXTRACT_PORT",
        help: "Returns the port number of a URL, or null if it has none.",
        signatures: &["(VARCHAR) INT"],
        examples: &[
            ("URL_EXTRACT_PORT('https://a.example:8080/x')", "8080"),
            ("URL_EXTRACT_PORT('a')", "null"),
        ],
        call: Call::Strict(|values| {
            let port =
                Url::new(values[0].as_text().unwrap_or_default()).port.and_then(|port| port.parse().ok());
            Ok(port.map_or(Value::Null, Value::Integer))
        }),
    },
    Function {
        name: "URL_EXTRACT_PATH",
        help: "Returns the path of a URL.",
        signatures: TEXT,
        examples: &[
            ("URL_EXTRACT_PATH('https://a.example/x/y?z=1')", "\"/x/y\""),
            ("URL_EXTRACT_PATH('mailto:ann@a.example')", "null"),
        ],
        call: Call::Strict(|values| part(values, |url| url.path)),
    },
    Function {
        name: "URL_EXTRACT_QUERY",
        help: "Returns the query string of a URL.",
        signatures: TEXT,
        examples: &[("URL_EXTRACT_QUERY('https://a.example/x?z=1%202#top')", "\"z=1 2\"")],
        call: Call::Strict(|values| part(values, |url| url.query)),
    },
    Function {
        name: "URL_EXTRACT_FRAGMENT",
        help: "Returns the fragment of a URL, which is the part after the # sign.",
        signatures: TEXT,
        examples: &[("URL_EXTRACT_FRAGMENT('https://a.example/x#top')", "\"top\"")],
        call: Call::Strict(|values| part(values, |url| url.fragment)),
    },
    Function {
        name: "URL_EXTRACT_PARAMETER",
        help: "Returns the value of the given parameter in the query string of a URL.",
        signatures: &["(VARCHAR, VARCHAR) VARCHAR"],
        examples: &[
            ("URL_EXTRACT_PARAMETER('https://a.example/?a=1&b=two', 'b')", "\"two\""),
            ("URL_EXTRACT_PARAMETER('https://a.example/?q=a+b%20c', 'q')", "\"a+b c\""),
        ],
        call: Call::Strict(|values| {
            let name = values[1].as_text().unwrap_or_default();
            let query = Url::new(values[0].as_text().unwrap_or_default()).query.unwrap_or_default();
            let mut parameters = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
            let found = parameters.find(|(other, _)| percent::decode(other) == name);
            Ok(found.map_or(Value::Null, |(_, value)| Value::text(percent::decode(value))))
        }),
    },
    Function {
        name: "URL_DECODE_PARAM",
        help: "Decodes a URL-encoded string.",
        signatures: TEXT,
        examples: &[("URL_DECODE_PARAM('a%20b+c')", "\"a b c\"")],
        call: Call::Strict(|values| {
            Ok(Value::text(percent::decode(&values[0].as_text().unwrap_or_default().replace('+', " "))))
        }),
    },
    Function {
        name: "URL_ENCODE_PARAM",
        help: "URL-encodes a string for use as a query parameter.",
        signatures: TEXT,
        examples: &[("URL_ENCODE_PARAM('a b/c')", "\"a+b%2Fc\"")],
        call: Call::Strict(|values| {
            Ok(Value::text(percent::encode_form(values[0].as_text().unwrap_or_default())))
        }),
    },
];
