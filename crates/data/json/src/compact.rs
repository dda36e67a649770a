//! JSON without white space.

/// Removes the white space between the tokens of a JSON text, without changing the tokens.
pub fn compact(json: &str) -> String {
    let (mut is_text, mut is_escaped) = (false, false);
    let keep = |character: &char| {
        let stays = is_text || !character.is_ascii_whitespace();
        is_text ^= *character == '"' && !is_escaped;
        is_escaped = is_text && *character == '\\' && !is_escaped;
        stays
    };
    json.chars().filter(keep).collect()
}
