//! Character sets of columns.

use std::borrow::Cow;
use std::collections::HashMap;

use bytes::Bytes;
use bytestring::ByteString;
use encoding_rs::Encoding;

/// How the bytes of a text become characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Charset {
    Utf8,
    Utf32,
    Other(&'static Encoding),
}

/// The collations of a server by their numbers, with their character sets. Numbers differ between servers.
#[derive(Debug, Clone, Default)]
pub struct Collations(HashMap<u32, String>);

/// Names that the web's list of encodings lacks, with the name that it has instead.
const NAMES: [(&str, &str); 24] = [
    ("latin1", "windows-1252"),
    ("latin2", "iso-8859-2"),
    ("latin5", "windows-1254"),
    ("latin7", "iso-8859-13"),
    ("greek", "iso-8859-7"),
    ("hebrew", "iso-8859-8"),
    ("cp1250", "windows-1250"),
    ("cp1251", "windows-1251"),
    ("cp1256", "windows-1256"),
    ("cp1257", "windows-1257"),
    ("cp866", "ibm866"),
    ("koi8r", "koi8-r"),
    ("koi8u", "koi8-u"),
    ("tis620", "windows-874"),
    ("macroman", "macintosh"),
    ("cp932", "shift_jis"),
    ("sjis", "shift_jis"),
    ("ujis", "euc-jp"),
    ("eucjpms", "euc-jp"),
    ("euckr", "euc-kr"),
    ("gb2312", "gbk"),
    ("ucs2", "utf-16be"),
    ("utf16", "utf-16be"),
    ("utf16le", "utf-16le"),
];

impl Charset {
    /// The character set with the server's name; none if we do not know it.
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "utf8" | "utf8mb3" | "utf8mb4" | "ascii" => return Some(Self::Utf8),
            "utf32" => return Some(Self::Utf32),
            _ => {}
        }
        let known = NAMES.iter().find(|(known, _)| *known == name).map_or(name, |(_, label)| label);
        Encoding::for_label(known.as_bytes()).map(Self::Other)
    }

    /// The text. What is no character becomes one that says so.
    pub(super) fn decode(self, bytes: &Bytes) -> ByteString {
        match self {
            Self::Utf8 => match ByteString::try_from(bytes.clone()) {
                Ok(text) => text,
                Err(_) => String::from_utf8_lossy(bytes).into_owned().into(),
            },
            Self::Utf32 => {
                let (codes, _) = bytes.as_chunks::<4>();
                let character = |code: &[u8; 4]| {
                    char::from_u32(u32::from_be_bytes(*code)).unwrap_or(char::REPLACEMENT_CHARACTER)
                };
                codes.iter().map(character).collect::<String>().into()
            }
            Self::Other(encoding) => match encoding.decode_without_bom_handling(bytes).0 {
                Cow::Borrowed(text) => text.into(),
                Cow::Owned(text) => text.into(),
            },
        }
    }
}

impl Collations {
    /// The name of a collation's character set; empty if the server has not told it.
    pub(super) fn charset(&self, collation: u32) -> &str {
        self.0.get(&collation).map_or("", String::as_str)
    }
}

impl FromIterator<(u32, String)> for Collations {
    fn from_iter<T: IntoIterator<Item = (u32, String)>>(collations: T) -> Self {
        Self(collations.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_all_kinds() {
        for (name, bytes, expected) in [
            ("utf8mb4", "größe😀".as_bytes(), "größe😀"),
            ("latin1", b"gr\xF6\xDFe \x80", "größe €"),
            ("latin2", b"\xB3\xF3", "łó"),
            ("utf16", b"\0g\xD8\x3D\xDE\0", "g😀"),
            ("utf32", b"\0\x01\xF6\0", "😀"),
            ("gbk", b"\xC4\xE3", "你"),
            ("sjis", b"\x82\xA0", "あ"),
        ] {
            let charset = Charset::named(name).unwrap();
            assert_eq!(charset.decode(&Bytes::copy_from_slice(bytes)), expected, "{name}");
        }
        assert_eq!(Charset::named("dec8"), None);
    }

    #[test]
    fn all_names_are_known() {
        for (name, _) in NAMES {
            assert!(Charset::named(name).is_some(), "{name}");
        }
        assert!(Charset::named("big5").is_some() && Charset::named("gb18030").is_some());
    }
}
