//! Text embeddings by models of the BERT family, computed in the process.
//!
//! [`Model`] reads a folder that Python's `sentence-transformers` has saved, and gives the same tokens and vectors. What it cannot
//! compute in the same way, it refuses by name. It never uses the network, and starts no threads.
//!
//! - `settings` reads the small JSON files, `tensors` the weights.
//! - `tokenizer` cuts a text into tokens, as Hugging Face's `tokenizers` does.
//! - `encoder` is the network, and `kernels` has its inner loops.

mod encoder;
mod error;
mod folder;
mod kernels;
mod settings;
mod tensors;
#[cfg(test)]
mod tests;
mod tokenizer;

use std::fmt;
use std::path::Path;

use self::encoder::Encoder;
pub use self::error::{LoadError, WORKING_MODELS};
pub use self::folder::{FILES, WEIGHTS};
use self::settings::{Pooling, Settings};
use self::tokenizer::Tokenizer;
pub use self::tokenizer::Tokens;

/// A model in memory. Several threads may use it at once.
pub struct Model {
    settings: Settings,
    tokenizer: Tokenizer,
    encoder: Encoder,
}

/// A model whose weights are not read yet. They may still be missing.
pub struct Outline {
    settings: Settings,
    tokenizer: Tokenizer,
}

impl Outline {
    /// Reads all [`FILES`] of a folder but the [`WEIGHTS`].
    ///
    /// # Errors
    ///
    /// A file is missing or damaged, or the model needs something that this crate does not have.
    pub fn read(folder: &Path) -> Result<Self, LoadError> {
        let settings = Settings::read(folder)?;
        let tokenizer = Tokenizer::read(folder, &settings)?;
        Ok(Self { settings, tokenizer })
    }

    /// The memory of the whole model, in bytes. Each weight takes four, whatever it takes in the file.
    pub fn bytes(&self) -> u64 {
        4 * self.settings.shape.weights() + self.tokenizer.bytes()
    }

    /// Reads the weights.
    ///
    /// # Errors
    ///
    /// Their file is missing or damaged, or does not fit the other files.
    pub fn load(self, folder: &Path) -> Result<Model, LoadError> {
        let Self { settings, tokenizer } = self;
        let encoder = Encoder::read(folder, settings.shape)?;
        Ok(Model { settings, tokenizer, encoder })
    }
}

impl Model {
    /// The number of numbers in a vector.
    pub const fn dimensions(&self) -> usize {
        self.settings.shape.hidden
    }

    /// The most tokens that the model reads of a text, with those that mark its start and end.
    pub const fn tokens_max(&self) -> usize {
        self.settings.tokens_max
    }

    /// The tokens that the model reads of a text. Time and memory are linear in the text.
    pub fn tokens(&self, text: &str) -> Tokens {
        let Settings { prompt, lowers_case, tokens_max, .. } = &self.settings;
        let text = format!("{prompt}{text}");
        // Python's `strip` also takes the four separators of ASCII.
        let text = text.trim_matches(|c: char| c.is_whitespace() || ('\x1c'..='\x1f').contains(&c));
        match lowers_case {
            true => self.tokenizer.tokens(&text.to_lowercase(), *tokens_max),
            false => self.tokenizer.tokens(text, *tokens_max),
        }
    }

    /// The vectors for [tokens](Self::tokens) of this model. A vector does not depend on the other texts, but some hundred tokens at once
    /// take less time than one text after the other. A vector is `None` if the weights make its numbers overflow.
    pub fn embed(&self, texts: &[Tokens]) -> Vec<Option<Vec<f32>>> {
        let width = self.dimensions();
        let states = self.encoder.encode(texts);
        let mut rest = &states[..];
        let mut vectors = Vec::new();
        for text in texts {
            let (own, others) = rest.split_at(text.ids().len() * width);
            rest = others;
            let mut vector = match self.settings.pooling {
                Pooling::First => own[..width].to_vec(),
                Pooling::Mean => kernels::mean_of_rows(own, width),
            };
            if self.settings.normalizes {
                kernels::to_unit_length(&mut vector);
            }
            vectors.push(vector.iter().all(|number| number.is_finite()).then_some(vector));
        }
        vectors
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl fmt::Debug for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}
