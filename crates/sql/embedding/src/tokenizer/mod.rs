//! Cuts a text into tokens as `tokenizer.json` says, with the same result as Hugging Face's `tokenizers`:
//!
//! 1. `added` finds tokens such as `[SEP]`.
//! 2. `normalizer` changes the text between them.
//! 3. `words` splits it.
//! 4. `pieces` looks up the parts of each word.

mod added;
mod categories;
mod normalizer;
mod pieces;
mod precompiled;
mod vocabulary;
mod words;

use std::ops::ControlFlow;
use std::path::Path;

use serde_json::Value as Json;

use self::added::{AddedTokens, Part};
use self::normalizer::Normalizer;
use self::pieces::Pieces;
use self::words::Splitter;
use crate::LoadError;
use crate::folder::{TOKENIZER, TOKENIZER_CONFIG, read_json, read_optional_json};
use crate::settings::Settings;

/// What a model reads of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tokens {
    /// Never empty.
    ids: Vec<u32>,
    is_cut: bool,
}

impl Tokens {
    /// The numbers of the tokens in the vocabulary, with those that mark start and end.
    pub fn ids(&self) -> &[u32] {
        &self.ids
    }

    /// Whether the text has more tokens than the model reads. The rest does not affect its vector.
    pub const fn is_cut(&self) -> bool {
        self.is_cut
    }
}

pub(crate) struct Tokenizer {
    /// Found before and after the normalizer.
    raw_tokens: AddedTokens,
    normalized_tokens: AddedTokens,
    normalizer: Normalizer,
    splitters: Vec<Splitter>,
    pieces: Pieces,
    /// The tokens before and after those of the text.
    frame: [Vec<u32>; 2],
}

fn damaged(why: impl Into<String>) -> LoadError {
    LoadError::damaged(TOKENIZER, why)
}

fn id_of(json: &Json) -> Result<u32, LoadError> {
    json.as_u64().and_then(|id| u32::try_from(id).ok()).ok_or_else(|| damaged("a token has no id"))
}

/// The steps of a `Sequence`, or the only step.
fn steps<'a>(json: &'a Json, key: &str) -> Vec<&'a Json> {
    match json[key].as_array() {
        Some(inner) if json["type"] == "Sequence" => inner.iter().flat_map(|step| steps(step, key)).collect(),
        _ if json.is_null() => Vec::new(),
        _ => vec![json],
    }
}

impl Tokenizer {
    pub(crate) fn read(folder: &Path, settings: &Settings) -> Result<Self, LoadError> {
        let json = read_json(folder, TOKENIZER)?;
        let config = read_optional_json(folder, TOKENIZER_CONFIG)?;
        if config["truncation_side"] == "left" {
            return Err(LoadError::Unsupported("truncation on the left".to_owned()));
        }
        let normalizer = Normalizer::read(&json["normalizer"], &config)?;
        let (raw_tokens, normalized_tokens) = AddedTokens::read(&json["added_tokens"], &normalizer)?;
        let tokenizer = Self {
            pieces: Pieces::read(&json["model"])?,
            splitters: Splitter::read_all(&json["pre_tokenizer"])?,
            frame: read_frame(&json["post_processor"])?,
            raw_tokens,
            normalized_tokens,
            normalizer,
        };
        let Self { raw_tokens, normalized_tokens, pieces, frame, .. } = &tokenizer;
        let ids = raw_tokens.ids().chain(normalized_tokens.ids()).chain(pieces.ids()).chain(frame.concat());
        if ids.max().is_some_and(|id| id as usize >= settings.shape.vocabulary) {
            return Err(damaged("it has more tokens than vocab_size in config.json allows"));
        }
        if !(1..settings.tokens_max).contains(&frame.concat().len()) {
            return Err(damaged(
                "it defines no special tokens around the text, or max_seq_length is too small",
            ));
        }
        Ok(tokenizer)
    }

    /// About how much memory it takes.
    pub(crate) fn bytes(&self) -> u64 {
        self.pieces.bytes() as u64
    }

    pub(crate) fn tokens(&self, text: &str, tokens_max: usize) -> Tokens {
        let [before, after] = &self.frame;
        let room = tokens_max - after.len();
        let mut ids = before.clone();
        let mut push = |id| {
            if ids.len() == room {
                return ControlFlow::Break(());
            }
            ids.push(id);
            ControlFlow::Continue(())
        };
        let is_cut = self.cut(text, &mut push).is_break();
        ids.extend(after);
        Tokens { ids, is_cut }
    }

    /// Hands on the tokens of a text until `push` takes no more.
    fn cut(&self, text: &str, push: &mut dyn FnMut(u32) -> ControlFlow<()>) -> ControlFlow<()> {
        self.raw_tokens.split(text, &mut |part| match part {
            Part::Token(id) => push(id),
            Part::Text(text) => {
                self.normalized_tokens.split(&self.normalizer.apply(text), &mut |part| match part {
                    Part::Token(id) => push(id),
                    Part::Text(text) => {
                        words::split(&self.splitters, text, &mut |word| self.pieces.cut(word, push))
                    }
                })
            }
        })
    }
}

fn read_frame(processor: &Json) -> Result<[Vec<u32>; 2], LoadError> {
    match processor["type"].as_str() {
        Some("BertProcessing" | "RobertaProcessing") => {
            Ok([vec![id_of(&processor["cls"][1])?], vec![id_of(&processor["sep"][1])?]])
        }
        Some("TemplateProcessing") => {
            let mut sides = vec![Vec::new()];
            for item in processor["single"].as_array().into_iter().flatten() {
                let (special, sequence) = (&item["SpecialToken"], &item["Sequence"]);
                if special["type_id"] != 0 && sequence["type_id"] != 0 {
                    return Err(LoadError::Unsupported("a template with token types".to_owned()));
                }
                let (Some(name), Some(side)) = (special["id"].as_str(), sides.last_mut()) else {
                    sides.push(Vec::new());
                    continue;
                };
                let ids = processor["special_tokens"][name]["ids"].as_array();
                for id in ids.ok_or_else(|| damaged("its template has an unknown token"))? {
                    side.push(id_of(id)?);
                }
            }
            sides.try_into().map_err(|_| damaged("its template does not contain the text exactly once"))
        }
        _ => Err(LoadError::unsupported("post-processor", &processor["type"])),
    }
}
