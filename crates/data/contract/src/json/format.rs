//! The values of `format` that Confluent's validator checks, each by its RFC. All others are notes, and so are all from draft 2019-09 on.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::pattern::is_balanced;
use super::resolve::Draft;

#[derive(Debug, Clone, Copy)]
pub(super) struct Format {
    pub(super) name: &'static str,
    since: Draft,
    test: fn(&str) -> bool,
}

const FORMATS: [Format; 13] = [
    Format { name: "date-time", since: Draft::V4, test: |text| is_date_time(text, Zone::Required) },
    Format { name: "email", since: Draft::V4, test: is_email },
    Format { name: "hostname", since: Draft::V4, test: is_hostname },
    Format { name: "ipv4", since: Draft::V4, test: |text| text.parse::<Ipv4Addr>().is_ok() },
    Format { name: "ipv6", since: Draft::V4, test: |text| text.parse::<Ipv6Addr>().is_ok() },
    Format {
        name: "uri",
        since: Draft::V4,
        test: |text| scheme_end(text).is_some() && is_uri_reference(text),
    },
    Format { name: "json-pointer", since: Draft::V6, test: is_pointer },
    Format { name: "uri-reference", since: Draft::V6, test: is_uri_reference },
    Format { name: "uri-template", since: Draft::V6, test: is_uri_template },
    Format { name: "date", since: Draft::V7, test: |text| is_date(text.as_bytes()) },
    Format { name: "regex", since: Draft::V7, test: is_balanced },
    Format { name: "relative-json-pointer", since: Draft::V7, test: is_relative_pointer },
    Format { name: "time", since: Draft::V7, test: |text| is_time(text.as_bytes(), Zone::Required) },
];

/// Whether a time needs its offset from UTC.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Zone {
    Required,
    Optional,
}

impl Format {
    pub(super) fn of(name: &str, draft: Draft) -> Option<Self> {
        let format = FORMATS.into_iter().find(|format| format.name == name)?;
        match (draft, name) {
            // pydantic names no draft, and gives these formats to local times, too.
            (Draft::Unnamed, "date-time") => {
                Some(Self { test: |text| is_date_time(text, Zone::Optional), ..format })
            }
            (Draft::Unnamed, "time") => {
                Some(Self { test: |text| is_time(text.as_bytes(), Zone::Optional), ..format })
            }
            (Draft::Unnamed, _) => Some(format),
            _ => (format.since..=Draft::V7).contains(&draft).then_some(format),
        }
    }

    pub(super) fn accepts(&self, text: &str) -> bool {
        (self.test)(text)
    }
}

/// The number of these digits, if it is at most `max`.
fn number(digits: &[u8], max: i32) -> Option<i32> {
    let value = digits
        .iter()
        .try_fold(0, |value, digit| digit.is_ascii_digit().then(|| value * 10 + i32::from(digit - b'0')));
    value.filter(|value| *value <= max)
}

fn is_date_time(text: &str, zone: Zone) -> bool {
    matches!(text.as_bytes().split_at_checked(10), Some((date, [b'T' | b't', time @ ..])) if is_date(date) && is_time(time, zone))
}

fn is_date(text: &[u8]) -> bool {
    let [_, _, _, _, b'-', _, _, b'-', _, _] = text else { return false };
    let (Some(year), Some(month @ 1..)) = (number(&text[..4], 9999), number(&text[5..7], 12)) else {
        return false;
    };
    let days = match month {
        2 => 28 + i32::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    number(&text[8..], days).is_some_and(|day| day > 0)
}

fn is_time(text: &[u8], zone: Zone) -> bool {
    let minutes = |text: &[u8]| match text {
        [_, _, b':', _, _] => Some(number(&text[..2], 23)? * 60 + number(&text[3..], 59)?),
        _ => None,
    };
    let [_, _, _, _, _, b':', _, _, rest @ ..] = text else { return false };
    let suffix = match rest {
        [b'.', fraction @ ..] if fraction.first().is_some_and(u8::is_ascii_digit) => {
            &fraction[fraction.iter().take_while(|digit| digit.is_ascii_digit()).count()..]
        }
        _ => rest,
    };
    let offset = match suffix {
        [] if zone == Zone::Optional => Some(0),
        [b'Z' | b'z'] => Some(0),
        [b'+', offset @ ..] => minutes(offset),
        [b'-', offset @ ..] => minutes(offset).map(|minutes| -minutes),
        _ => None,
    };
    let (Some(local), Some(second), Some(offset)) = (minutes(&text[..5]), number(&text[6..8], 60), offset)
    else {
        return false;
    };
    // A leap second ends a day of UTC.
    second < 60 || (local - offset).rem_euclid(1440) == 1439
}

fn is_hostname(text: &str) -> bool {
    is_domain(text, |byte| byte.is_ascii_alphanumeric())
}

fn is_domain(text: &str, is_letter: impl Fn(u8) -> bool) -> bool {
    let is_label = |label: &[u8]| {
        (1..=63).contains(&label.len())
            && !label.starts_with(b"-")
            && !label.ends_with(b"-")
            && label.iter().all(|byte| is_letter(*byte) || *byte == b'-')
    };
    text.len() <= 253 && text.as_bytes().split(|byte| *byte == b'.').all(is_label)
}

/// Letters beyond ASCII pass, as they do at Confluent.
fn is_email(text: &str) -> bool {
    let Some((local, domain)) = text.rsplit_once('@') else { return false };
    let is_letter = |byte: u8| byte.is_ascii_alphanumeric() || !byte.is_ascii();
    let is_atom = |atom: &[u8]| {
        !atom.is_empty() && atom.iter().all(|byte| is_letter(*byte) || b"!#$%&'*+-/=?^_`{|}~".contains(byte))
    };
    let is_local = match local.as_bytes() {
        [b'"', quoted @ .., b'"'] => !quoted.iter().any(u8::is_ascii_control),
        plain => plain.split(|byte| *byte == b'.').all(is_atom),
    };
    is_local
        && match domain.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(address) => address.strip_prefix("IPv6:").map_or_else(
                || address.parse::<Ipv4Addr>().is_ok(),
                |address| address.parse::<Ipv6Addr>().is_ok(),
            ),
            None => is_domain(domain, is_letter),
        }
}

