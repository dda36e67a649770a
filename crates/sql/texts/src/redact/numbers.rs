//! Numbers of bank accounts, payment cards and phones.

use super::{follows, goes_on, is_within_number};

/// The countries that have IBANs, by their length.
const IBAN_LENGTHS: [(usize, &str); 18] = [
    (15, "NO"),
    (16, "BE"),
    (18, "DK FI FK FO GL NL SD"),
    (19, "MK SI"),
    (20, "AT BA EE KZ LT LU MN XK"),
    (21, "CH HR LI LV"),
    (22, "BG BH CR DE GB GE IE ME RS VA"),
    (23, "AE GI IL IQ OM SO TL"),
    (24, "AD CZ ES MD PK RO SA SE SK TN VG"),
    (25, "AO CV LY MZ PT ST"),
    (26, "DZ IS IR TR"),
    (27, "BI DJ FR GR IT MC MR SM"),
    (28, "AL AZ BY CY DO GT HN HU LB MA NI PL SV"),
    (29, "BR EG PS QA UA"),
    (30, "JO KW MU YE"),
    (31, "MT SC"),
    (32, "LC"),
    (33, "RU"),
];

/// The longest card number has five groups, the longest phone number eight.
const GROUPS_MAX: usize = 9;
const DIGITS_MAX: usize = 20;
const JOINT_CHARACTERS_MAX: usize = 3;

const PHONE_DIGITS_MAX: usize = 15;
const PHONE_WORDS: [&str; 13] = [
    "phone",
    "telephone",
    "tel",
    "mobile",
    "cell",
    "fax",
    "call",
    "whatsapp",
    "telefon",
    "handy",
    "téléphone",
    "tél",
    "teléfono",
];
const ORDER_WORDS: [&str; 10] =
    ["order", "invoice", "ticket", "ref", "reference", "tracking", "sku", "isbn", "bestellung", "rechnung"];

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\u{A0}' | '\u{202F}')
}

pub(super) fn iban(_: &str, rest: &str) -> Option<usize> {
    rest.as_bytes().get(2).filter(|byte| byte.is_ascii_digit())?;
    let country = rest.get(..2)?;
    let has_country = |countries: &str| countries.split(' ').any(|known| known.eq_ignore_ascii_case(country));
    let (length, _) = IBAN_LENGTHS.into_iter().find(|(_, countries)| has_country(countries))?;
    let (mut values, mut after) = (Vec::new(), rest);
    while values.len() < length {
        let mut characters = after.strip_prefix(|c| is_space(c) || c == '-').unwrap_or(after).chars();
        values.push(characters.next()?.to_digit(36)?);
        after = characters.as_str();
    }
    // ISO 13616: with its first four characters at the end, and letters as numbers from 10, it leaves 1 when divided by 97.
    values.rotate_left(4);
    let remainder =
        values.iter().fold(0, |sum, value| (sum * if *value < 10 { 10 } else { 100 } + value) % 97);
    (remainder == 1 && !goes_on(after, b"")).then_some(rest.len() - after.len())
}

/// Digits without anything between them.
struct Group<'a> {
    /// What stands before them.
    joint: &'a str,
    digits: &'a str,
    /// The byte after them.
    end: usize,
}

/// The first groups of digits of a text that have only such characters between them.
fn groups(text: &str, is_joint: fn(char) -> bool) -> Vec<Group<'_>> {
    let (mut groups, mut end) = (Vec::new(), 0);
    while groups.len() < GROUPS_MAX {
        let rest = &text[end..];
        let joint =
            rest.chars().take(JOINT_CHARACTERS_MAX).take_while(|c| is_joint(*c)).map(char::len_utf8).sum();
        let (joint, rest) = rest.split_at(joint);
        let digits = &rest[..rest.bytes().take(DIGITS_MAX).take_while(u8::is_ascii_digit).count()];
        if digits.is_empty() {
            break;
        }
        end += joint.len() + digits.len();
        groups.push(Group { joint, digits, end });
    }
    groups
}

