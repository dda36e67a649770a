//! `TEXT_CHUNKS`, which splits a text into parts that an embedding model reads whole.
//!
//! The unit is an estimate of a model's tokens that needs no model: four letters of a Latin word, two digits, or any other visible
//! character. A Korean syllable counts as two, since BERT takes it apart.

use unicode_segmentation::UnicodeSegmentation as _;

/// How good a place is for the end of a chunk, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Break {
    InWord,
    /// In a script without spaces.
    Character,
    Word,
    Line,
    Sentence,
    Paragraph,
}

/// A place at which a chunk may begin. White space belongs to the chunk before it.
#[derive(Debug, Clone, Copy)]
struct Place {
    byte: usize,
    tokens_before: usize,
    kind: Break,
}

/// Whether a character is of a script that has no spaces between words: Thai, Lao, Burmese, Khmer, Chinese, Japanese.
pub(super) const fn has_no_spaces(c: char) -> bool {
    matches!(c as u32, 0xE00..=0xEFF | 0x1000..=0x109F | 0x1780..=0x17FF | 0x2E80..=0x9FFF | 0xF900..=0xFAFF | 0x20000..=0x3FFFF)
}

/// How many such characters make a token.
fn characters_per_token(c: char) -> usize {
    match c {
        '0'..='9' => 2,
        ..='\u{24F}' | '\u{1E00}'..='\u{1EFF}' if c.is_alphabetic() => 4,
        _ => 1,
    }
}

fn is_closing(c: char) -> bool {
    "\"')]»”’」』）".contains(c)
}

/// What stands between two visible characters.
#[derive(Default)]
struct Gap {
    has_space: bool,
    lines: usize,
    /// The character before it, but for closing quotes.
    after: char,
}

impl Gap {
    fn kind(&self, next: char) -> Break {
        match self.after {
            _ if self.lines > 1 => Break::Paragraph,
            '.' | '!' | '?' | '…' | '؟' | '।' | '。' | '！' | '？' if self.has_space => {
                Break::Sentence
            }
            _ if self.lines > 0 => Break::Line,
            _ if self.has_space => Break::Word,
            _ if !next.is_alphanumeric() && !"「『（“".contains(next) => Break::InWord,
            '。' | '！' | '？' => Break::Sentence,
            '，' | '、' | '；' | '：' => Break::Word,
            _ if has_no_spaces(next) => Break::Character,
            _ => Break::InWord,
        }
    }
}

/// The start of each token, and the end of the text. None is within a letter with its accents, or within an emoji.
fn places(text: &str) -> Vec<Place> {
    let (mut places, mut tokens, mut gap) = (Vec::new(), 0, Gap::default());
    // The kind of the last token's characters, and how many more it takes.
    let (mut last_per_token, mut room) = (1, 0);
    for (byte, grapheme) in text.grapheme_indices(true) {
        let first = grapheme.chars().next().unwrap_or_default();
        if first.is_whitespace() {
            gap.has_space = true;
            gap.lines += usize::from(matches!(first, '\n' | '\r')) + 2 * usize::from(first == '\u{2029}');
            continue;
        }
        let per_token = characters_per_token(first);
        if gap.has_space || per_token != last_per_token || room == 0 {
            let byte = if places.is_empty() { 0 } else { byte };
            places.push(Place { byte, tokens_before: tokens, kind: gap.kind(first) });
            tokens += match first {
                '가'..='힣' => 2,
                _ if per_token > 1 => 1,
                _ => grapheme.chars().count(),
            };
            (last_per_token, room) = (per_token, per_token);
        }
        room -= 1;
        gap = Gap { after: if is_closing(first) { gap.after } else { first }, ..Gap::default() };
    }
    if places.is_empty() && !text.is_empty() {
        places.push(Place { byte: 0, tokens_before: 0, kind: Break::Paragraph });
    }
    places.push(Place { byte: text.len(), tokens_before: tokens, kind: Break::Paragraph });
    places
}

