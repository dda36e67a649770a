//! The tests of a suite and their expected results.

use anyhow::{Context, bail, ensure};

/// All tests of a suite, sorted by name.
#[derive(Debug)]
pub(super) struct List<'a> {
    pub(super) tests: Vec<Test<'a>>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Test<'a> {
    pub(super) name: &'a str,
    pub(super) expected: Expected<'a>,
    /// Whether it gets as many nodes as it asks for, instead of one.
    pub(super) has_all_nodes: bool,
}

/// Marks a test that needs more than one node.
const ALL_NODES: &str = "all nodes";

/// The expected result of a test.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Expected<'a> {
    /// It passes on our node. If `quick`, `--quick` runs it, too.
    Holds { quick: bool },
    /// It passes on Apache Kafka but not on our node, which lacks this.
    Absent(&'a str),
    /// No pass on our node is on record.
    Untried,
    /// It does not count for this reason: it fails on Apache Kafka, or needs no node.
    Uncounted(&'a str),
}

impl<'a> List<'a> {
    /// Parses lines with a name, one of `quick`, `holds`, `untried`, `absent`, `uncounted`, and the reason for the last two,
    /// separated by tabs. `all nodes` may follow. `#` starts a comment.
    pub(super) fn parse(text: &'a str) -> anyhow::Result<Self> {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let tests = lines
            .map(|line| parse_line(line).with_context(|| format!("in the list's line {line:?}")))
            .collect::<anyhow::Result<Vec<_>>>()?;
        if let Some([a, b]) = tests.array_windows().find(|[a, b]| a.name >= b.name) {
            bail!("{} stands before {}: tests are sorted by name, each listed once", a.name, b.name);
        }
        Ok(Self { tests })
    }
}

fn parse_line(line: &str) -> anyhow::Result<Test<'_>> {
    let mut fields: Vec<&str> = line.split('\t').collect();
    let has_all_nodes = fields.pop_if(|last| *last == ALL_NODES).is_some();
    let (name, expected) = match fields[..] {
        [name, "quick"] => (name, Expected::Holds { quick: true }),
        [name, "holds"] => (name, Expected::Holds { quick: false }),
        [name, "untried"] => (name, Expected::Untried),
        [name, "absent", reason] => (name, Expected::Absent(reason)),
        [name, "uncounted", reason] => (name, Expected::Uncounted(reason)),
        _ => bail!(
            "expected a name and `quick`, `holds` or `untried`, or `absent` or `uncounted` and a reason"
        ),
    };
    if let Expected::Absent(reason) | Expected::Uncounted(reason) = expected {
        ensure!(!reason.trim().is_empty(), "there is no reason");
    }
    Ok(Test { name, expected, has_all_nodes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_lines() {
        let list = List::parse(
            "# of us\na\tholds\tall nodes\nb\tquick\nc\tabsent\tno such thing\nd\tuncounted\tneeds no node\n",
        )
        .unwrap();
        assert_eq!(
            list.tests.iter().map(|test| test.has_all_nodes).collect::<Vec<_>>(),
            [true, false, false, false]
        );
        let standings: Vec<_> = list.tests.into_iter().map(|test| test.expected).collect();
        assert_eq!(
            standings,
            [
                Expected::Holds { quick: false },
                Expected::Holds { quick: true },
                Expected::Absent("no such thing"),
                Expected::Uncounted("needs no node"),
            ]
        );
    }

    #[test]
    fn incomplete_lines_are_refused() {
        for line in ["a", "a\tabsent", "a\tabsent\t ", "a\tuncounted\t", "a\tholds\twell", "a\tpasses"] {
            assert!(List::parse(line).is_err(), "{line:?}");
        }
    }

    #[test]
    fn tests_are_unique_and_sorted() {
        for text in ["b\tholds\na\tholds\n", "a\tholds\na\tquick\n"] {
            assert!(List::parse(text).unwrap_err().to_string().contains("sorted"), "{text:?}");
        }
    }
}
