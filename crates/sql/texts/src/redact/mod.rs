//! `AI_REDACT`, which hides addresses and numbers of people by their patterns. Each pattern looks at a bounded part of the text, or at a
//! part that no other attempt looks at, so the time is linear.

mod addresses;
mod numbers;

const EMAIL: &str = "EMAIL";

/// After a backslash, as in the text of JSON, these are white space.
const ESCAPES: [char; 3] = ['n', 'r', 't'];

/// Given the text before a place and that after it, returns the bytes of what begins there.
type Pattern = fn(&str, &str) -> Option<usize>;

/// The surest first: the digits of an IBAN could be taken for a phone number.
const PATTERNS: [(&str, Pattern); 4] =
    [("IBAN", numbers::iban), ("IP", addresses::ip), ("CARD", numbers::card), ("PHONE", numbers::phone)];

const KINDS: [&str; 5] = [EMAIL, "PHONE", "CARD", "IBAN", "IP"];

/// All kinds are searched for, so that a part of a kind that stays is not hidden as another.
fn redact(mut text: &str, kinds: &[&str]) -> String {
    let mut result = String::with_capacity(text.len());
    let mut write = |part: &str, kind: Option<&str>| match kind.filter(|kind| kinds.contains(kind)) {
        Some(kind) => result.extend(["[", kind, "]"]),
        None => result.push_str(part),
    };
    while let Some(email) = addresses::find_email(text) {
        split_numbers(&text[..email.start], &mut write);
        write(&text[email.clone()], Some(EMAIL));
        text = &text[email.end..];
    }
    split_numbers(text, &mut write);
    result
}

/// Hands on all parts of a text, each with its kind if it has one.
fn split_numbers(text: &str, write: &mut impl FnMut(&str, Option<&str>)) {
    let mut written = 0;
    let mut previous = b' ';
    for (at, byte) in text.bytes().enumerate() {
        let is_escape = previous == b'\\' && ESCAPES.contains(&char::from(byte));
        let begins = (byte.is_ascii_alphanumeric() || b"+(:".contains(&byte))
            && !previous.is_ascii_alphanumeric()
            && !is_escape;
        previous = if is_escape { b' ' } else { byte };
        if !begins || at < written {
            continue;
        }
        let (before, rest) = text.split_at(at);
        if let Some((kind, length)) =
            PATTERNS.iter().find_map(|(kind, pattern)| Some((kind, pattern(before, rest)?)))
        {
            write(&text[written..at], None);
            write(&rest[..length], Some(kind));
            written = at + length;
        }
    }
    write(&text[written..], None);
}

/// Whether one of these words stands just before a place, as in `Order no. 12` or `"phone_number": "12"`.
fn follows(before: &str, words: &[&str]) -> bool {
    const BYTES: usize = 32;
    const FILLERS: [&str; 9] = ["no", "nr", "number", "id", "is", "me", "us", "at", "on"];
    let near = before[before.ceil_char_boundary(before.len().saturating_sub(BYTES))..].to_lowercase();
    let near = ESCAPES.iter().fold(near, |near, letter| near.replace(&format!("\\{letter}"), " "));
    let mut last = near
        .rsplit(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty() && !FILLERS.contains(word));
    last.next().is_some_and(|last| words.contains(&last))
}

/// Whether a word or a number goes on at the start of this text, perhaps after one of the joints.
fn goes_on(rest: &str, joints: &[u8]) -> bool {
    match rest.as_bytes() {
        [joint, next, ..] if joints.contains(joint) => next.is_ascii_digit(),
        [next, ..] => next.is_ascii_alphanumeric(),
        [] => false,
    }
}

/// Whether this text ends with a digit and one of the joints, so that a number after it is a part of a longer one.
fn is_within_number(before: &str, joints: &[u8]) -> bool {
    matches!(before.as_bytes(), [.., digit, joint] if digit.is_ascii_digit() && joints.contains(joint))
}