/// With an overlap of at most half the size, each chunk moves on by an eighth of the size or more, so that time and output are linear.
fn chunks(text: &str, size: usize, overlap: usize) -> Vec<&str> {
    let places = places(text);
    let (mut chunks, mut start, mut end) = (Vec::new(), 0, 0);
    while end + 1 < places.len() {
        let limit = places[start].tokens_before + size;
        let farthest = places.partition_point(|place| place.tokens_before <= limit) - 1;
        if farthest <= end && start < end {
            // The next character does not fit after the overlap.
            start = end;
            continue;
        }
        let farthest = farthest.max(end + 1);
        // A better break is not worth a chunk that is nearly empty.
        let nearest = end + (farthest - end).div_ceil(4);
        end = (nearest..=farthest).max_by_key(|place| places[*place].kind).unwrap_or(farthest);
        chunks.push(&text[places[start].byte..places[end].byte]);
        let earliest =
            places.partition_point(|place| place.tokens_before + overlap < places[end].tokens_before);
        let first_with = |kind| (earliest.max(start + 1)..end).find(|place| places[*place].kind >= kind);
        start = first_with(Break::Word).or_else(|| first_with(Break::Character)).unwrap_or(end);
    }
    chunks
}

/// The text in parts of up to `size` tokens, each of which repeats up to `overlap` tokens of the one before.
///
/// # Errors
///
/// One of the numbers is out of range.
pub fn text_chunks(text: &str, size: i64, overlap: i64) -> Result<Vec<&str>, &'static str> {
    let size = usize::try_from(size).ok().filter(|size| *size > 0);
    let size = size.ok_or("the size of chunks must be at least 1; 200 fits most models")?;
    let overlap = usize::try_from(overlap).ok().filter(|overlap| *overlap <= size / 2);
    Ok(chunks(text, size, overlap.ok_or("the overlap of chunks must be from 0 to half their size")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens(text: &str) -> usize {
        places(text).last().unwrap().tokens_before
    }

    #[test]
    fn tokens_of_scripts() {
        let texts = ["a parcel, 2026", "Päckchen", "Pa\u{308}ckchen", "包裹来了", "да", "소포", " \n"];
        assert_eq!(texts.map(tokens), [6, 2, 2, 4, 2, 4, 0]);
    }

    #[test]
    fn better_breaks_win() {
        assert_eq!(chunks("a b c\r\n\r\nd. e f g h", 7, 0), ["a b c\r\n\r\n", "d. e f g h"]);
        assert_eq!(chunks("a \"b.\" c\nd e f g", 8, 0), ["a \"b.\" ", "c\nd e f g"]);
        assert_eq!(chunks("a b 3.14 c", 4, 0), ["a b ", "3.14 c"]);
        assert_eq!(chunks("abcdefghij", 2, 0), ["abcdefgh", "ij"]);
    }

    #[test]
    fn scripts_without_spaces() {
        assert_eq!(
            chunks("包裹来了。盒子湿了，我很难过。", 8, 0),
            ["包裹来了。", "盒子湿了，", "我很难过。"]
        );
        assert_eq!(chunks("一二三四五六", 4, 2), ["一二三四", "三四五六"]);
        assert_eq!(chunks("👩‍👩‍👧👍🏽", 1, 0), ["👩‍👩‍👧", "👍🏽"]);
    }

    #[test]
    fn no_text_is_lost_and_no_chunk_is_too_long() {
        let text = "  Dear Sir,\n\nthe parcel 4711 came late. 包裹来了。「好」소포 Посылка e\u{301}\u{301} x\r\nA_very_long_word_indeed \n";
        for size in 2..60 {
            assert_eq!(chunks(text, size, 0).concat(), text);
            for overlap in 0..=size / 2 {
                let mut covered = 0;
                for chunk in chunks(text, size, overlap) {
                    let start = chunk.as_ptr() as usize - text.as_ptr() as usize;
                    assert!(start <= covered && covered < start + chunk.len(), "{size} {overlap} {chunk}");
                    assert!(
                        tokens(chunk) <= size && tokens(&text[start..covered]) <= overlap,
                        "{size} {overlap} {chunk}"
                    );
                    covered = start + chunk.len();
                }
                assert_eq!(covered, text.len());
            }
        }
        assert_eq!((chunks("", 5, 0), chunks(" ", 5, 0)), (vec![], vec![" "]));
    }

    #[test]
    fn wrong_sizes_name_the_right_ones() {
        let error = |size, overlap| text_chunks("a", size, overlap).unwrap_err();
        assert!(error(0, 0).contains("at least 1"));
        assert!(error(10, 6).contains("half their size") && error(10, -1).contains("from 0"));
    }
}
