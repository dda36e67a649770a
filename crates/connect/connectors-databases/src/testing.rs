//! Reads the recordings of Debezium's output.

/// The fields of a line, which tabs separate.
pub(crate) fn fields(line: &str) -> Vec<String> {
    let unescaped = |field: &str| {
        let mut chars = field.chars();
        let mut text = String::new();
        while let Some(c) = chars.next() {
            text.push(match c {
                '\\' => match chars.next() {
                    Some('t') => '\t',
                    Some('n') => '\n',
                    other => other.unwrap_or('\\'),
                },
                other => other,
            });
        }
        text
    };
    line.split('\t').map(unescaped).collect()
}