/// The text with the name of its kind in the place of each finding. Without `kinds`, all are hidden.
///
/// # Errors
///
/// A kind is unknown.
pub fn redacted(text: &str, kinds: Option<Vec<&str>>) -> Result<String, String> {
    let known = |name: &&str| {
        let kind = KINDS.into_iter().find(|kind| kind.eq_ignore_ascii_case(name));
        kind.ok_or_else(|| {
            format!("AI_REDACT does not support the kind {name}; the kinds are {}", KINDS.join(", "))
        })
    };
    let kinds = kinds.as_deref().unwrap_or(&KINDS).iter().map(known).collect::<Result<Vec<_>, _>>()?;
    Ok(redact(text, &kinds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_each_kind() {
        for (kind, texts) in [
            (
                "EMAIL",
                &[
                    "ann@example.com",
                    "o'neil+shop@mail.example.co.uk",
                    "jürgen@müller.example",
                    "0301234567@example.com",
                ][..],
            ),
            (
                "PHONE",
                &[
                    "+44 20 7946 0958",
                    "+49 (0)30 123456-78",
                    "+12025550123",
                    "+33.1.23.45.67.89",
                    "+7 495 123-45-67",
                ],
            ),
            (
                "PHONE",
                &[
                    "(202) 555-0123",
                    "202-555-0123",
                    "1-800-555-0199",
                    "202.555.0123",
                    "030 / 1234567",
                    "(030) 1234567",
                ],
            ),
            ("PHONE", &["01 23 45 67 89", "0049 30 1234567", "020\u{a0}7946\u{a0}0958", "+34 612 345 678"]),
            (
                "CARD",
                &["4111111111111111", "4111 1111 1111 1111", "5555-5555-5555-4444", "3782 822463 10005"],
            ),
            ("IBAN", &["DE89 3704 0044 0532 0130 00", "GB82WEST12345698765432", "nl91 abna 0417 1643 00"]),
            ("IP", &["192.0.2.7", "2001:db8::1", "::ffff:192.0.2.7", "2001:0db8:0:0:0:ff00:42:8329"]),
        ] {
            for text in texts {
                for (before, after) in [
                    ("", ""),
                    ("See ", "."),
                    ("é (", ") x"),
                    ("请联系", "谢谢"),
                    ("'", "', 5"),
                    ("to:", ": b"),
                ] {
                    assert_eq!(
                        redact(&format!("{before}{text}{after}"), &KINDS),
                        format!("{before}[{kind}]{after}"),
                        "{text}"
                    );
                }
            }
        }
    }

    #[test]
    fn other_numbers_stay() {
        for text in [
            "order 1234567890, #0012-345678, Invoice no. 0815 471123, 028-1234567-1234567, ORD-0123-456789",
            "2026-12-27 09:30:00, 01.02.2026 10:30, 01/02/26 1030, 2026-01-02T03:04:05.678+01:00, 09.30-10.45, 1798361820000",
            "1,234,567.89, +12345678.90, +1 234 567,89, +12.345.678, +10 000 000 €, 0.123456789, 100 200 3000",
            "1.2.3, v1.2.3.4, version 10.0.0.1, 1.2.3.4.5, 120.0.6099.109, react@18.2.0, 1.0.0+20130313144700",
            "4111 1111 1111 1112, 4006381333931, DE89370400440532013001, 12:30:45, std::vec, a::b, @ann, a@b",
            "01234567-0123-4567-0123-456789012345",
            "Boston, MA 02134-1234, 1 000 000 000 Euro, Dec 05 2026 1030, a[1::2], x[::2]",
        ] {
            assert_eq!(redact(text, &KINDS), text);
        }
    }

    #[test]
    fn neighbours_stay() {
        for (text, expected) in [
            (
                "Tel: 2025550123, {\"phone_number\": \"5550123\"}",
                "Tel: [PHONE], {\"phone_number\": \"[PHONE]\"}",
            ),
            (
                r"Card:\n4111111111111111\tTel:\n2025550123\n192.0.2.7\nann@example.com",
                r"Card:\n[CARD]\tTel:\n[PHONE]\n[IP]\n[EMAIL]",
            ),
            ("202-555-0123 24 hours, 202-555-0123 - 2 calls", "[PHONE] 24 hours, [PHONE] - 2 calls"),
            ("202-555-0123 202-555-0124, +1 202-555-0123x12", "[PHONE] [PHONE], [PHONE]x12"),
            ("17,202-555-0123,202-555-0124,x", "17,[PHONE],[PHONE],x"),
            ("030 1234567 040 7654321 10:30", "[PHONE] [PHONE] 10:30"),
            ("+44 20 7946 0958 27.12.2026", "[PHONE] 27.12.2026"),
            ("12 4111 1111 1111 1111 123 12/28", "12 [CARD] 123 12/28"),
            ("192.0.2.7:9092 [2001:db8::1]:443 192.0.2.0/24", "[IP]:9092 [[IP]]:443 [IP]/24"),
            ("BE68 5390 0754 7034 from a@example.com,b@example.com", "[IBAN] from [EMAIL],[EMAIL]"),
        ] {
            assert_eq!(redact(text, &KINDS), expected);
        }
    }

    #[test]
    fn only_the_given_kinds_are_hidden() {
        let call = |kind| redacted("DE89 3704 0044 0532 0130 00, 030 1234567", Some(vec![kind]));
        assert_eq!(call("phone").unwrap(), "DE89 3704 0044 0532 0130 00, [PHONE]");
        assert!(call("NAME").unwrap_err().ends_with("NAME; the kinds are EMAIL, PHONE, CARD, IBAN, IP"));
    }

    /// With quadratic time, this would take minutes.
    #[test]
    fn long_repetitions_end() {
        for unit in ["a", "1", "a@", "a.", "@", "1 ", "1-", ":", "(", "+", "é"] {
            let text = unit.repeat(10_000);
            assert!(redact(&text, &KINDS) == text, "{unit}");
        }
    }
}
