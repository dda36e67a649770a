//! Lays out the JSON of a schema for people.

/// Changes only the white space between the tokens of valid JSON. A parser would also change how numbers are written, and the
/// registry would then see another schema.
pub fn indented(json: &str) -> String {
    let mut text = String::with_capacity(2 * json.len());
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let new_line = |text: &mut String, depth: usize| text.extend(["\n", &"  ".repeat(depth)]);

    let mut characters = json.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '\\' if is_in_string => text.extend([character].into_iter().chain(characters.next())),
            '"' => {
                is_in_string = !is_in_string;
                text.push(character);
            }
            _ if is_in_string => text.push(character),
            '{' | '[' if let Some(end) = characters.next_if(|next| "}]".contains(*next)) => {
                text.extend([character, end])
            }
            '{' | '[' | ',' => {
                depth += usize::from(character != ',');
                text.push(character);
                new_line(&mut text, depth);
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                new_line(&mut text, depth);
                text.push(character);
            }
            ':' => text.push_str(": "),
            _ if character.is_whitespace() => {}
            _ => text.push(character),
        }
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_keep_their_spelling() {
        assert_eq!(
            indented(r#"{"a":[1.10,1e400],"b":{},"c":"{\", :"}"#),
            "{\n  \"a\": [\n    1.10,\n    1e400\n  ],\n  \"b\": {},\n  \"c\": \"{\\\", :\"\n}\n"
        );
    }
}
