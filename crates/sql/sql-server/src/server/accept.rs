//! Selects the media type of a response by the `Accept` headers.

use axum::http::{HeaderMap, header};

/// The offered media type that the client prefers; the first one if the client accepts none of them.
pub(super) fn negotiate(headers: &HeaderMap, offered: &[&'static str]) -> &'static str {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut ranges: Vec<(&str, f32)> = accepted.flat_map(|value| value.split(',')).map(range).collect();
    // By weight, then the most specific range first. The sort is stable.
    let wildcards = |range: &str| range.matches('*').count();
    ranges.sort_by(|(left, weight), (right, other)| {
        other.total_cmp(weight).then_with(|| wildcards(left).cmp(&wildcards(right)))
    });
    let refused: Vec<&str> =
        ranges.iter().filter(|(_, weight)| *weight <= 0.0).map(|(range, _)| *range).collect();
    let wanted = ranges
        .iter()
        .filter(|(_, weight)| *weight > 0.0)
        .find_map(|(range, _)| offered.iter().find(|offer| fits(range, offer) && !refused.contains(*offer)));
    wanted.or_else(|| offered.first()).copied().unwrap_or_default()
}

/// Splits `application/json;q=0.5` into media type and weight.
fn range(text: &str) -> (&str, f32) {
    let mut parts = text.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default();
    let weight = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
    (media_type, weight.map_or(1.0, |weight| weight.trim().parse().unwrap_or(0.0)))
}

fn fits(range: &str, offer: &str) -> bool {
    match range.strip_suffix('*') {
        Some("*/") => true,
        Some(start) => offer.get(..start.len()).is_some_and(|other| other.eq_ignore_ascii_case(start)),
        None => range.eq_ignore_ascii_case(offer),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preferred_media_type() {
        for (accepted, expected) in [
            (&[][..], "a/lines"),
            (&["a/json"], "a/json"),
            (&["A/JSON; charset=utf-8"], "a/json"),
            (&["a/json, */*"], "a/json"),
            (&["*/*"], "a/lines"),
            (&["a/*;q=0.5, a/rows;q=0.7"], "a/rows"),
            (&["a/lines;q=0.1", "a/json;q=0.2"], "a/json"),
            (&["a/lines;q=0, */*"], "a/rows"),
            (&["text/html"], "a/lines"),
        ] {
            let mut headers = HeaderMap::new();
            for value in accepted {
                headers.append(header::ACCEPT, value.parse().unwrap());
            }
            assert_eq!(negotiate(&headers, &["a/lines", "a/rows", "a/json"]), expected, "{accepted:?}");
        }
    }
}
