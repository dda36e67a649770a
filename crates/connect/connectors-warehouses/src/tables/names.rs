//! Names of tables and columns.

use fancy_regex::Regex;

/// The name with `_` for all but ASCII letters and digits, and with one in front of a first digit.
pub(crate) fn plain(name: &str) -> String {
    let start = if name.starts_with(|first: char| first.is_ascii_digit()) { "_" } else { "" };
    start
        .chars()
        .chain(name.chars().map(|sign| if sign.is_ascii_alphanumeric() { sign } else { '_' }))
        .collect()
}

/// Text in SQL's single quotes, for systems in which a backslash escapes.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// The parts with commas between them.
pub(crate) fn listed(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().collect::<Vec<_>>().join(", ")
}

/// The name and the arguments of a type such as `Map(String, Decimal(9, 2))`.
pub(crate) fn split_type(spelling: &str) -> (&str, Vec<&str>) {
    let Some((name, rest)) = spelling.split_once('(') else { return (spelling.trim(), Vec::new()) };
    let (mut arguments, mut start, mut depth, mut quote, mut is_escaped) = (Vec::new(), 0, 0, None, false);
    for (place, sign) in rest.char_indices() {
        match (sign, quote) {
            _ if std::mem::take(&mut is_escaped) => {}
            ('\\', Some(_)) => is_escaped = true,
            (_, Some(open)) => quote = Some(open).filter(|open| *open != sign),
            ('\'' | '`' | '"', _) => quote = Some(sign),
            ('(', _) => depth += 1,
            (')', _) if depth > 0 => depth -= 1,
            (',' | ')', _) if depth == 0 => {
                arguments.extend(Some(rest[start..place].trim()).filter(|argument| !argument.is_empty()));
                start = place + 1;
                if sign == ')' {
                    break;
                }
            }
            _ => {}
        }
    }
    (name.trim(), arguments)
}

/// A setting that names the tables of topics.
#[derive(Debug, Clone, Default)]
pub(crate) struct TopicTables(Vec<(String, Option<Regex>, String)>);

impl TopicTables {
    /// Reads pairs such as `topic=table`, with commas between them. With `has_patterns` a topic may be a regular expression.
    pub(crate) fn read(text: &str, separator: char, has_patterns: bool) -> Result<Self, String> {
        let pair = |pair: &str| {
            let parts = pair.split_once(separator).map(|(topic, table)| (topic.trim(), table.trim()));
            let (topic, table) = parts
                .filter(|(topic, table)| !topic.is_empty() && !table.is_empty())
                .ok_or_else(|| format!("'{pair}' is not of the form TOPIC{separator}TABLE"))?;
            let topic = topic.trim_matches('"');
            let pattern = has_patterns.then(|| Regex::new(&format!("^(?:{topic})$"))).transpose();
            let pattern =
                pattern.map_err(|error| format!("'{topic}' is not a regular expression: {error}"))?;
            Ok((topic.to_owned(), pattern, table.to_owned()))
        };
        text.split(',')
            .filter(|pair| !pair.trim().is_empty())
            .map(pair)
            .collect::<Result<_, String>>()
            .map(Self)
    }

    /// Whether more than one topic can have a table for which `is_it` holds.
    pub(crate) fn is_shared(&self, is_it: impl Fn(&str) -> bool) -> bool {
        let topics = |(topic, pattern, _): &(String, Option<Regex>, _)| {
            if pattern.is_some() && topic.contains(['*', '+', '?', '|', '[', '{']) { 2 } else { 1 }
        };
        self.0.iter().filter(|(.., table)| is_it(table)).map(topics).sum::<usize>() > 1
    }

    /// The table that the setting names for a topic.
    pub(crate) fn table(&self, topic: &str) -> Option<&str> {
        let matches = |pattern: &Regex| pattern.is_match(topic).unwrap_or_default();
        let found = self.0.iter().find(|(name, ..)| name == topic);
        let found =
            found.or_else(|| self.0.iter().find(|(_, pattern, _)| pattern.as_ref().is_some_and(matches)));
        found.map(|(.., table)| &**table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_keep_their_brackets_and_quotes() {
        assert_eq!(
            split_type("Map(Enum8('a,\\')' = 1), Decimal(9, 2)) ORDER BY (a)"),
            ("Map", vec!["Enum8('a,\\')' = 1)", "Decimal(9, 2)"])
        );
        assert_eq!(split_type("Engine()"), ("Engine", vec![]));
    }

    #[test]
    fn name_comes_before_pattern() {
        let tables = TopicTables::read("a.*:all, a.b : one,", ':', true).unwrap();
        assert_eq!(["a.b", "ab", "ba"].map(|topic| tables.table(topic)), [Some("one"), Some("all"), None]);
        assert_eq!(TopicTables::read("a", '=', false).unwrap_err(), "'a' is not of the form TOPIC=TABLE");
        assert_eq!(["all", "one"].map(|name| tables.is_shared(|table| table == name)), [true, false]);
        assert_eq!(plain("1-ä.b"), "_1___b");
    }
}
