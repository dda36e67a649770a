//! The properties of statements, which `SET` changes.

use std::collections::BTreeMap;

/// With this property of a request, `/query-stream` also sends lines with `warnings` between rows. ksqlDB's clients would fail on them.
pub(crate) const INLINE_WARNINGS: &str = "ottla.inline.warnings";

/// With this property of a request, rows of `/query-stream` share chunks. Programs for ksqlDB may parse each chunk as one row.
pub(crate) const SHARED_CHUNKS: &str = "ottla.shared.chunks";

/// The node's key, as a property. With [`STREAM_TYPES`], new streams and tables get the columns that release 4a38489d gave them.
pub(crate) const LEGACY: &str = "ottla.legacy";
pub(crate) const STREAM_TYPES: &str = "stream-types";

/// The properties that affect statements, with their defaults. An empty one has no fixed value.
const PROPERTIES: [(&str, &str); 10] = [
    ("auto.offset.reset", "latest"),
    ("commit.interval.ms", ""),
    ("cache.max.bytes.buffering", "0"),
    ("ksql.persistence.default.format.key", "KAFKA"),
    ("ksql.persistence.default.format.value", ""),
    ("ksql.persistence.wrap.single.values", "true"),
    ("ksql.output.topic.name.prefix", ""),
    ("ksql.functions.collect_list.limit", "1000"),
    ("ksql.functions.collect_set.limit", "1000"),
    (LEGACY, ""),
];

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    PROPERTIES.into_iter().map(|(name, _)| name)
}

fn unprefixed(name: &str) -> &str {
    name.strip_prefix("ksql.streams.").unwrap_or(name)
}

/// Whether a property affects statements.
pub(crate) fn is_statement_property(name: &str) -> bool {
    names().any(|known| known == unprefixed(name))
}

pub(crate) fn has_legacy_types(properties: &BTreeMap<String, String>) -> bool {
    properties.get(LEGACY).is_some_and(|value| value == STREAM_TYPES)
}

/// All properties with their values. Later settings replace earlier ones.
pub(crate) fn effective<'a>(
    settings: impl Iterator<Item = (&'a String, &'a String)>,
) -> BTreeMap<String, String> {
    let set = settings
        .filter(|(name, _)| is_statement_property(name))
        .map(|(name, value)| (unprefixed(name), value.as_str()));
    let defaults: [(&str, &str); _] = PROPERTIES;
    defaults.into_iter().chain(set).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Refuses a `SET` with a typing error. Other names pass, since scripts for ksqlDB set many properties that are not needed here.
pub(crate) fn check(name: &str, value: &str) -> Result<(), String> {
    match unprefixed(name) {
        "auto.offset.reset" if !["earliest", "latest", "none"].contains(&&*value.to_ascii_lowercase()) => {
            Err(format!("{name} must be 'earliest' or 'latest', not '{value}'"))
        }
        "commit.interval.ms" if value.parse::<u64>().is_err() => {
            Err(format!("{name} must be a number of milliseconds, not '{value}'"))
        }
        LEGACY if !["", STREAM_TYPES].contains(&value) => {
            Err(format!("{name} must be '{STREAM_TYPES}' or '', not '{value}'"))
        }
        _ if is_statement_property(name) => Ok(()),
        given => names().find(|known| is_misspelt(given, known)).map_or(Ok(()), |known| {
            Err(format!(
                "the property '{name}' is unknown; did you mean '{known}'? SHOW PROPERTIES lists all"
            ))
        }),
    }
}

/// Whether the names differ only by case, separators, and two letters in one place. Real names are further apart, such as
/// `auto.commit.interval.ms` and `commit.interval.ms`.
fn is_misspelt(given: &str, known: &str) -> bool {
    let letters = |name: &str| {
        name.to_lowercase().chars().filter(|letter| letter.is_alphanumeric()).collect::<Vec<_>>()
    };
    let (given, known) = (letters(given), letters(known));
    let start = given.iter().zip(&known).take_while(|(one, other)| one == other).count();
    let end = given[start..]
        .iter()
        .rev()
        .zip(known[start..].iter().rev())
        .take_while(|(one, other)| one == other)
        .count();
    given.len().max(known.len()) - start - end <= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_errors_are_refused() {
        for name in
            ["auto.ofset.reset", "AUTO_OFFSET_RESET", "ksql.streams.auto.offset.rest", "atuo.offset.reset"]
        {
            assert!(
                check(name, "earliest").unwrap_err().contains("did you mean 'auto.offset.reset'"),
                "{name}"
            );
        }
        assert!(check("auto.offset.reset", "earlist").is_err() && check("commit.interval.ms", "1s").is_err());
    }

    #[test]
    fn real_properties_pass() {
        for name in [
            "auto.commit.interval.ms",
            "processing.guarantee",
            "ksql.query.pull.table.scan.enabled",
            "ksql.functions.collect_set.limit",
        ] {
            assert_eq!(check(name, "1"), Ok(()));
        }
    }

    #[test]
    fn list_has_defaults_and_settings_but_no_secrets() {
        let set = BTreeMap::from(
            ["ksql.streams.commit.interval.ms", "ssl.key.password"]
                .map(|name| (name.to_owned(), "5".to_owned())),
        );
        let all = effective(set.iter());
        assert_eq!(
            (&*all["commit.interval.ms"], &*all["auto.offset.reset"], all.len()),
            ("5", "latest", PROPERTIES.len())
        );
    }
}
