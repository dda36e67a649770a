//! Changes a text before it is split: case, accents, control characters.

use serde_json::Value as Json;
use unicode_normalization::UnicodeNormalization as _;

use super::categories::{is_accent, is_control, is_ideograph, is_later};
use super::precompiled::CharacterMap;
use super::steps;
use crate::LoadError;

pub(super) struct Normalizer(Vec<Step>);

enum Step {
    /// Removes control characters, and turns all white space into spaces.
    Clean,
    SpaceIdeographs,
    StripAccents,
    Lowercase,
    Map(CharacterMap),
    /// Turns several spaces into one.
    JoinSpaces,
}

impl Normalizer {
    /// `config` is `tokenizer_config.json`.
    pub(super) fn read(json: &Json, config: &Json) -> Result<Self, LoadError> {
        let mut all = Vec::new();
        for step in steps(json, "normalizers") {
            match step["type"].as_str() {
                Some("BertNormalizer") => all.extend(bert_steps(step, config)),
                Some("Lowercase") => all.push(Step::Lowercase),
                Some("Precompiled") => {
                    all.push(Step::Map(CharacterMap::read(&step["precompiled_charsmap"])?))
                }
                Some("Replace") if step["pattern"]["Regex"] == " {2,}" && step["content"] == " " => {
                    all.push(Step::JoinSpaces);
                }
                _ => return Err(LoadError::unsupported("normalizer", &step["type"])),
            }
        }
        Ok(Self(all))
    }

    pub(super) fn apply(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, step| step.apply(&text))
    }
}

/// Python's `BertTokenizer` overrides `tokenizer.json` with its own settings and their defaults.
fn bert_steps(json: &Json, config: &Json) -> impl Iterator<Item = Step> {
    let overrides = config["tokenizer_class"].as_str().is_none_or(|class| class.starts_with("BertTokenizer"));
    let flag = |own: &str, other: &str| if overrides { config[other].as_bool() } else { json[own].as_bool() };
    let lowers_case = flag("lowercase", "do_lower_case").unwrap_or(true);
    let steps = [
        (json["clean_text"] != false, Step::Clean),
        (flag("handle_chinese_chars", "tokenize_chinese_chars").unwrap_or(true), Step::SpaceIdeographs),
        (flag("strip_accents", "strip_accents").unwrap_or(lowers_case), Step::StripAccents),
        (lowers_case, Step::Lowercase),
    ];
    steps.into_iter().filter_map(|(is_on, step)| is_on.then_some(step))
}

impl Step {
    fn apply(&self, text: &str) -> String {
        let mut result = String::with_capacity(text.len());
        match self {
            Self::Clean => {
                let kept = text.chars().filter(|c| *c != char::REPLACEMENT_CHARACTER && !is_control(*c));
                result.extend(kept.map(|c| if c.is_whitespace() { ' ' } else { c }));
            }
            Self::SpaceIdeographs => {
                for c in text.chars() {
                    if is_ideograph(c) { result.extend([' ', c, ' ']) } else { result.push(c) }
                }
            }
            Self::StripAccents => {
                for part in text.split_inclusive(is_later) {
                    let known = part.strip_suffix(is_later).unwrap_or(part);
                    result.extend(known.nfd().filter(|c| !is_accent(*c)));
                    result.push_str(&part[known.len()..]);
                }
            }
            // Character by character: a sigma at the end of a word is like any other.
            Self::Lowercase => result.extend(text.chars().flat_map(char::to_lowercase)),
            Self::Map(map) => map.apply(text, &mut result),
            Self::JoinSpaces => {
                for c in text.chars() {
                    if c != ' ' || !result.ends_with(' ') {
                        result.push(c);
                    }
                }
            }
        }
        result
    }
}
