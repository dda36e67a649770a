//! Finds the members of a JSON object that belong to columns.

use std::borrow::Cow;

pub(super) use ottla_json::is_plain;
pub(super) use ottla_json::members::text_of;

/// The member that belongs to a column or field.
#[derive(Debug, Clone, Default)]
pub(super) struct Member<'a> {
    name: Cow<'a, str>,
    /// Its value as JSON text; `None` if the object has no such member.
    pub(super) value: Option<&'a str>,
}

/// Finds the members with these names in the text of an object; `None` if the text is not a valid object.
///
/// If no member has a name, one whose name is equal in upper case is taken, and of several such names the lowest. If a
/// name occurs several times, the last member counts.
pub(super) fn find<'a, 'n>(
    text: &'a str,
    names: impl ExactSizeIterator<Item = &'n str> + Clone,
) -> Option<Vec<Member<'a>>> {
    let mut found = vec![Member::default(); names.len()];
    ottla_json::members::each(text, |name, value| {
        let is_ascii = name.is_ascii();
        for (wanted, member) in names.clone().zip(&mut found) {
            // Only other characters may have more or fewer bytes in upper case. Most columns are passed over here.
            if is_ascii && name.len() != wanted.len() {
                continue;
            }
            let is_same = name == wanted;
            if !is_same && !is_upper_case_of(wanted, &name) {
                continue;
            }
            if member.value.is_none() || is_same || member.name != wanted && name <= member.name {
                *member = Member { name: name.clone(), value: Some(value) };
            }
        }
    })?;
    Some(found)
}

/// Whether `upper` is `name` in upper case.
pub(super) fn is_upper_case_of(upper: &str, name: &str) -> bool {
    if name.is_ascii() {
        name.bytes().map(|byte| byte.to_ascii_uppercase()).eq(upper.bytes())
    } else {
        name.to_uppercase() == upper
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::value::RawValue;

    use super::*;

    fn values<'a>(text: &'a str, names: &[&str]) -> Option<Vec<Option<&'a str>>> {
        Some(find(text, names.iter().copied())?.into_iter().map(|member| member.value).collect())
    }

    /// The same with `serde_json`'s maps.
    fn expected<'a>(text: &'a str, names: &[&str]) -> Option<Vec<Option<&'a str>>> {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
        let value = |name: &&str| {
            let same =
                || members.iter().find(|(other, _)| other.to_uppercase() == **name).map(|(_, value)| value);
            members.get(*name).or_else(same).map(|value| value.get())
        };
        Some(names.iter().map(value).collect())
    }

    #[test]
    fn names() {
        let of = |text, name| values(text, &[name]).unwrap()[0];
        assert_eq!(of(r#"{"\u0061b": 1}"#, "AB"), Some("1"));
        assert_eq!(of(r#"{"a": 1, "a": 2}"#, "A"), Some("2"));
        assert_eq!(of(r#"{"aB": 1, "Ab": 2, "ab": 3}"#, "AB"), Some("2"));
        assert_eq!(of(r#"{"AB": 1, "ab": 2}"#, "AB"), Some("1"));
        assert_eq!(of(r#"{"AB": 1}"#, "ab"), None);
        assert_eq!(of(r#"{"straße": 1}"#, "STRASSE"), Some("1"));
        assert_eq!(of("{}", "A"), None);
    }

    #[test]
    fn same_as_serde() {
        let names = ["A", "AB", "b", "STRASSE", "É"];
        let texts = [
            r#"{"a":-1.50e+3,"b" : "x\"y\u00e9" , "AB":[1,{"a":"]"}],"c":null}"#,
            "{\"ab\":true,\"aB\":false,\"Ab\":12345678901234567890123456789012345678901234567890,\r\n\t\"é\":0}",
            r#" {"a":{"a":1},"A":{},"a":"","straße":1E-2,"b":0.0} "#,
        ];
        let mut valid = 0;
        for text in texts {
            assert!(values(text, &names).is_some(), "{text}");
            for (at, character) in text.char_indices() {
                for replacement in [
                    "", " ", "\"", "\\", "{", "}", "[", "]", ",", ":", "0", "-", ".", "e", "\n", "\u{1}", "é",
                ] {
                    let changed =
                        format!("{}{replacement}{}", &text[..at], &text[at + character.len_utf8()..]);
                    assert_eq!(values(&changed, &names), expected(&changed, &names), "{changed}");
                    valid += usize::from(values(&changed, &names).is_some());
                }
            }
        }
        assert!(valid > 500, "{valid} texts are valid");
    }
}
