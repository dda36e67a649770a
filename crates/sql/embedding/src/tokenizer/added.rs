//! Added tokens, such as `[SEP]`: they are found in a text before it is split into words.

use std::ops::ControlFlow;

use serde_json::Value as Json;

use super::normalizer::Normalizer;
use super::vocabulary::Vocabulary;
use super::{damaged, id_of};
use crate::LoadError;

pub(super) struct AddedTokens {
    tokens: Vocabulary<Added>,
    /// Whether a token begins with a byte. It spares most searches.
    is_first_byte: [bool; 256],
}

#[derive(Clone, Copy)]
struct Added {
    id: u32,
    /// Whether it takes the white space before it, and that after it.
    strips_left: bool,
    strips_right: bool,
}

pub(super) enum Part<'a> {
    Token(u32),
    /// Never empty.
    Text(&'a str),
}

impl AddedTokens {
    /// The tokens that are found in the raw text, and those that are found in the normalized one.
    pub(super) fn read(json: &Json, normalizer: &Normalizer) -> Result<(Self, Self), LoadError> {
        let (mut raw, mut normalized) = (Vec::new(), Vec::new());
        for token in json.as_array().into_iter().flatten() {
            let content =
                token["content"].as_str().ok_or_else(|| damaged("an added token has no content"))?;
            if token["single_word"] == true {
                return Err(LoadError::Unsupported("an added token with single_word".to_owned()));
            }
            let (strips_left, strips_right) = (token["lstrip"] == true, token["rstrip"] == true);
            let added = Added { id: id_of(&token["id"])?, strips_left, strips_right };
            match token["normalized"] == true {
                true => normalized.push((normalizer.apply(content), added)),
                false => raw.push((content.to_owned(), added)),
            }
        }
        Ok((Self::new(&raw)?, Self::new(&normalized)?))
    }

    fn new(tokens: &[(String, Added)]) -> Result<Self, LoadError> {
        let mut is_first_byte = [false; 256];
        for byte in tokens.iter().filter_map(|(text, _)| text.bytes().next()) {
            is_first_byte[usize::from(byte)] = true;
        }
        let tokens = Vocabulary::new(tokens.iter().map(|(text, added)| (text.as_str(), *added)).collect())?;
        Ok(Self { tokens, is_first_byte })
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u32> {
        self.tokens.values().map(|added| added.id)
    }

    /// Hands on the tokens of a text and the parts between them. Of tokens that overlap, the first counts, and then the longest.
    pub(super) fn split(
        &self,
        mut text: &str,
        take: &mut dyn FnMut(Part<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        while let Some((start, length, added)) = self.find(text.as_bytes()) {
            let (before, after) = (&text[..start], &text[start + length..]);
            let before = if added.strips_left { before.trim_end() } else { before };
            if !before.is_empty() {
                take(Part::Text(before))?;
            }
            take(Part::Token(added.id))?;
            text = if added.strips_right { after.trim_start() } else { after };
        }
        if text.is_empty() { ControlFlow::Continue(()) } else { take(Part::Text(text)) }
    }

    fn find(&self, text: &[u8]) -> Option<(usize, usize, Added)> {
        let mut starts = (0..text.len()).filter(|start| self.is_first_byte[usize::from(text[*start])]);
        starts.find_map(|start| {
            let (length, added) = self.tokens.prefixes(&text[start..]).last()?;
            Some((start, length, added))
        })
    }
}
