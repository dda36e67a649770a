//! The escapes of URLs.

/// Decodes `%41`; a `%` without two hexadecimal digits stays as it is, and so does a text that would be no UTF-8.
pub(crate) fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8().map_or_else(|_| text.to_owned(), Into::into)
}

#[cfg(test)]
mod tests {
    #[test]
    fn escapes_become_characters() {
        assert_eq!(super::decode("a%2Fb%c3%A4%zz%4"), "a/bä%zz%4");
    }
}
