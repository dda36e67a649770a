//! When a scenario runs, and what it needs.

use clap::ValueEnum;

use crate::scenarios::{SCENARIOS, Scenario};

/// A row of [`SCENARIOS`].
pub(crate) struct Entry {
    pub(crate) scenario: Scenario,
    pub(crate) when: When,
    pub(crate) needs: &'static [Need],
    /// A rough duration of its shortest form. It only decides which scenarios start first.
    pub(crate) seconds: u32,
}

/// The first kind of run that has a scenario. A run without `--gate` and `--wings` has all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum When {
    /// For each change.
    Gate,
    /// For a change in one of these wings.
    Changed(&'static [Wing]),
    /// Only in a run of all scenarios.
    Long,
    /// The same, and it has no quick form.
    Full,
}

/// A group of crates, or the packaging.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Wing {
    Base,
    Protocol,
    Storage,
    Kafka,
    Operations,
    Data,
    Connect,
    Sql,
    Services,
    Node,
    Cli,
    Packaging,
}

/// What is provided before a scenario starts. It installs all else by itself, in its own directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need {
    /// Apache Kafka's jars, and our classes.
    Java,
    /// The packages of `python/requirements.txt`.
    Python,
    Kcat,
    KafkaJs,
    /// The compiled libraries of the programs in `docs/start`.
    FirstApplications,
    /// The machine's network instead of one of its own, since a tested server downloads.
    Network,
}

/// The scenarios of a run: all that one of these options selects.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Selection {
    /// The scenarios to run; all by default
    scenarios: Vec<String>,
    /// Run the scenarios that each change must pass
    #[arg(long)]
    gate: bool,
    /// Run the scenarios outside the gate that test these wings
    #[arg(long, value_name = "WING", value_delimiter = ',')]
    wings: Vec<Wing>,
}

impl Selection {
    /// The selected scenarios, the longest first.
    pub(crate) fn entries(&self) -> anyhow::Result<Vec<&'static Entry>> {
        self.scenarios.iter().try_for_each(|name| find(name).map(drop))?;
        let mut entries: Vec<_> = SCENARIOS.iter().filter(|entry| self.has(entry)).collect();
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.seconds));
        Ok(entries)
    }

    /// Whether no option narrows the run.
    pub(crate) fn is_all(&self) -> bool {
        self.scenarios.is_empty() && !self.gate && self.wings.is_empty()
    }

    fn has(&self, entry: &Entry) -> bool {
        let is_due = match entry.when {
            When::Gate => self.gate,
            When::Changed(wings) => wings.iter().any(|wing| self.wings.contains(wing)),
            When::Long | When::Full => false,
        };
        is_due || self.is_all() || self.scenarios.iter().any(|name| name == entry.scenario.name)
    }
}

pub(crate) fn find(name: &str) -> anyhow::Result<&'static Entry> {
    let entry = SCENARIOS.iter().find(|entry| entry.scenario.name == name);
    entry.ok_or_else(|| anyhow::anyhow!("no scenario is called {name}; see --list"))
}

impl When {
    /// The word for `--list`.
    pub(crate) fn label(self) -> String {
        let label = match self {
            Self::Changed(wings) => {
                wings.iter().map(|wing| format!("{wing:?}")).collect::<Vec<_>>().join(",")
            }
            other => format!("{other:?}"),
        };
        label.to_lowercase()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn names(selection: &Selection) -> BTreeSet<&'static str> {
        selection.entries().unwrap().iter().map(|entry| entry.scenario.name).collect()
    }

    #[test]
    fn default_has_each_scenario_once() {
        assert_eq!(names(&Selection::default()).len(), SCENARIOS.len());
    }

    #[test]
    fn each_wing_adds_scenarios_to_the_gate() {
        let gate = names(&Selection { gate: true, ..Selection::default() });
        for wing in Wing::value_variants() {
            let selection = Selection { wings: vec![*wing], ..Selection::default() };
            let own = names(&selection);
            assert!(!own.is_empty() && own.is_disjoint(&gate), "{wing:?}");
            assert_eq!(names(&Selection { gate: true, ..selection }), &gate | &own);
        }
    }

    #[test]
    fn each_form_of_each_scenario_is_in_the_gate_or_has_a_shard() {
        let shards = include_str!("../../../judges/shards.tsv");
        let has_shard = |name: &str, is_quick: bool| {
            shards.lines().any(|line| {
                format!("{line} ").contains(&format!("conformance {name} "))
                    && line.contains("--quick") == is_quick
            })
        };

        for Entry { scenario: Scenario { name, .. }, when, .. } in SCENARIOS {
            assert!(has_shard(name, false), "judges/shards.tsv lacks the full form of {name}");
            assert!(
                has_shard(name, true) || matches!(when, When::Gate | When::Full),
                "judges/shards.tsv lacks the quick form of {name}"
            );
        }
    }

    #[test]
    fn no_two_scenarios_share_the_ports_of_the_machine() {
        assert!(SCENARIOS.iter().filter(|entry| entry.needs.contains(&Need::Network)).count() <= 1);
    }
}
