//! Unicode's categories as `tokenizers` has them. Its tables are those of Unicode 8, so it takes later marks and punctuation for letters.

use unicode_properties::{GeneralCategory, GeneralCategoryGroup, UnicodeGeneralCategory as _};

/// Ranges with all marks, punctuation, format characters and decompositions that came later, and with none of the earlier ones.
#[rustfmt::skip]
const LATER: [(u32, u32); 44] = [
    (0x5C8, 0x5C9), (0x61D, 0x61D), (0x7FD, 0x7FD), (0x890, 0x8E2), (0x9FD, 0x9FE), (0xA76, 0xA76), (0xAFA, 0xAFF), (0xB53, 0xB55),
    (0xC04, 0xC3C), (0xC77, 0xC77), (0xC84, 0xC84), (0xD00, 0xD00), (0xD3B, 0xD3C), (0xD81, 0xD81), (0xEBA, 0xEBA), (0xECE, 0xECE),
    (0x180F, 0x1886), (0x1ABF, 0x1AF0), (0x1B4E, 0x1B4F), (0x1B7D, 0x1B7F), (0x1DF6, 0x1DFB), (0x2E43, 0x2E63), (0xA82C, 0xA82C),
    (0xA8C5, 0xA8C5), (0xA8FF, 0xA8FF), (0xA9BD, 0xA9BD), (0x105C9, 0x105E4), (0x10D24, 0x10F89), (0x11070, 0x11074), (0x110C2, 0x110CD),
    (0x111CF, 0x111CF), (0x1123E, 0x11241), (0x1133B, 0x1133B), (0x11383, 0x1145E), (0x11660, 0x1166C), (0x116B9, 0x116B9),
    (0x1182F, 0x11FFF), (0x12FF1, 0x1612F), (0x16D68, 0x16F4F), (0x16FE2, 0x16FE4), (0x1CF00, 0x1D128), (0x1D25B, 0x1D25C),
    (0x1E000, 0x1E6F5), (0x1E944, 0x1E95F),
];

/// Whether `tokenizers` knows nothing special about a character, whatever Unicode says today.
pub(super) fn is_later(c: char) -> bool {
    let next = LATER.partition_point(|(_, last)| *last < u32::from(c));
    LATER.get(next).is_some_and(|(first, _)| *first <= u32::from(c))
}

pub(super) fn is_punctuation(c: char) -> bool {
    match c {
        _ if c.is_ascii() => c.is_ascii_punctuation(),
        '\u{166D}' | '\u{111C9}' => true,
        _ => c.general_category_group() == GeneralCategoryGroup::Punctuation && !is_later(c),
    }
}

/// A mark without a width of its own.
pub(super) fn is_accent(c: char) -> bool {
    match c {
        '\0'..='\x7f' | '\u{111C9}' => false,
        '\u{1734}' | '\u{1171E}' => true,
        _ => c.general_category() == GeneralCategory::NonspacingMark && !is_later(c),
    }
}

/// Control, format and private characters, but for those that are white space to BERT.
pub(super) fn is_control(c: char) -> bool {
    use GeneralCategory::{Control, Format, PrivateUse};
    match c {
        '\t' | '\n' | '\r' | ' '..='~' => false,
        _ => matches!(c.general_category(), Control | Format | PrivateUse) && !is_later(c),
    }
}

/// The ideographs that BERT takes as words of their own.
pub(super) const fn is_ideograph(c: char) -> bool {
    matches!(
        c as u32,
        0x3400..=0x4DBF
            | 0x4E00..=0x9FFF
            | 0xF900..=0xFAFF
            | 0x20000..=0x2A6DF
            | 0x2A700..=0x2B81F
            | 0x2B920..=0x2CEAF
            | 0x2F800..=0x2FA1F
    )
}