fn lengths(groups: &[Group<'_>]) -> Vec<usize> {
    groups.iter().map(|group| group.digits.len()).collect()
}

pub(super) fn card(before: &str, rest: &str) -> Option<usize> {
    if !rest.starts_with(['2', '3', '4', '5', '6']) || is_within_number(before, b".-") {
        return None;
    }
    let groups = groups(rest, |c| is_space(c) || c == '-');
    (1..=groups.len()).map(|count| &groups[..count]).find_map(|groups| {
        let is_printed =
            matches!(lengths(groups)[..], [14..=19] | [4, 6, 4 | 5] | [4, 4, 4, 2..=4] | [4, 4, 4, 4, 1..=3]);
        let end = groups.last().filter(|_| is_printed)?.end;
        let digits: Vec<u8> =
            groups.iter().flat_map(|group| group.digits.bytes()).map(|digit| digit - b'0').collect();
        // One of ten numbers passes Luhn's check, so the issuer must fit, too.
        let has_issuer = matches!(
            (digits[0], digits[1], digits.len()),
            (2, 2..=7, 16)
                | (3, 4 | 7, 15)
                | (3, 0 | 6 | 8 | 9, 14 | 16)
                | (3, 5, 16..)
                | (4, _, 16 | 19)
                | (5 | 6, _, 16..)
        );
        (has_issuer && passes_luhn(&digits) && !goes_on(&rest[end..], b"")).then_some(end)
    })
}

fn passes_luhn(digits: &[u8]) -> bool {
    let weighted =
        digits.iter().rev().zip([1, 2].into_iter().cycle()).map(|(digit, weight)| u32::from(*digit) * weight);
    weighted.map(|product| product / 10 + product % 10).sum::<u32>() % 10 == 0
}

/// A number with `+`, one in groups that begins with 0, one in North America's form, or any after a word such as "phone".
pub(super) fn phone(before: &str, rest: &str) -> Option<usize> {
    let number = rest.strip_prefix('+').unwrap_or(rest);
    let is_international = number.len() < rest.len();
    if !number.strip_prefix('(').unwrap_or(number).starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let groups = groups(number, |c| is_space(c) || "-./()\u{2011}\u{2013}".contains(c));
    // North America's form has a fixed length, so what follows after a space is something else.
    let ends_after = |count: usize| {
        groups.get(count).is_some_and(|next| next.joint.contains(is_space) && is_american(&groups[..count]))
    };
    let count =
        [3, 4].into_iter().find(|count| !is_international && !number.starts_with('0') && ends_after(*count));
    let groups = &groups[..count.unwrap_or_else(|| groups_of_phone(&groups, number))];
    let (first, last) = (groups.first()?, groups.last()?);
    let (lengths, after) = (lengths(groups), &number[last.end..]);
    let digits: usize = lengths.iter().sum();
    let has_extension = after.starts_with('x') && goes_on(after, b"x");
    let is_closed = first.joint.is_empty() || groups.iter().any(|group| group.joint.contains(')'));
    if !(7..=PHONE_DIGITS_MAX).contains(&digits)
        || !is_closed
        || goes_on(after, b"-./") && !has_extension
        || is_date(groups)
    {
        return None;
    }
    let is_phone = if is_international {
        digits >= 8 && !first.digits.starts_with('0') && !is_amount(groups, after)
    } else if is_within_number(before, if is_american(groups) { b"-./:" } else { b"-./:," }) {
        false
    } else {
        let is_other = lengths == [5, 4] && last.joint == "-"
            || first.digits.starts_with("000")
            || follows(before, &MONTHS);
        let is_national = first.digits.starts_with('0')
            && digits >= 9
            && matches!(lengths[..], [2..=6, _, ..])
            && !is_other;
        let is_order = || before.ends_with(['#', '-']) || follows(before, &ORDER_WORDS);
        (is_national || is_american(groups)) && !is_order() || follows(before, &PHONE_WORDS)
    };
    is_phone.then_some(rest.len() - after.len())
}

fn is_american(groups: &[Group<'_>]) -> bool {
    matches!(lengths(groups)[..], [3, 3, 4] | [1, 3, 3, 4])
        && (groups[groups.len() - 1].joint != " " || groups[0].joint == "(")
}

/// How many of the groups are one number: after a space, a date, a time or another number may begin.
fn groups_of_phone(groups: &[Group<'_>], text: &str) -> usize {
    let mut digits = 0;
    for (index, group) in groups.iter().enumerate() {
        let is_other =
            is_date(&groups[index..]) && digits >= 7 && !groups[index + 1].joint.contains(is_space)
                || goes_on(&text[group.end..], b":")
                || digits + group.digits.len() > PHONE_DIGITS_MAX
                || digits >= 10 && group.digits.len() >= 3 && group.digits.starts_with('0');
        if group.joint.contains(is_space) && is_other || group.joint.starts_with(". ") {
            return index;
        }
        digits += group.digits.len();
    }
    groups.len()
}

/// Whether the groups begin with a date.
fn is_date(groups: &[Group<'_>]) -> bool {
    let [_, month, last, more @ ..] = groups else { return false };
    let is_alone = more.first().is_none_or(|next| next.joint != last.joint);
    let has_form = matches!(lengths(&groups[..3])[..], [1 | 2, 1 | 2, 2 | 4] | [4, 2, 2]);
    has_form && is_alone && month.joint == last.joint && matches!(last.joint, "." | "-" | "/")
}

fn is_amount(groups: &[Group<'_>], after: &str) -> bool {
    let dots = groups.iter().filter(|group| group.joint == ".").count();
    let has_cents =
        dots == 1 && groups.last().is_some_and(|last| last.joint == "." && last.digits.len() <= 2);
    let has_thousands = groups.len() > 1 && groups[1..].iter().all(|group| group.digits.len() == 3);
    let unit = after.strip_prefix(is_space).unwrap_or(after);
    let has_unit =
        ["€", "$", "£", "¥", "%", "EUR", "USD", "GBP", "CHF"].iter().any(|known| unit.starts_with(known));
    has_cents
        || has_unit
        || has_thousands && (dots + 1 == groups.len() || after.starts_with(',') && goes_on(after, b","))
}
