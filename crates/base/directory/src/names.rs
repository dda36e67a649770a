//! Distinguished names (RFC 4514) and the security identifiers of Active Directory.

/// The attribute and the unescaped value of each part of a DN. None if the text is no DN.
pub(crate) fn parts(dn: &str) -> Option<Vec<(String, String)>> {
    let mut texts = vec![Vec::new()];
    let mut rest = dn.as_bytes();

    while let Some(&byte) = rest.split_off_first() {
        let byte = match byte {
            b',' => {
                texts.push(Vec::new());
                continue;
            }
            b'\\' if rest.first()?.is_ascii_hexdigit() => {
                u8::from_str_radix(str::from_utf8(rest.split_off(..2)?).ok()?, 16).ok()?
            }
            b'\\' => *rest.split_off_first()?,
            plain => plain,
        };
        texts.last_mut()?.push(byte);
    }

    let part = |text: &Vec<u8>| {
        let (attribute, value) = str::from_utf8(text).ok()?.split_once('=')?;
        let attribute = attribute.trim().to_lowercase();
        let is_valid = attribute.starts_with(|first: char| first.is_ascii_alphabetic())
            && attribute.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        is_valid.then(|| (attribute, value.trim().to_owned()))
    };
    texts.iter().map(part).collect()
}

/// A text that is equal for all spellings of a DN.
pub(crate) fn normalized(dn: &str) -> String {
    let Some(parts) = parts(dn) else { return dn.to_owned() };
    parts.iter().map(|(attribute, value)| format!(",{attribute}={:?}", value.to_lowercase())).collect()
}

pub(crate) fn is_below(dn: &str, base: &str) -> bool {
    normalized(dn).ends_with(&normalized(base))
}

/// `bank.example` for a DN that ends with `dc=bank,dc=example`.
pub(crate) fn dns_domain(dn: &str) -> String {
    let labels = parts(dn).into_iter().flatten().filter(|(attribute, _)| attribute == "dc");
    labels.map(|(_, label)| label.to_lowercase()).collect::<Vec<_>>().join(".")
}

/// The name of the directory that has this DN: its DNS domain, or else the DN's last part.
pub fn directory_name(dn: &str) -> String {
    let last_part =
        || parts(dn)?.pop().map(|(attribute, value)| format!("{attribute}={}", value.to_lowercase()));
    Some(dns_domain(dn)).filter(|domain| !domain.is_empty()).or_else(last_part).unwrap_or_default()
}

/// A SID such as `S-1-5-21-1-2-3-513`. Its bytes are the revision, the number of parts, an authority of six bytes in big-endian order,
/// and parts of four bytes in little-endian order.
pub(crate) fn sid_text(bytes: &[u8]) -> Option<String> {
    let ([revision, count, authority @ ..], rest) = bytes.split_first_chunk::<8>()?;
    let (parts, []) = rest.as_chunks::<4>() else { return None };

    let authority = authority.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    let numbers: String = parts.iter().map(|part| format!("-{}", u32::from_le_bytes(*part))).collect();
    (parts.len() == usize::from(*count)).then(|| format!("S-{revision}-{authority}{numbers}"))
}

pub(crate) fn is_sid(text: &str) -> bool {
    text.strip_prefix("S-1-").is_some_and(|rest| rest.split('-').all(|number| number.parse::<u32>().is_ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_are_read_in_both_forms() {
        assert_eq!(
            parts(r"CN=Doe\, J\C3\B6rg,DC=bank").unwrap()[0],
            ("cn".to_owned(), "Doe, Jörg".to_owned())
        );
        assert_eq!(normalized(r"CN=Doe\, Ann,DC=bank"), normalized(r"cn=doe\2C ann, dc=BANK"));
        assert_eq!(["payments", r"cn=a\", "a)(b=c"].map(parts), [None, None, None]);
    }

    #[test]
    fn base_ignores_case_and_spaces() {
        assert!(is_below("CN=Ann,OU=People,DC=bank", "ou=people, dc=bank"));
        assert!(!is_below("uid=ann,ou=otherpeople,dc=bank", "ou=people,dc=bank"));
        assert!(!is_below(r"uid=ann\,ou=people,dc=bank", "ou=people,dc=bank"));
    }

    #[test]
    fn sid_of_the_administrators() {
        let bytes = [1, 2, 0, 0, 0, 0, 0, 5, 32, 0, 0, 0, 32, 2, 0, 0];

        assert_eq!(sid_text(&bytes).as_deref(), Some("S-1-5-32-544"));
        assert_eq!(sid_text(&bytes[..12]), None);
        assert!(is_sid("S-1-5-32-544") && !is_sid("S-1-team"));
    }

    #[test]
    fn bases_of_one_directory_have_one_name() {
        let names =
            ["OU=Staff,DC=Bank,DC=example", "dc=bank,dc=example", "ou=people, O=Bank"].map(directory_name);
        assert_eq!(names, ["bank.example", "bank.example", "o=bank"]);
    }
}
