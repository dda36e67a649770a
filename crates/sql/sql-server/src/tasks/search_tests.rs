//! Searches and look-ups in the stores of a table, against plain Rust.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::parser::ast::Statement;
use ottla_sql::parser::{StatementError, parse};
use ottla_sql::plan::{Catalogue, Plan, Pull, plan_pull, plan_source_table};
use ottla_sql::state::Memory;
use ottla_sql::testing::catalogue;
use ottla_sql::types::Value;
use ottla_vectors::Metric;
use serde_json::json;

use super::task::{Partition, PlanOutput, QueuedRecord, Task};
use super::tests::Random;
use super::{Budget, Stores, Summary, pull};

const NOTES: &str = "CREATE SOURCE TABLE notes (id INT PRIMARY KEY, kind INT, v ARRAY<DOUBLE>) WITH (KAFKA_TOPIC='notes', FORMAT='JSON');";
const PARTITIONS: usize = 2;

struct Notes {
    catalogue: Catalogue,
    plan: Arc<Plan>,
    tasks: Vec<Task>,
    stores: Stores,
    budget: Arc<Budget>,
    rows: BTreeMap<usize, Vec<f64>>,
}

impl Notes {
    fn new(memory: u64) -> Self {
        let catalogue = catalogue(&[NOTES]);
        let (plan, stores) =
            (Arc::new(plan_source_table(&catalogue.sources["NOTES"]).plan), Stores::default());
        let task = |number: usize| {
            let partition = Partition { number: number as i32, count: PARTITIONS };
            let task = Task::new(
                Arc::clone(&plan),
                PlanOutput::Nothing,
                partition,
                Arc::new(Memory::new(usize::MAX)),
            );
            stores.insert(number as i32, 0, task.committed());
            task
        };
        let tasks = (0..PARTITIONS).map(task).collect();
        Self { catalogue, plan, tasks, stores, budget: Arc::new(Budget::new(memory)), rows: BTreeMap::new() }
    }

    /// Writes a row, or deletes it.
    fn write(&mut self, id: usize, vector: Option<Vec<f64>>) {
        let value = vector.as_ref().map(|vector| json!({ "kind": id % 500, "v": vector }).to_string().into());
        let task = &mut self.tasks[id % PARTITIONS];
        task.add(0, QueuedRecord { key: Some(id.to_string().into()), value, ..QueuedRecord::default() });
        while task.step(i64::MAX).unwrap().is_some() {}
        task.state.commit(0).unwrap();
        self.rows.remove(&id);
        self.rows.extend(vector.map(|vector| (id, vector)));
    }

    fn planned(&self, text: &str) -> Result<Pull, StatementError> {
        let Some(Statement::Query(query)) = parse(text)?.pop() else { panic!("{text}") };
        plan_pull(&self.catalogue, &query)
    }

    /// The first column of the result, and the warnings.
    fn ask(&self, text: &str) -> (Vec<usize>, Vec<String>) {
        let query = Arc::new(self.planned(text).unwrap());
        let mut summary = query.is_summary.then(|| Summary::new(Arc::clone(&query), &self.budget));
        let pulled = pull(&self.plan, &self.stores, &query, PARTITIONS, summary.as_mut()).unwrap();
        let rows =
            pulled.rows.into_iter().chain(summary.into_iter().flat_map(|summary| summary.finish().unwrap()));
        (rows.map(|row| row[0].as_whole().unwrap() as usize).collect(), pulled.warnings)
    }

    /// Compares a search among the rows whose kind is below a number with a sort of all of them. Returns the warnings.
    fn check(&self, vector: &[f64], metric: &str, kinds: usize, limit: usize) -> Vec<String> {
        let text = format!(
            "SELECT id FROM notes WHERE kind < {kinds} ORDER BY VECTOR_DISTANCE(v, ARRAY{vector:?}, '{metric}') LIMIT {limit};"
        );
        let distance =
            |(id, row): (&usize, &Vec<f64>)| Some((Metric::named(metric)?.distance(row, vector).ok()?, *id));
        let mut all: Vec<_> =
            self.rows.iter().filter(|(id, _)| *id % 500 < kinds).filter_map(distance).collect();
        all.sort_by(|one, other| one.partial_cmp(other).unwrap());
        let (found, warnings) = self.ask(&text);
        assert_eq!(found, all.iter().take(limit).map(|(_, id)| *id).collect::<Vec<_>>(), "{text}");
        warnings
    }
}

