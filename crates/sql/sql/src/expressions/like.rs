//! `LIKE`: `%` is any text, `_` any character.

/// Whether a text matches. The character behind `escape` is matched literally.
pub(super) fn matches(text: &str, pattern: &str, escape: Option<char>) -> bool {
    let mut pieces = Vec::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        pieces.push(match character {
            _ if Some(character) == escape => characters.next().map_or(Piece::One(character), Piece::One),
            '%' => Piece::Any,
            '_' => Piece::AnyOne,
            _ => Piece::One(character),
        });
    }
    let text: Vec<char> = text.chars().collect();
    // Where to go on after a mismatch: behind the last `%`, one character later than before.
    let (mut at, mut piece, mut retry) = (0, 0, None);
    while at < text.len() {
        match pieces.get(piece) {
            Some(Piece::Any) => {
                retry = Some((at, piece));
                piece += 1;
            }
            Some(Piece::AnyOne) => (at, piece) = (at + 1, piece + 1),
            Some(Piece::One(character)) if *character == text[at] => (at, piece) = (at + 1, piece + 1),
            _ => {
                let Some((start, any)) = retry else { return false };
                retry = Some((start + 1, any));
                (at, piece) = (start + 1, any + 1);
            }
        }
    }
    pieces[piece..].iter().all(|piece| *piece == Piece::Any)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Piece {
    Any,
    AnyOne,
    One(char),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_text() {
        for (text, pattern, expected) in [
            ("page", "p%e", true),
            ("page", "%a%", true),
            ("page", "p_ge", true),
            ("page", "age", false),
            ("page", "%", true),
            ("", "_", false),
            ("aab", "%ab", true),
        ] {
            assert_eq!(matches(text, pattern, None), expected, "{text} {pattern}");
        }
        assert!(matches("10%", "10!%", Some('!')));
        assert!(!matches("100", "10!%", Some('!')));
    }
}
