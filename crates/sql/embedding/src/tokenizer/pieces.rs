//! Cuts a word into the pieces that a vocabulary has.

use std::ops::ControlFlow;

use serde_json::Value as Json;

use super::vocabulary::Vocabulary;
use super::{damaged, id_of};
use crate::LoadError;

/// How much less likely than the rarest piece an unknown character is, as a logarithm.
const UNKNOWN_PENALTY: f64 = 10.0;

type Push<'a> = &'a mut dyn FnMut(u32) -> ControlFlow<()>;

pub(super) enum Pieces {
    WordPiece(WordPiece),
    Unigram(Unigram),
}

/// Takes the longest piece, again and again. A word with an unknown part is unknown as a whole.
pub(super) struct WordPiece {
    first: Vocabulary<u32>,
    /// The pieces that go on with a word, without their `##`.
    following: Vocabulary<u32>,
    unknown: u32,
    characters_max: usize,
}

/// Takes the pieces with the best sum of scores.
pub(super) struct Unigram {
    pieces: Vocabulary<(u32, f64)>,
    unknown: (u32, f64),
}

/// The last piece of the best way to cut the start of a word.
#[derive(Clone, Copy)]
struct Best {
    score: f64,
    id: u32,
    /// In bytes; 0 while there is no way.
    length: u32,
}

impl Pieces {
    pub(super) fn read(json: &Json) -> Result<Self, LoadError> {
        // The oldest files do not name the type.
        match json["type"].as_str() {
            Some("WordPiece") => WordPiece::read(json).map(Self::WordPiece),
            None if json["max_input_chars_per_word"].is_u64() => WordPiece::read(json).map(Self::WordPiece),
            Some("Unigram") => Unigram::read(json).map(Self::Unigram),
            None if json["vocab"].is_array() => Unigram::read(json).map(Self::Unigram),
            None if json["merges"].is_array() => Err(LoadError::unsupported("tokenizer", &"BPE".into())),
            None => Err(damaged("it has no model")),
            Some(_) => Err(LoadError::unsupported("tokenizer", &json["type"])),
        }
    }

    pub(super) fn ids(&self) -> Vec<u32> {
        match self {
            Self::WordPiece(own) => own.first.values().chain([own.unknown]).collect(),
            Self::Unigram(own) => own.pieces.values().chain([own.unknown]).map(|(id, _)| id).collect(),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::WordPiece(own) => own.first.bytes() + own.following.bytes(),
            Self::Unigram(own) => own.pieces.bytes(),
        }
    }

    pub(super) fn cut(&self, word: &str, push: Push<'_>) -> ControlFlow<()> {
        match self {
            Self::WordPiece(own) => match own.pieces(word) {
                Some(pieces) => pieces.into_iter().try_for_each(push),
                None => push(own.unknown),
            },
            Self::Unigram(own) => own.cut(word, push),
        }
    }
}

impl WordPiece {
    fn read(json: &Json) -> Result<Self, LoadError> {
        let vocabulary = json["vocab"].as_object().ok_or_else(|| damaged("it has no vocabulary"))?;
        let all = vocabulary.iter().map(|(text, id)| Ok((text.as_str(), id_of(id)?)));
        let all = all.collect::<Result<Vec<_>, LoadError>>()?;
        let prefix = json["continuing_subword_prefix"].as_str().unwrap_or("##");
        let following = all.iter().filter_map(|(text, id)| Some((text.strip_prefix(prefix)?, *id))).collect();
        let unknown = json["unk_token"].as_str().and_then(|text| vocabulary.get(text));
        Ok(Self {
            following: Vocabulary::new(following)?,
            first: Vocabulary::new(all)?,
            unknown: id_of(unknown.ok_or_else(|| damaged("it has no token for unknown words"))?)?,
            characters_max: json["max_input_chars_per_word"].as_u64().unwrap_or(100) as usize,
        })
    }

    fn pieces(&self, word: &str) -> Option<Vec<u32>> {
        if word.chars().nth(self.characters_max).is_some() {
            return None;
        }
        let (mut rest, mut pieces) = (word.as_bytes(), Vec::new());
        while !rest.is_empty() {
            let vocabulary = if pieces.is_empty() { &self.first } else { &self.following };
            let (length, id) = vocabulary.prefixes(rest).last()?;
            pieces.push(id);
            rest = &rest[length..];
        }
        Some(pieces)
    }
}

impl Unigram {
    fn read(json: &Json) -> Result<Self, LoadError> {
        if json["byte_fallback"] == true {
            return Err(LoadError::Unsupported("Unigram with byte_fallback".to_owned()));
        }
        let vocabulary = json["vocab"].as_array().ok_or_else(|| damaged("it has no vocabulary"))?;
        let all = vocabulary
            .iter()
            .zip(0..)
            .map(|(piece, id)| Some((piece[0].as_str()?, (id, piece[1].as_f64()?))));
        let all = all.collect::<Option<Vec<_>>>().ok_or_else(|| damaged("a token has no score"))?;
        let lowest = all.iter().map(|(_, (_, score))| *score).fold(f64::INFINITY, f64::min);
        Ok(Self {
            unknown: (id_of(&json["unk_id"])?, lowest - UNKNOWN_PENALTY),
            pieces: Vocabulary::new(all)?,
        })
    }

    /// Viterbi's algorithm. Where no piece reaches across a place, all before it is decided and handed on, so that a long text without
    /// spaces is seldom searched to its end.
    fn cut(&self, word: &str, push: Push<'_>) -> ControlFlow<()> {
        const NO_WAY: Best = Best { score: 0.0, id: 0, length: 0 };
        // By the bytes after `decided`.
        let mut best = vec![NO_WAY];
        let mut decided = 0;
        let mut last = None;
        for (start, character) in word.char_indices() {
            let here = start - decided;
            let before = best[here].score;
            let mut offer = |length: usize, (id, score): (u32, f64)| {
                best.resize(best.len().max(here + length + 1), NO_WAY);
                let known = &mut best[here + length];
                if known.length == 0 || before + score > known.score {
                    *known = Best { score: before + score, id, length: length as u32 };
                }
            };
            let mut is_known = false;
            for (length, piece) in self.pieces.prefixes(&word.as_bytes()[start..]) {
                is_known |= length == character.len_utf8();
                offer(length, piece);
            }
            if !is_known {
                offer(character.len_utf8(), self.unknown);
            }
            let end = here + character.len_utf8();
            if end + 1 == best.len() {
                for id in way_to_end(&best).into_iter().rev() {
                    // Unknown characters in a row are one token.
                    if last.replace(id) != Some(id) || id != self.unknown.0 {
                        push(id)?;
                    }
                }
                best.drain(..end);
                decided += end;
            }
        }
        ControlFlow::Continue(())
    }
}

/// The pieces of the best way, the last one first.
fn way_to_end(best: &[Best]) -> Vec<u32> {
    let (mut end, mut pieces) = (best.len() - 1, Vec::new());
    while end > 0 {
        pieces.push(best[end].id);
        end -= best[end].length as usize;
    }
    pieces
}
