//! Runs views with a model that never gives the same answer twice, and searches their vectors.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_sql_state::state::{Order, VectorMemory};
use ottla_sql_state::views::{
    Answer, Definition, Emit, ModelFunction, ModelSignature, ModelUse, Scan, VectorSearch,
};
use ottla_vectors::Metric;
use serde_json::{Value, json};

use super::event_time_tests::{definition, produce, sorted_rows};
use super::nearest::distance_of;
use super::simulation::SimulatedView;

const LATEST: &str = "(select distinct on (k) k, t, n from a order by k, n desc) s";

pub(super) fn answers(inputs: &[String], earlier: &mut Vec<String>) -> Vec<Answer> {
    let answer = |input: &String| {
        earlier.push(input.clone());
        if input == "refused" { Err("no".to_owned()) } else { Ok(format!("\"{input} {}\"", earlier.len())) }
    };
    inputs.iter().map(answer).collect()
}

fn with_model(query: &str) -> Definition {
    let usage = ModelUse { model: "m".to_owned(), function: ModelFunction::Complete };
    let model = ModelSignature {
        usage,
        name: "M".to_owned(),
        features: Vec::new(),
        result: "text".into(),
        space: None,
    };
    Definition {
        models: vec![model],
        ..definition(&query.replace("ask(", "ai_complete('m', "), "(k int, t text, n int)", Emit::Changes)
    }
}

fn send(view: &mut SimulatedView, key: i64, text: impl Into<Value>) {
    view.now += 1;
    produce(view, "a", key, Some(json!({ "k": key, "t": text.into(), "n": view.now })));
}

#[test]
fn changed_row_takes_its_own_answer_back() {
    for seed in 0..8 {
        let mut view =
            SimulatedView::new(&with_model(&format!("select k, ask(t) from {LATEST}")), 3, 3, seed).unwrap();
        for step in 0..60 {
            send(&mut view, step % 5, [Some("a"), Some("b"), None, Some("refused")][step as usize % 4]);
        }
        (0..5).for_each(|key| send(&mut view, key, "last"));

        let rows = sorted_rows(&mut view);
        assert!(
            rows.len() == 5 && rows.iter().all(|row| row.contains("last") && row[6..] == rows[0][6..]),
            "{rows:?}"
        );
        assert!(!view.state().windows(3).any(|bytes| bytes == b"\"a "));
    }
}

#[test]
fn change_of_another_column_needs_no_call() {
    let mut view =
        SimulatedView::new(&with_model(&format!("select n, ask(t) from {LATEST}")), 2, 2, 1).unwrap();
    let counts = [(); 3].map(|()| {
        send(&mut view, 1, "same");
        assert_eq!(view.rows().unwrap().len(), 1);
        view.model_inputs.len()
    });
    assert_eq!(counts, [counts[0]; 3]);
}

#[test]
fn model_gets_only_the_rows_that_need_it() {
    for query in [
        "select case when k = 1 then ask(t) end from a",
        "select case k when 2 then '' else ask(t) end from a",
        "select coalesce(nullif(t, 'sent'), ask(t)) from a",
        "select k from a where ask(t) <> '' and k = 1",
        "select k from a where k = 2 or ask(t) <> ''",
        "select k from a where (nullif(k, 2) = 1 and ask(t) <> '') or k = 3",
        "select k from a where k + 1 in (select k from a) and ask(t) <> ''",
        "select max(ask(t)) filter (where k = 1) from a",
        "select x from a, lateral (select ask(t) x) s where k = 1",
        "select k from a where k in (select k from a where k = 1 and ask(t) <> '')",
        "select x from (select k, ask(t) x, ask(upper(t)) unused from a) s where k = 1",
        "select l.k from a l join a r on l.k + 1 = r.k and ask(l.t) <> r.t",
        "select lag(k) over (order by ask(t)) from a where k = 1",
    ] {
        let mut view = SimulatedView::new(&with_model(query), 2, 2, 1).expect(query);
        send(&mut view, 1, "sent");
        send(&mut view, 2, "private");
        assert!(!view.rows().unwrap().is_empty(), "{query}");
        assert_eq!(BTreeSet::from_iter(view.model_inputs), ["sent".to_owned()].into(), "{query}");
    }
}

#[test]
fn call_in_a_correlated_subquery_is_refused() {
    for query in [
        "select case when k = 1 then (select ask(t)) end from a",
        "select k from a where exists (select from b where b.k = a.k and ask(b.t) = 'x')",
        "select (select max(ask(t)) from b where b.k = a.k) from a",
        "select x from a, lateral (select ask(t) x from b where b.k = a.k) s",
    ] {
        assert!(super::compile(&with_model(query)).unwrap_err().contains("correlated subquery"), "{query}");
    }
}

#[test]
fn clauses_share_one_call() {
    let query = "select ask(t) one, upper(ask(t)) other from a where ask(t) like '%' || k";
    let circuit = super::ViewCircuit::new(&with_model(query)).unwrap();
    assert_eq!(
        circuit
            .nodes
            .iter()
            .filter_map(|node| node.operator::<super::operators::inference::Inference>())
            .count(),
        1
    );
}

#[test]
fn plan_that_would_repeat_a_call_is_refused() {
    for query in [
        "with x as (select ask(t) from a) select * from x union all select * from x",
        "select (select t from b where b.t > s.x order by t limit 1) from (select ask(t) x from a) s",
    ] {
        assert!(super::compile(&with_model(query)).unwrap_err().contains("called twice"), "{query}");
    }
}

#[test]
fn nearest_rows_follow_the_changes() {
    let definition = with_model(&format!("select k, t::vector(2) v from {LATEST}"));
    let circuit = super::compile(&definition).unwrap();
    let mut view = SimulatedView::new(&definition, 2, 2, 1).unwrap();
    let memory = Arc::new(VectorMemory::new(1 << 20));
    for (round, metric) in (1..).zip([Metric::Cosine, Metric::L2, Metric::Dot]) {
        (0..40).for_each(|key| {
            send(&mut view, key, format!("{:?}", <[f64; 2]>::from(((key * round) as f64).sin_cos())))
        });
        let search = VectorSearch { vector: vec![0.3, -1.0], metric };
        let mut rows = sorted_rows(&mut view);
        rows.sort_by_key(|row| (distance_of(row.as_bytes(), "v", &search).unwrap() * 1e12) as i64);

        let scan = Scan {
            index: Some(vec!["v".to_owned()]),
            ranges: Vec::new(),
            order: Order::LowestFirst,
            count: 5,
            search: Some(search),
        };
        let mut found = Vec::new();
        for entries in view.stores() {
            let add = &mut |position: &[u8], row| {
                found.push((position.to_vec(), String::from_utf8(row).unwrap()));
                true
            };
            assert!(circuit.scan(&entries, &scan, &memory, add).unwrap());
        }
        assert_eq!(scan.merge(found), rows[..5]);
    }
}
