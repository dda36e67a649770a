//! Replays PostgreSQL's recorded answers through the operators, with one to four tasks and their changes in any order.
//!
//! The scripts have the tables `a` and `b`, each with the columns `id`, `k` and `v`. The scenario `views` checks them against PostgreSQL,
//! and records them again if `RECORD_ANSWERS` is set.

use std::collections::BTreeMap;
use std::io;

use futures_util::FutureExt;
use ottla_client::TopicPartition;
use ottla_client::consumer::PartitionRecords;
use ottla_record::{Offset, Timestamp};
use ottla_sql_state::views::{BuildRules, Definition, Identifier, Person, ViewSource};
use serde_json::{Value, json};
use sqllogictest::{DB, DBOutput, DefaultColumnType, Runner};

use super::simulation::SimulatedView;
use crate::times::Zone;

const PARTITIONS: i32 = 3;

#[derive(Default)]
struct Database {
    seed: u64,
    views: BTreeMap<String, SimulatedView>,
    next_offset: i64,
}

fn source(table: &str) -> ViewSource {
    let columns = json!([
        ["id", "long", ["field", "id"], "guessed"],
        ["k", "text", ["field", "k"], "guessed"],
        ["v", "long", ["field", "v"], "guessed"],
        ["_key", "text", "key", "fixed"],
        ["_time", ["instant", 1000], "time", "fixed"]
    ]);
    let layout = json!({ "columns": columns, "keyFormat": "plain", "valueSchemas": false, "enveloped": false, "typeHeaders": false, "changes": false, "ignoresCase": false });
    ViewSource {
        written: json!(["name", table]),
        topic: table.to_owned(),
        is_latest: true,
        layout,
        ..ViewSource::default()
    }
}

/// Reads lists of simple constants in parentheses.
fn tuples(text: &str) -> Vec<Vec<Value>> {
    serde_json::from_str(&format!("[{}]", text.replace('(', "[").replace(')', "]").replace('\'', "\"")))
        .unwrap()
}

impl Database {
    fn execute(&mut self, statement: &str) -> Result<(), String> {
        let statement = statement.split("\non conflict").next().unwrap();
        match statement.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["create", "view", name, "as", query] => {
                let sources = ["a", "b"].map(source).into();
                let definition = Definition {
                    query: query.to_owned(),
                    sources,
                    session: json!({ "zone": "UTC" }),
                    ..Definition::default()
                };
                let view =
                    SimulatedView::new(&definition, (self.seed % 4) as i32 + 1, PARTITIONS, self.seed)?;
                self.views.insert(name.to_owned(), view);
                Ok(())
            }
            ["insert", "into", table, "values", rows] => tuples(rows).iter().try_for_each(|row| {
                self.produce(
                    table,
                    &row[0],
                    Some(json!({ "id": row[0], "k": row[1], "v": row[2] }).to_string().as_bytes()),
                )
            }),
            ["delete", "from", table, "where", condition]
                if let Some(ids) = condition.strip_prefix("id in ") =>
            {
                tuples(ids)[0].iter().try_for_each(|id| self.produce(table, id, None))
            }
            _ => Err("the simulation lacks this statement".to_owned()),
        }
    }

    fn produce(&mut self, table: &str, id: &Value, value: Option<&[u8]>) -> Result<(), String> {
        self.next_offset += 1;
        let partition = TopicPartition::new(table, id.as_i64().unwrap() as i32 % PARTITIONS);
        let record = PartitionRecords::single(
            partition,
            Offset(self.next_offset),
            Timestamp(self.next_offset),
            id.to_string().as_bytes(),
            value,
        );

        let records: Vec<_> = record.iter().collect();
        self.views
            .values_mut()
            .try_for_each(|view| view.read(&records).now_or_never().expect("no registry is asked"))
    }
}

impl DB for Database {
    type Error = io::Error;
    type ColumnType = DefaultColumnType;

    fn run(&mut self, statement: &str) -> io::Result<DBOutput<DefaultColumnType>> {
        let Some(view) = statement.strip_prefix("table ").and_then(|name| self.views.get_mut(name)) else {
            return self
                .execute(statement)
                .map(|()| DBOutput::StatementComplete(0))
                .map_err(io::Error::other);
        };

        let (types, rows) = view.table().map_err(io::Error::other)?;
        let texts = |index| {
            rows.row(index)
                .map(|cell| cell.text(&Zone::default()).unwrap_or_else(|| "NULL".to_owned()))
                .collect()
        };
        Ok(DBOutput::Rows {
            types: vec![DefaultColumnType::Text; types.len()],
            rows: (0..rows.count()).map(texts).collect(),
        })
    }
}

fn replay(script: &str) {
    for seed in 0..4 {
        let mut runner = Runner::new(|| async move { Ok(Database { seed, ..Database::default() }) });
        runner.run_script(script).unwrap_or_else(|error| panic!("with seed {seed}: {error}"));
    }
}

#[test]
fn joins_equal_postgresql() {
    replay(include_str!("answers/joins.slt"));
}

#[test]
fn aggregates_equal_postgresql() {
    replay(include_str!("answers/aggregates.slt"));
}

#[test]
fn windows_equal_postgresql() {
    replay(include_str!("answers/windows.slt"));
}

#[test]
fn subqueries_equal_postgresql() {
    replay(include_str!("answers/subqueries.slt"));
}

