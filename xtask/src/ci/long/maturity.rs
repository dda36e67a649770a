//! The maturity of each feature, from `judges/features.tsv` and the results of its shards.

use anyhow::{Context, bail, ensure};

use super::shard::Shard;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Maturity {
    Experimental,
    Beta,
    Stable,
}

#[derive(Debug)]
pub(super) struct Feature<'a> {
    name: &'a str,
    counterpart: &'a str,
    highest: Maturity,
    shards: Vec<&'a Shard>,
}

pub(super) fn parse<'a>(table: &'a str, shards: &'a [Shard]) -> anyhow::Result<Vec<Feature<'a>>> {
    let lines = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| parse_line(line, shards).with_context(|| format!("in the line {line:?}"))).collect()
}

fn parse_line<'a>(line: &'a str, all: &'a [Shard]) -> anyhow::Result<Feature<'a>> {
    let [name, counterpart, highest, patterns] = line.split('\t').collect::<Vec<_>>()[..] else {
        bail!("expected a feature, a counterpart, a maturity and shards, separated by tabs");
    };
    let highest = match highest {
        "stable" => Maturity::Stable,
        "beta" => Maturity::Beta,
        "experimental" => Maturity::Experimental,
        _ => bail!("the maturity must be stable, beta or experimental"),
    };

    let mut shards = Vec::new();
    for pattern in patterns.split(' ') {
        let before = shards.len();
        shards.extend(all.iter().filter(|shard| shard.is_named(pattern)));
        ensure!(shards.len() > before, "no shard is called {pattern}");
    }
    Ok(Feature { name, counterpart, highest, shards })
}

/// The README's table.
pub(super) fn table(features: &[Feature<'_>], has_passed: &dyn Fn(&Shard) -> bool) -> String {
    let mut table = "| Feature | Maturity | Tested against |\n| --- | --- | --- |\n".to_owned();
    for Feature { name, counterpart, highest, shards } in features {
        let is_proven = shards.iter().all(|shard| has_passed(shard));
        let maturity = if is_proven { *highest } else { Maturity::Beta.min(*highest) };
        table.push_str(&format!("| {name} | {maturity:?} | {counterpart} |\n"));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::super::shard;
    use super::*;

    #[test]
    fn feature_is_stable_only_after_all_its_shards() {
        let shards = shard::parse("a\tdev\t1\tsim --slice=*/2\nb\tdev\t1\tsim").unwrap();
        let features = "A\tx\tstable\ta\nB\ty\tstable\tb\nC\tz\texperimental\ta\nD\tz\tbeta\tb";
        let table = table(&parse(features, &shards).unwrap(), &|shard| shard.name != "a/2of2");

        let rows: Vec<&str> = table.lines().skip(2).collect();
        assert_eq!(
            rows,
            ["| A | Beta | x |", "| B | Stable | y |", "| C | Experimental | z |", "| D | Beta | z |"]
        );
    }

    #[test]
    fn each_feature_names_existing_shards() {
        let shards = shard::parse(include_str!("../../../../judges/shards.tsv")).unwrap();
        parse(include_str!("../../../../judges/features.tsv"), &shards).unwrap();
        assert!(parse("A\tx\tstable\tmissing", &shards).is_err());
    }
}