/// With few different numbers, so that many distances are equal.
fn vector(random: &mut Random) -> Vec<f64> {
    (0..4).map(|index| if index == 0 { 0.25 } else { random.below(9) as f64 / 4.0 - 1.0 }).collect()
}

#[test]
fn search_under_updates_and_deletions() {
    let (mut notes, random) = (Notes::new(1 << 30), &mut Random(1));
    for round in 0..24 {
        for _ in 0..300 {
            notes.write(random.below(4000), (random.below(5) > 0).then(|| vector(random)));
        }
        let (metric, kinds) = (["cosine", "l2", "dot"][round % 3], [500, 500, 50, 1][round % 4]);
        assert_eq!(notes.check(&vector(random), metric, kinds, [0, 1, 10, 40, 9000][round % 5]), [""; 0]);
    }
}

#[test]
fn search_beyond_its_memory() {
    let (mut notes, random) = (Notes::new(200_000), &mut Random(2));
    (0..1000).for_each(|id| notes.write(id, Some(vector(random))));
    assert_eq!(notes.check(&vector(random), "l2", 500, 5), [""; 0]);
    (1000..4000).for_each(|id| notes.write(id, Some(vector(random))));
    for _ in 0..2 {
        let warnings = notes.check(&vector(random), "l2", 500, 5);
        assert!(
            matches!(&warnings[..], [warning] if warning.contains("Raise ottla.sql.memory")),
            "{warnings:?}"
        );
    }
}

#[test]
fn rows_without_a_distance_are_left_out() {
    let mut notes = Notes::new(1 << 30);
    for (id, vector) in [vec![1.0, 2.0], vec![0.0, 0.0], vec![], vec![1.0, 2.0, 3.0], vec![f64::NAN, 1.0]]
        .into_iter()
        .enumerate()
    {
        notes.write(id, Some(vector));
    }
    let warnings = notes.check(&[1.0, 1.0], "cosine", 500, 10);
    assert!(
        matches!(&warnings[..], [warning] if warning.contains("2 numbers, and 1 of the rows")),
        "{warnings:?}"
    );
}

#[test]
fn wrong_searches_are_refused() {
    let notes = Notes::new(1 << 30);
    for (arguments, cause) in [
        ("v, ARRAY[0, 0]", "the cosine distance is undefined for a zero vector"),
        ("v, ARRAY[1, NULL]", "a vector contains a null"),
        ("v, ARRAY[1], 'near'", "use 'cosine', 'l2' or 'dot'"),
        ("kind, ARRAY[1]", "does not accept (INTEGER, ARRAY<DOUBLE>)"),
    ] {
        let text = format!("SELECT id FROM notes ORDER BY VECTOR_DISTANCE({arguments}) LIMIT 1;");
        let error = notes.planned(&text).unwrap_err().message;
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn look_ups_of_many_keys() {
    let mut notes = Notes::new(1 << 30);
    (0..20).for_each(|id| notes.write(id, Some(vec![1.0])));
    for (condition, keys, expected) in [
        ("id IN (3, 4, 3, 77, NULL)", Some(3), &[3, 4][..]),
        ("id = 5 OR 6 = id OR id IN ('7')", Some(3), &[5, 6, 7]),
        ("id IN (1, 2, 3) AND kind > 1 AND id IN (3, 4)", Some(2), &[3]),
        ("id IN (1.5, 2)", Some(2), &[2]),
        ("id = 1 OR kind = 2", None, &[1, 2]),
        ("id NOT IN (0, 2) AND id < 4", None, &[1, 3]),
        ("id IN (1, kind + 1)", None, &[1]),
    ] {
        let text = format!("SELECT id FROM notes WHERE {condition};");
        let listed: Option<Vec<Vec<Value>>> = notes.planned(&text).unwrap().keys;
        let mut found = notes.ask(&text).0;
        found.sort_unstable();
        assert_eq!((listed.map(|keys| keys.len()), &found[..]), (keys, expected), "{text}");
    }
}
