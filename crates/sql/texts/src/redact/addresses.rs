//! Addresses of mailboxes and of machines.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use super::{ESCAPES, follows, goes_on, is_within_number};
use crate::chunks::has_no_spaces;

const IPV6_BYTES_MAX: usize = 45;

/// Four small numbers after these are no address.
const VERSION_WORDS: [&str; 6] = ["version", "ver", "v", "release", "build", "firmware"];

/// In a script without spaces, the words around an address would be taken for parts of it.
fn is_of_name(c: char) -> bool {
    c.is_alphanumeric() && !has_no_spaces(c) || ('\u{300}'..='\u{36F}').contains(&c)
}

/// The first e-mail address. No search goes beyond another `@`.
pub(super) fn find_email(text: &str) -> Option<Range<usize>> {
    text.match_indices('@').find_map(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + 1..]);
        let name = &before[before.trim_end_matches(|c| is_of_name(c) || "._%+-'".contains(c)).len()..];
        let is_escaped = before[..before.len() - name.len()].ends_with('\\');
        let name = name.strip_prefix(ESCAPES).filter(|_| is_escaped).unwrap_or(name);
        let name = name.trim_start_matches(['.', '\'', '-']);
        let rest = after.trim_start_matches(|c| is_of_name(c) || ".-".contains(c));
        let mut domain = &after[..after.len() - rest.len()];
        // The last label is a word, unlike that of `react@18.2.0`.
        loop {
            let (front, last) = domain.trim_end_matches('-').rsplit_once('.')?;
            if last.chars().take(2).filter(|c| c.is_alphabetic()).count() == 2 {
                let end = at + 1 + front.len() + 1 + last.len();
                return (!name.is_empty() && !front.is_empty()).then_some(at - name.len()..end);
            }
            domain = front;
        }
    })
}

pub(super) fn ip(before: &str, rest: &str) -> Option<usize> {
    let run =
        |is_part: fn(&u8) -> bool| &rest[..rest.bytes().take(IPV6_BYTES_MAX + 1).take_while(is_part).count()];
    let six = run(|byte| byte.is_ascii_hexdigit() || b":.".contains(byte)).trim_end_matches('.');
    let six = if six.ends_with("::") { six } else { six.trim_end_matches(':') };
    // `a::b` and `[1::2]` are more likely parts of a program.
    if six.contains(|c: char| c.is_ascii_digit())
        && six.split(':').any(|group| group.len() >= 3)
        && six.parse::<Ipv6Addr>().is_ok()
        && !goes_on(&rest[six.len()..], b"")
    {
        return Some(six.len());
    }
    let four = run(|byte| byte.is_ascii_digit() || *byte == b'.').trim_end_matches('.');
    let is_address = four.parse::<Ipv4Addr>().is_ok()
        && !goes_on(&rest[four.len()..], b"")
        && !is_within_number(before, b".")
        && !follows(before, &VERSION_WORDS);
    is_address.then_some(four.len())
}
