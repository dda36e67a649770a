//! Splits a text into words, which `tokenizers` calls pre-tokenizing.

use std::ops::ControlFlow;

use serde_json::Value as Json;

use super::categories::is_punctuation;
use super::{damaged, steps};
use crate::LoadError;

/// Each takes a frame of the stack. Real models have up to three.
const SPLITTERS_MAX: usize = 16;

#[derive(Clone, Copy)]
pub(super) enum Splitter {
    /// Splits at white space, and drops it.
    Spaces,
    /// Makes each mark of punctuation a word.
    Punctuation,
    /// Puts a mark in the place of each space, and begins a word with each mark.
    Metaspace { mark: char, marks_start: bool },
}

impl Splitter {
    pub(super) fn read_all(json: &Json) -> Result<Vec<Self>, LoadError> {
        let mut all = Vec::new();
        for step in steps(json, "pretokenizers") {
            match step["type"].as_str() {
                Some("BertPreTokenizer") => all.extend([Self::Spaces, Self::Punctuation]),
                Some("WhitespaceSplit") => all.push(Self::Spaces),
                Some("Metaspace") if step["split"] == false || step["prepend_scheme"] == "first" => {
                    let what = "Metaspace without split, or with the prepend_scheme first,";
                    return Err(LoadError::Unsupported(what.to_owned()));
                }
                Some("Metaspace") => {
                    let mark = step["replacement"].as_str().and_then(|mark| mark.parse().ok());
                    let mark = mark.ok_or_else(|| damaged("its Metaspace has no replacement"))?;
                    let marks_start = step["prepend_scheme"] != "never" && step["add_prefix_space"] != false;
                    all.push(Self::Metaspace { mark, marks_start });
                }
                _ => return Err(LoadError::unsupported("pre-tokenizer", &step["type"])),
            }
        }
        if all.len() > SPLITTERS_MAX {
            return Err(LoadError::Unsupported(format!("a sequence of over {SPLITTERS_MAX} pre-tokenizers")));
        }
        Ok(all)
    }
}

/// Hands on the words of a text. None is empty.
pub(super) fn split(
    splitters: &[Splitter],
    text: &str,
    take: &mut dyn FnMut(&str) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if text.is_empty() {
        return ControlFlow::Continue(());
    }
    let Some((splitter, later)) = splitters.split_first() else { return take(text) };
    let mut next = |word: &str| split(later, word, take);
    match *splitter {
        Splitter::Spaces => text.split_whitespace().try_for_each(next),
        Splitter::Punctuation => text.split_inclusive(is_punctuation).try_for_each(|part| {
            let word = part.strip_suffix(is_punctuation).unwrap_or(part);
            next(word)?;
            next(&part[word.len()..])
        }),
        Splitter::Metaspace { mark, marks_start } => {
            let mut words = text.split([' ', mark]);
            match words.next().unwrap_or_default() {
                first if marks_start && !first.is_empty() => next(&format!("{mark}{first}"))?,
                first => next(first)?,
            }
            words.try_for_each(|word| next(&format!("{mark}{word}")))
        }
    }
}