/// The place after the colon of a scheme.
fn scheme_end(text: &str) -> Option<usize> {
    let length = text
        .bytes()
        .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.'))
        .count();
    (text.starts_with(|first: char| first.is_ascii_alphabetic()) && text[length..].starts_with(':'))
        .then_some(length + 1)
}

/// Whether a part of a URI has only the characters that all parts may have, and these others.
fn is_uri_part(text: &str, others: &[u8]) -> bool {
    let bytes = text.as_bytes();
    bytes.iter().enumerate().all(|(at, byte)| match byte {
        b'%' => bytes.get(at + 1..at + 3).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)),
        b'-' | b'.' | b'_' | b'~' | b'!' | b'$' | b'&'..=b',' | b';' | b'=' => true,
        _ => byte.is_ascii_alphanumeric() || others.contains(byte),
    })
}

fn is_uri_reference(text: &str) -> bool {
    let (text, fragment) = text.split_once('#').unwrap_or((text, ""));
    let scheme = scheme_end(text);
    let rest = &text[scheme.unwrap_or(0)..];
    let after_slashes = rest.strip_prefix("//");
    let rest = after_slashes.unwrap_or(rest);
    let (first, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let is_first_valid = match after_slashes {
        Some(_) => is_authority(first),
        None => is_uri_part(first, if scheme.is_some() { b":@" } else { b"@" }),
    };
    is_first_valid && is_uri_part(path, b"/?:@") && is_uri_part(fragment, b"/?:@")
}

fn is_authority(text: &str) -> bool {
    let (user, address) = text.split_once('@').unwrap_or(("", text));
    let (host, port) =
        address.rsplit_once(':').filter(|(_, port)| !port.contains(']')).unwrap_or((address, ""));
    let is_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(future) if future.starts_with(['v', 'V']) => is_uri_part(future, b":"),
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => is_uri_part(host, b""),
    };
    is_host && is_uri_part(user, b":") && port.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_uri_template(text: &str) -> bool {
    let is_variable = |variable: &str| {
        let (name, length) =
            variable.split_once(':').unwrap_or_else(|| (variable.strip_suffix('*').unwrap_or(variable), "1"));
        let is_word = |word: &str| {
            !word.is_empty()
                && is_uri_part(word, b"")
                && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_%".contains(&byte))
        };
        name.split('.').all(is_word)
            && (1..=4).contains(&length.len())
            && !length.starts_with('0')
            && number(length.as_bytes(), 9999).is_some()
    };
    let is_literal = |text: &str| {
        !text.contains(|character: char| character.is_ascii_control() || " \"<>\\^`|}".contains(character))
    };
    let mut parts = text.split('{');
    parts.next().is_some_and(is_literal)
        && parts.all(|part| {
            part.split_once('}').is_some_and(|(expression, literal)| {
                let variables =
                    expression.strip_prefix(|first| "+#./;?&=,!@|".contains(first)).unwrap_or(expression);
                variables.split(',').all(is_variable) && is_literal(literal)
            })
        })
}

fn is_pointer(text: &str) -> bool {
    (text.is_empty() || text.starts_with('/'))
        && text.split('~').skip(1).all(|after| after.starts_with(['0', '1']))
}

fn is_relative_pointer(text: &str) -> bool {
    let (levels, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    (levels == "0" || !levels.is_empty() && !levels.starts_with('0')) && (rest == "#" || is_pointer(rest))
}
