//! Text files, read in one piece and as a stream.

use ottla_java::text::{StreamDecoder, decode, lines};

use super::config;
use crate::Target;

pub(super) const TARGET: Target = Target::new("text", run, seeds);

/// Both ways of reading must give the same text.
fn run(input: &[u8]) {
    let Ok(text) = decode(input) else { return };
    let mut decoder = StreamDecoder::default();
    let mut streamed = decoder.decode(input).into_owned();
    streamed.extend(decoder.finish());
    assert_eq!(streamed, text.as_bytes());
    let characters: usize = lines(&text).map(|(_, line)| line.chars().count()).sum();
    assert_eq!(characters, text.chars().filter(|letter| !matches!(letter, '\n' | '\r')).count());
}

fn seeds() -> Vec<Vec<u8>> {
    let utf16 = |text: &str| {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect()
    };
    let mut seeds = config::seeds();
    seeds.extend([utf16("topic,0,5\r\n\u{1f600}"), "\u{feff}a\rb".as_bytes().to_vec()]);
    seeds
}
