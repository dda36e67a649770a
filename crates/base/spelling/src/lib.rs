//! Suggestions for misspelt names.

/// The name closest to `given`, if one is close enough to be meant.
pub fn most_similar<'a>(given: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = given.to_lowercase();
    let measured =
        names.into_iter().filter_map(|name| Some((difference(&given, &name.to_lowercase())?, name)));
    measured.min().map(|(_, name)| name)
}

/// The setting that differs from `given` by a typing error. Settings share long prefixes, so this allows fewer edits than [`most_similar`].
pub fn nearest_setting<'a>(given: &str, settings: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let length = given.chars().count();
    let limit = (length / 6).clamp(1, 3);

    let candidates = settings.into_iter().filter(|name| name.chars().count().abs_diff(length) <= limit);
    let measured = candidates.map(|name| (edits(given, name), name));
    measured.filter(|(distance, _)| *distance <= limit).min().map(|(_, name)| name)
}

/// The distance between two names, or `None` if they are too different to be meant for each other. A name is never too
/// far from its own beginning.
fn difference(given: &str, name: &str) -> Option<usize> {
    const PREFIX_MIN: usize = 3;
    let (short, long) = if given.len() < name.len() { (given, name) } else { (name, given) };
    if short.len() >= PREFIX_MIN && long.starts_with(short) {
        return Some(long.len() - short.len());
    }
    let distance = edits(given, name);
    let longest = given.chars().count().max(name.chars().count());
    (distance <= longest.div_ceil(4) && distance < longest).then_some(distance)
}

/// The edit distance: insertions, deletions, replacements and swaps of neighbouring characters.
fn edits(left: &str, right: &str) -> usize {
    let (left, right): (Vec<char>, Vec<char>) = (left.chars().collect(), right.chars().collect());
    let mut rows = vec![(0..=right.len()).collect::<Vec<usize>>()];
    for (i, a) in left.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in right.iter().enumerate() {
            let replaced = rows[i][j] + usize::from(a != b);
            let mut least = replaced.min(rows[i][j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && *a == right[j - 1] && left[i - 1] == *b {
                least = least.min(rows[i - 1][j - 1] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[left.len()][right.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_settings() {
        let nearest =
            |name| nearest_setting(name, ["log.dirs", "log.dir", "log.retention.hours", "num.partitions"]);

        assert_eq!(nearest("log.drs"), Some("log.dirs"));
        assert_eq!(nearest("log.retention.huors"), Some("log.retention.hours"));
        assert_eq!(nearest("num.partition"), Some("num.partitions"));
        assert_eq!(nearest("zookeeper.connect"), None);
    }

    #[test]
    fn misspelt_names() {
        let names = ["topics", "consume", "console-consumer", "consumer-groups", "lag"];
        for (given, expected) in [
            ("topic", Some("topics")),
            ("tpoics", Some("topics")),
            ("Consme", Some("consume")),
            ("consumer", Some("consume")),
            ("consumer-group", Some("consumer-groups")),
            ("lga", Some("lag")),
            ("produce", None),
            ("x", None),
        ] {
            assert_eq!(most_similar(given, names), expected, "{given}");
        }
    }
}
