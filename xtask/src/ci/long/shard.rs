//! The table of the long run's shards, `judges/shards.tsv`. Its header describes the columns.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};

/// Further shards start while the sum of the loads is below this. A shard with this load runs alone.
pub(super) const CAPACITY: u32 = 4;

/// Stands for the seed in a command.
const SEED: &str = "{seed}";

/// Followed by a count, it makes one shard of each slice.
const ALL_SLICES: &str = "--slice=*/";

/// A part of the long run that takes at most ten minutes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Shard {
    pub(super) name: String,
    /// Whether it is too slow with the gate's unoptimised binary.
    pub(super) needs_release: bool,
    /// Its share of the machine, up to [`CAPACITY`].
    pub(super) load: u32,
    pub(super) variables: Vec<(String, String)>,
    pub(super) program: String,
    arguments: Vec<String>,
}

impl Shard {
    pub(super) fn is_quick(&self) -> bool {
        self.name.starts_with("quick/")
    }

    pub(super) fn has_seed(&self) -> bool {
        self.arguments.iter().any(|word| word.contains(SEED))
    }

    pub(super) fn arguments(&self, seed: Option<u64>) -> impl Iterator<Item = String> {
        let seed = seed.unwrap_or_default().to_string();
        self.arguments.iter().map(move |word| word.replace(SEED, &seed))
    }

    /// Whether its name has these parts in a row, such as `java` or `full/java` in `full/java/3of10`. `release` names the shards of that profile.
    pub(super) fn is_named(&self, parts: &str) -> bool {
        format!("/{}/", self.name).contains(&format!("/{parts}/")) || parts == "release" && self.needs_release
    }

    /// Whether both use the same work directory. Each scenario of `conformance` has its own.
    pub(super) fn excludes(&self, other: &Self) -> bool {
        self.program == other.program
            && (self.program != "conformance" || self.arguments.first() == other.arguments.first())
    }
}

pub(super) fn parse(table: &str) -> anyhow::Result<Vec<Shard>> {
    let mut shards = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        shards.extend(parse_line(line).and_then(slices).with_context(|| format!("in the line {line:?}"))?);
    }

    let mut names = BTreeSet::new();
    if let Some(repeated) = shards.iter().find(|shard| !names.insert(&shard.name)) {
        bail!("two shards have the name {}", repeated.name);
    }
    Ok(shards)
}

fn parse_line(line: &str) -> anyhow::Result<Shard> {
    let [name, profile, load, command] = line.split('\t').collect::<Vec<_>>()[..] else {
        bail!("expected a name, a profile, a load and a command, separated by tabs");
    };
    ensure!(["dev", "release"].contains(&profile), "the profile must be dev or release");
    let load = load.parse().ok().filter(|load| (1..=CAPACITY).contains(load));

    let words: Vec<&str> = command.split_whitespace().collect();
    let variables = words.iter().map_while(|word| word.split_once('='));
    let variables: Vec<_> = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let (program, arguments) =
        words[variables.len()..].split_first().context("the command has no program")?;

    Ok(Shard {
        name: name.to_owned(),
        needs_release: profile == "release",
        load: load.with_context(|| format!("the load must be between 1 and {CAPACITY}"))?,
        variables,
        program: (*program).to_owned(),
        arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
    })
}

fn slices(shard: Shard) -> anyhow::Result<Vec<Shard>> {
    let Some(place) = shard.arguments.iter().position(|word| word.starts_with(ALL_SLICES)) else {
        return Ok(vec![shard]);
    };
    let count: std::num::NonZeroU32 = shard.arguments[place][ALL_SLICES.len()..].parse()?;

    // With the count in the name, the results of another division do not apply.
    let slice = |number| {
        let mut slice = Shard { name: format!("{}/{number}of{count}", shard.name), ..shard.clone() };
        slice.arguments[place] = format!("--slice={number}/{count}");
        slice
    };
    Ok((1..=count.get()).map(slice).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_table_is_valid() -> anyhow::Result<()> {
        assert!(parse(include_str!("../../../../judges/shards.tsv"))?.iter().any(Shard::is_quick));
        Ok(())
    }

    #[test]
    fn line_has_variables_slices_and_a_seed() {
        let shards =
            parse("full/views\tdev\t2\tVIEWS=9 conformance views --slice=*/2 --seed={seed}").unwrap();
        let [first, second] = &shards[..] else { panic!("{shards:?}") };

        assert_eq!(second.name, "full/views/2of2");
        assert_eq!(second.variables, [("VIEWS".to_owned(), "9".to_owned())]);
        assert_eq!(Vec::from_iter(second.arguments(Some(7))), ["views", "--slice=2/2", "--seed=7"]);
        assert!(first.excludes(second) && first.is_named("views") && !first.is_named("view"));
    }

    #[test]
    fn invalid_lines_are_refused() {
        for table in [
            "a\tdev\t1",
            "a\tfast\t1\tsim",
            "a\tdev\t5\tsim",
            "a\tdev\t1\tA=1",
            "a\tdev\t1\tsim --slice=*/0",
            "a\tdev\t1\tsim\na\tdev\t1\tsim",
        ] {
            assert!(parse(table).is_err(), "{table:?}");
        }
    }
}
