//! `embed FOLDER [--tokens]` reads texts, one JSON string a line, and writes the tokens and the vector of each. Judges compare them with
//! those of Python's `sentence-transformers`.

use std::error::Error;
use std::io::{BufWriter, Write as _, stdin, stdout};
use std::path::PathBuf;

use ottla_embedding::Outline;
use serde_json::json;

const TEXTS_AT_ONCE: usize = 16;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("usage: embed FOLDER [--tokens]")?);
    let has_vectors = arguments.next().is_none();
    let model = Outline::read(&folder)?.load(&folder)?;
    let mut texts = Vec::new();
    for line in stdin().lines() {
        texts.push(model.tokens(&serde_json::from_str::<String>(&line?)?));
    }
    let mut output = BufWriter::new(stdout().lock());
    for batch in texts.chunks(TEXTS_AT_ONCE) {
        let vectors = if has_vectors { model.embed(batch) } else { vec![None; batch.len()] };
        for (tokens, vector) in batch.iter().zip(vectors) {
            writeln!(
                output,
                "{}",
                json!({ "tokens": tokens.ids(), "cut": tokens.is_cut(), "vector": vector })
            )?;
        }
    }
    Ok(output.flush()?)
}
