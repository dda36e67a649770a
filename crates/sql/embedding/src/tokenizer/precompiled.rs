//! SentencePiece's table of replacements, mostly NFKC.
//!
//! Layout: the bytes of the trie as a `u32`, the trie as a double array of `u32`, and the replacements, each with a zero after it.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value as Json;
use unicode_segmentation::UnicodeSegmentation as _;

use super::damaged;
use super::vocabulary::TOKEN_BYTES_MAX;
use crate::LoadError;

/// `tokenizers` looks up longer graphemes character by character.
const GRAPHEME_BYTES_MAX: usize = 5;

const IS_VALUE: u32 = 1 << 31;
const HAS_VALUE: u32 = 1 << 8;
const HAS_WIDE_OFFSET: u32 = 1 << 9;

pub(super) struct CharacterMap {
    units: Vec<u32>,
    replacements: String,
}

impl CharacterMap {
    pub(super) fn read(json: &Json) -> Result<Self, LoadError> {
        let read = || {
            let bytes = BASE64_STANDARD.decode(json.as_str()?).ok()?;
            let (length, rest) = bytes.split_first_chunk()?;
            let (trie, replacements) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            let units = trie.as_chunks().0.iter().map(|unit| u32::from_le_bytes(*unit)).collect();
            let replacements = String::from_utf8(replacements.to_vec()).ok()?;
            let are_short = replacements.split('\0').all(|replacement| replacement.len() <= TOKEN_BYTES_MAX);
            are_short.then_some(Self { units, replacements })
        };
        read().ok_or_else(|| damaged("its precompiled_charsmap cannot be read"))
    }

    pub(super) fn apply(&self, text: &str, result: &mut String) {
        for grapheme in text.graphemes(true) {
            if grapheme.len() <= GRAPHEME_BYTES_MAX
                && let Some(replacement) = self.find(grapheme)
            {
                result.push_str(replacement);
                continue;
            }
            for character in grapheme.split_inclusive(|_| true) {
                result.push_str(self.find(character).unwrap_or(character));
            }
        }
    }

    /// The replacement of the shortest key with which a text begins. `tokenizers` puts it in the place of the whole text.
    fn find(&self, text: &str) -> Option<&str> {
        let offset = |unit: u32| ((unit >> 10) << if unit & HAS_WIDE_OFFSET == 0 { 0 } else { 8 }) as usize;
        let mut node = offset(*self.units.first()?);
        for byte in text.bytes().take_while(|byte| *byte != 0) {
            node ^= usize::from(byte);
            let unit = *self.units.get(node).filter(|unit| *unit & (IS_VALUE | 0xff) == u32::from(byte))?;
            node ^= offset(unit);
            if unit & HAS_VALUE != 0 {
                let start = self.units.get(node)? & !IS_VALUE;
                return self.replacements.get(start as usize..)?.split('\0').next();
            }
        }
        None
    }
}