/// The column `v` of the topic `a` has this kind; `b` has only its latest rows.
fn widening_view(query: &str, kind: &Value, seed: u64) -> SimulatedView {
    let mut sources =
        ["a", "b"].map(|name| ViewSource { is_latest: name == "b", is_inherited: true, ..source(name) });
    sources.iter_mut().for_each(|source| source.layout["columns"][2][1] = kind.clone());
    let rules = BuildRules { keeps_null_keys: true, ..BuildRules::default() };
    let definition = Definition {
        query: query.to_owned(),
        sources: sources.into(),
        session: json!({ "zone": "UTC" }),
        rules,
        ..Definition::default()
    };
    SimulatedView::new(&definition, seed as i32 + 1, PARTITIONS, seed).unwrap()
}

#[test]
fn inherited_state_equals_a_build_from_all_records() {
    let queries = [
        "select count(*), sum(v), avg(v), min(v), max(k), sum(v) / 4 as quarter from a",
        "select k, count(distinct v), sum(distinct v), array_agg(v order by id desc), max(v) filter (where id > 1) from a group by k",
        "select v, count(*) from a group by rollup (v)",
        "select a.id, a.v, b.v as other from a left join b on a.k = b.k",
        "select count(*) from a join b on a.v = b.v",
        "select distinct on (id % 2) id, v from a order by id % 2, v desc, id",
        "select id from a order by v * 2, id limit 3",
        "select distinct on (k) k, id, _key from a order by k, v desc, id",
        "select id, v from a order by v desc, id limit 3",
        "select id, sum(v) over (partition by k order by id) from a",
        "select sum(v) from a where _time > now() - interval '1 hour'",
    ];
    for (query, (seed, kind)) in queries
        .iter()
        .flat_map(|query| [(query, (0, json!("double"))), (query, (2, json!(["decimal", 20, 2, false])))])
    {
        let mut database = Database::default();
        database.views.insert("whole".to_owned(), widening_view(query, &kind, seed));
        database.views.insert("heir".to_owned(), widening_view(query, &json!("long"), seed));
        database
            .execute(
                "insert into a values (1, 'x', 3), (2, 'x', 3), (3, 'y', -7), (4, null, 10), (5, 'y', null)",
            )
            .unwrap();
        database.execute("insert into b values (1, 'x', 3), (2, 'z', 10)").unwrap();

        let mut old = database.views.insert("heir".to_owned(), widening_view(query, &kind, seed)).unwrap();
        old.rows().unwrap();
        database.views.get_mut("heir").unwrap().inherit(&old, None).expect(query);
        database.execute("insert into a values (6, 'x', 3), (7, 'y', 4.5)").unwrap();
        database.execute("insert into b values (1, 'y', 4.5)").unwrap();

        let [heir, whole] = ["heir", "whole"].map(|name| {
            let mut rows = database.views.get_mut(name).unwrap().rows().unwrap();
            rows.sort_unstable();
            rows.join("\n")
        });
        assert_eq!(heir, whole, "{query} with {kind}");
    }
}

#[test]
fn state_that_lacks_rows_is_not_inherited() {
    for (query, cause) in [
        ("select sum(v) from (select v from a union all select v from b) both_tables", "UNION"),
        ("select sum(v) from a where _time < now()", "after their time has passed"),
    ] {
        let error = widening_view(query, &json!("double"), 0)
            .inherit(&widening_view(query, &json!("long"), 0), None)
            .unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

/// The person `x` in the column `k`.
#[derive(Debug)]
pub(super) struct Erased;

impl Person for Erased {
    fn identifier(&self, _: &ViewSource) -> Option<Identifier<'_>> {
        Some(Identifier::Field("k"))
    }

    fn is(&self, text: &str) -> bool {
        text == "x"
    }

    fn is_named_in(&self, text: &str) -> bool {
        text.contains(['x', 'X'])
    }
}

#[test]
fn erasure_keeps_the_rows_of_other_people() {
    for query in [
        "select k as who, sum(v) from a group by k",
        "select upper(k), sum(v) from a group by 1",
        "select count(distinct k), string_agg(k, ',' order by id) from a",
        "select k, count(*) from b group by k",
        "select sum(a.v) from a join b on a.k = b.k",
        "select k, v from a order by v limit 1",
    ] {
        let mut database = Database::default();
        let view = || widening_view(query, &json!("long"), 1);
        for (name, rows) in [("old", "(1, 'x', 3), (2, 'x', 4)"), ("others", "(3, 'y', 7), (4, null, 10)")] {
            database.views.insert(name.to_owned(), view());
            for table in ["a", "b"] {
                database.execute(&format!("insert into {table} values {rows}")).unwrap();
            }
        }

        let mut heir = view();
        database.views.get_mut("old").unwrap().rows().unwrap();
        let lacks_rows = heir.inherit(&database.views["old"], Some(&Erased)).expect(query);
        let [found, expected] = [&mut heir, database.views.get_mut("others").unwrap()].map(|view| {
            let mut rows = view.rows().unwrap();
            rows.sort_unstable();
            rows.join("\n")
        });
        // The first rows of appended records have no reserve, which the view must report.
        assert_eq!(
            (found != expected, lacks_rows),
            (query.contains("limit"), query.contains("limit")),
            "{query}: {found}"
        );
    }
}
