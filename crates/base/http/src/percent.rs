//! Percent-encoding in URLs and forms.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const IN_PATHS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_FORMS: &AsciiSet = &IN_PATHS.add(b'~').remove(b'*').remove(b' ');

/// Escapes a segment of a path, or a value in a query: all but letters, digits and `-._~`.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, IN_PATHS).to_string()
}

/// Escapes a value as HTML forms and Java's `URLEncoder` do: all but letters, digits and `-._*`, and a space as `+`.
pub fn encode_form(text: &str) -> String {
    utf8_percent_encode(text, IN_FORMS).to_string().replace(' ', "+")
}

/// Replaces each `%XX`. A `+` stays, and so does a `%` without two hexadecimal digits. Bytes that are no UTF-8 become U+FFFD.
pub fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_forms_and_bad_escapes() {
        assert_eq!(encode("a-._~* +/:ä"), "a-._~%2A%20%2B%2F%3A%C3%A4");
        assert_eq!(encode_form("a-._~* +/:ä"), "a-._%7E*+%2B%2F%3A%C3%A4");
        assert_eq!(decode("a%2Fb+%c3%A4%ff%zz%+5%4"), "a/b+ä\u{fffd}%zz%+5%4");
    }
}
