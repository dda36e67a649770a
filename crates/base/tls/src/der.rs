//! The part of DER that is needed for encrypted keys and for signatures of certificates.

const SEQUENCE: u8 = 0x30;
const OCTET_STRING: u8 = 0x04;
const BIT_STRING: u8 = 0x03;

/// Tag and content of an element, and the bytes after it.
fn element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], rest) = bytes.split_first_chunk::<2>()?;
    let (len, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        _ => {
            let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            if digits.is_empty() || digits.len() > 4 {
                return None;
            }
            (digits.iter().fold(0, |len, digit| len << 8 | usize::from(*digit)), rest)
        }
    };
    let (content, rest) = rest.split_at_checked(len)?;
    Some((tag, content, rest))
}

/// The content of a sequence, and the bytes after it.
pub(crate) fn sequence(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (SEQUENCE, content, rest) = element(bytes)? else { return None };
    Some((content, rest))
}

/// The content of a bit string of whole bytes, such as a signature.
pub(crate) fn bit_string(bytes: &[u8]) -> Option<&[u8]> {
    let (BIT_STRING, content, _) = element(bytes)? else { return None };
    // The first byte counts the unused bits of the last one.
    content.strip_prefix(&[0])
}

/// The encrypted bytes in an `EncryptedPrivateKeyInfo`: a sequence of an algorithm and an octet string.
pub(crate) fn encrypted_key(bytes: &[u8]) -> Option<&[u8]> {
    let (content, _) = sequence(bytes)?;
    let (_, rest) = sequence(content)?;
    let (OCTET_STRING, encrypted, _) = element(rest)? else { return None };
    Some(encrypted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encrypted_key_is_found() {
        assert_eq!(encrypted_key(&[0x30, 6, 0x30, 1, 9, 4, 1, 7]), Some(&[7][..]));
        assert_eq!(encrypted_key(&[0x30, 0x81, 6, 0x30, 1, 9, 4, 1, 7]), Some(&[7][..]), "a long length");
        assert_eq!(encrypted_key(&[0x30, 6, 0x30, 1, 9, 4, 2, 7]), None, "cut off");
        assert_eq!(encrypted_key(&[0x30, 0x80]), None, "no length");
        assert_eq!(encrypted_key(&[]), None);
    }

    #[test]
    fn bit_string_has_whole_bytes() {
        assert_eq!(bit_string(&[3, 2, 0, 7]), Some(&[7][..]));
        assert_eq!(bit_string(&[3, 2, 4, 0x70]), None, "four unused bits");
        assert_eq!(bit_string(&[3, 0]), None, "no count of unused bits");
        assert_eq!(bit_string(&[4, 2, 0, 7]), None, "an octet string");
    }
}
