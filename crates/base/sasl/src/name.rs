//! User names in messages in which commas and equals signs are special (RFC 5802, `saslname`).

/// Escapes a user's name.
pub(crate) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The unescaped name; `None` if it is empty, not ASCII, or has an unknown escape. Java's pattern allows only ASCII as
/// well.
pub(crate) fn unescape(text: &str) -> Option<String> {
    if text.is_empty() || !text.is_ascii() || text.contains(['\0', ',']) {
        return None;
    }
    let mut name = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('=') {
        name.push_str(before);
        name.push(match after.get(..2)? {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        rest = &after[2..];
    }
    name.push_str(rest);
    Some(name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn unknown_escapes_are_refused() {
        for text in ["", "=", "a=", "a=2", "a=2c", "a=3d", "a=40b", "a,b", "a\0b", "Bö"] {
            assert_eq!(unescape(text), None, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn escaped_names_round_trip(name in "[\\x01-\\x7f]{1,20}") {
            prop_assert_eq!(unescape(&escape(&name)), Some(name));
        }
    }
}
