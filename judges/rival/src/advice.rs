//! Finds the commands in what the product prints.

/// The commands that a text spells: after a colon, in backticks, or on a line of their own.
pub fn commands(text: &str) -> Vec<String> {
    let command = |(at, _)| {
        let (before, rest) = text.split_at(at);
        let end =
            ["`", "\n", ". ", ", ", "; "].iter().filter_map(|end| rest.find(end)).min().unwrap_or(rest.len());
        before
            .trim_end_matches(' ')
            .ends_with([':', '`', '\n'])
            .then(|| rest[..end].trim_end_matches('.').to_owned())
    };
    text.match_indices("ottla ").filter_map(command).collect()
}

/// Whether the reader has yet to fill in a word such as `TOPIC`.
pub fn has_placeholder(command: &str) -> bool {
    command
        .split([' ', '='])
        .any(|word| !word.is_empty() && word.chars().all(|letter| letter.is_ascii_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spelled_commands_are_found() {
        let found = commands(
            "ottla balance spreads them. Run `ottla disk`, then: ottla configs a.b=1,c=2. Or: ottla drain ID",
        );
        assert_eq!(found, ["ottla disk", "ottla configs a.b=1,c=2", "ottla drain ID"]);
        assert_eq!(
            found.iter().map(|command| has_placeholder(command)).collect::<Vec<_>>(),
            [false, false, true]
        );
    }
}
