//! Runs views with watermarks and alerts in memory. The scenario `views-event-time` compares them with PostgreSQL.

use futures_util::FutureExt;
use ottla_client::TopicPartition;
use ottla_client::consumer::PartitionRecords;
use ottla_record::{Offset, Timestamp};
use ottla_sql_state::views::{Definition, Emit, Relation, RelationKind, ViewSource};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::operator_tests::Erased;
use super::simulation::SimulatedView;
use crate::times::SECOND;
use crate::topics::sources::stored_layout;

const PLAIN: &str = "(k int, data struct<v int, at timestamptz>, v as data.v, t as data.at)";
const TIMED: &str = "(k int, data struct<v int, at timestamptz>, v as data.v, t as data.at, watermark for t as t - interval '5 seconds')";

const QUERIES: [&str; 14] = [
    "select window_end, k, count(distinct v), max(v) from tumble(a, t, interval '10 seconds') group by 1, 2",
    "select window_start, sum(v) from hop(a, t, interval '4 seconds', interval '10 seconds') group by 1",
    "select k, window_start, window_end, count(*) from session(a, t, interval '3 seconds', k) group by 1, 2, 3",
    "select w::date, date_trunc('minute', w), max(n) from (select window_start w, count(*) n from tumble(a, t, interval '10 seconds') group by 1) s group by 1, 2",
    "select distinct on (window_start) window_start, v from tumble(a, t, interval '10 seconds') order by 1, 2",
    "select a.v, b.v w from a join b on a.k = b.k and b.t between a.t - interval '2 seconds' and a.t + interval '7 seconds'",
    "select a.v, b.v w from a left join b on a.k = b.k and a.t < b.t and b.t - interval '4 seconds' < a.t",
    "select v from a where not exists (select 1 from b where b.t > a.t and b.t <= a.t + interval '1 second')",
    "select a.v, b.v w from a asof left join b on a.k = b.k and a.t >= b.t",
    "select v, lag(v, 2) over w, sum(v) over w, rank() over w from a window w as (partition by k order by t, v)",
    "select v, count(*) over (partition by k order by t range between interval '6 seconds' preceding and interval '3 seconds' following) from a",
    "select k, tumble_end(t, interval '10 seconds'), sum(v) from a group by k, tumble(t, interval '10 seconds')",
    "select hop_start(t, interval '4 seconds', interval '8 seconds'), sum(v) from a group by hop(t, interval '4 seconds', interval '8 seconds')",
    "select k, session_end(t, interval '3 seconds'), count(*) from a group by k, session(t, interval '3 seconds')",
];

pub(super) fn definition(query: &str, columns: &str, emit: Emit) -> Definition {
    let relation = |name: &str| Relation {
        name: name.to_owned(),
        kind: RelationKind::Source,
        text: columns.to_owned(),
        inputs: vec![name.to_owned()],
        shape: Default::default(),
        extended: Vec::new(),
    };
    let source = |(kind, name): (&str, &str)| ViewSource {
        written: json!([kind, name]),
        topic: name.to_owned(),
        layout: stored_layout(columns),
        ..ViewSource::default()
    };
    Definition {
        query: query.to_owned(),
        relations: ["a", "b"].map(relation).into(),
        sources: [("source", "a"), ("source", "b"), ("late", "a")].map(source).into(),
        // Without a watermark, the joins compare all rows of a key.
        session: json!({ "zone": "UTC", "rules": if columns == TIMED { 3 } else { 2 } }),
        emit,
        ..Definition::default()
    }
}

/// The record has the view's time as its timestamp and offset.
pub(super) fn produce(view: &mut SimulatedView, topic: &str, key: i64, value: Option<Value>) {
    let value = value.map(|value| value.to_string().into_bytes());
    let record = PartitionRecords::single(
        TopicPartition::new(topic, key as i32 % 2),
        Offset(view.now),
        Timestamp(view.now / 1000),
        key.to_string().as_bytes(),
        value.as_deref(),
    );
    view.read(&Vec::from_iter(record.iter())).now_or_never().unwrap().unwrap();
}

fn event(view: &mut SimulatedView, topic: &str, second: i64, delay: i64) {
    let key = xxh3_64(format!("{topic}{second}").as_bytes()) as u8 % 3;
    view.now = second * SECOND;
    produce(
        view,
        topic,
        key.into(),
        Some(json!({ "k": key, "data": { "v": second, "at": (second - delay) * 1000 } })),
    );
}

pub(super) fn sorted_rows(view: &mut SimulatedView) -> Vec<String> {
    let mut rows = Vec::from_iter(view.rows().unwrap().into_iter().map(str::to_owned));
    rows.sort();
    rows
}

/// Sends events in some disorder, and ends an epoch now and then.
fn play(view: &mut SimulatedView, seconds: std::ops::Range<i64>) {
    for second in seconds {
        event(view, "a", second, second * 7 % 6);
        event(view, "b", second, second * second % 6);
        if second % 5 == 0 {
            view.rows().unwrap();
        }
    }
}

#[test]
fn closed_windows_equal_a_view_without_a_watermark() {
    for (seed, query) in (0..).zip(QUERIES) {
        let forms = [(PLAIN, Emit::Changes), (TIMED, Emit::Changes), (TIMED, Emit::OnWindowClose)];
        let mut views = forms.map(|(columns, emit)| {
            SimulatedView::new(&definition(query, columns, emit), seed % 3 + 1, 3, seed as u64).expect(query)
        });
        views.iter_mut().for_each(|view| play(view, 1000..1090));
        let [plain, timed, closed] = &mut views;
        assert_eq!(sorted_rows(timed), sorted_rows(plain), "{query}");

        event(closed, "a", 5000, 0);
        event(closed, "b", 5100, 0);
        closed.now += 60 * SECOND;
        assert_eq!(sorted_rows(closed), sorted_rows(plain), "{query}");
        assert!(closed.state().len() < 700, "{query} keeps {} bytes", closed.state().len());
    }
}

#[test]
fn late_record_is_only_in_late() {
    let queries = [
        "select sum(v) from tumble(a, t, interval '1 hour') group by window_start",
        "select v from late(a)",
        "select sum(v) from a",
    ];
    let rows = queries.map(|query| {
        let mut view = SimulatedView::new(&definition(query, TIMED, Emit::Changes), 2, 3, 1).unwrap();
        event(&mut view, "a", 1000, 0);
        event(&mut view, "a", 1020, 26);
        sorted_rows(&mut view).concat()
    });
    assert_eq!(rows, [r#"{"sum":1000}"#, r#"{"v":1020}"#, r#"{"sum":2020}"#]);
}

#[test]
fn rows_that_never_become_final_are_refused() {
    for (query, columns) in [("select k, count(*) from a group by k", TIMED), (QUERIES[0], PLAIN)] {
        assert!(
            super::compile(&definition(query, columns, Emit::OnWindowClose))
                .unwrap_err()
                .contains("no watermark")
        );
    }
}

#[test]
fn comparison_with_now_may_be_anywhere() {
    let query = "select count(*) filter (where t > now() - interval '10 seconds') new, sum(case when t < now() - interval '20 seconds' then 1 end) old \
                 from a where v = 1000 or t >= now() - interval '30 seconds'";
    let mut view = SimulatedView::new(&definition(query, PLAIN, Emit::Changes), 2, 3, 1).unwrap();
    [1000, 1005].into_iter().for_each(|second| event(&mut view, "a", second, 0));

    let rows = [1012, 1030, 1040].map(|second| {
        view.now = second * SECOND;
        sorted_rows(&mut view).concat()
    });
    assert_eq!(rows, [r#"{"new":1,"old":null}"#, r#"{"new":0,"old":2}"#, r#"{"new":0,"old":1}"#]);
}

#[test]
fn alert_fires_after_its_hold_time_and_resolves_once() {
    let query = format!("select {} from history(a)", super::operators::alert::INPUT);
    let mut view =
        SimulatedView::new(&definition(&query, PLAIN, Emit::Alerts { hold: 10 * SECOND }), 1, 2, 1).unwrap();
    for (second, key, value) in [
        (1, 1, Some(120)),
        (2, 2, Some(130)),
        (5, 1, Some(125)),
        (6, 2, None),
        (12, 3, None),
        (13, 1, Some(140)),
        (14, 1, None),
    ] {
        view.now = second * SECOND;
        produce(&mut view, "a", key, value.map(Value::from));
        assert_eq!(view.rows().unwrap().len(), usize::from(second > 11) + usize::from(second == 14));
    }

    let events: Vec<Value> =
        view.rows().unwrap().into_iter().map(|row| serde_json::from_str(row).unwrap()).collect();
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| json!([event["status"], event["key"], event["data"]]))),
        [json!(["firing", 1, 125]), json!(["resolved", 1, 140])]
    );
    assert_eq!(events[0]["id"], events[1]["id"]);
}

#[test]
fn ties_of_proctime_have_the_order_of_the_log() {
    for query in [
        "select distinct on (k) v from a order by k, p desc",
        "select distinct on (k) v from (select k, v, p q from (select * from a where v > 0) s) t order by k, q desc",
        "with s as (select v, p, rank() over (order by v) from a) select v from s qualify row_number() over (order by p desc) = 1",
        "select distinct on (k) v from (select a.* from a left join b using (k)) s order by k, p desc",
        "select v from a qualify row_number() over (order by p desc) = 1",
    ] {
        let mut view =
            SimulatedView::new(&definition(query, "(k int, v int, p as proctime())", Emit::Changes), 1, 2, 1)
                .unwrap();
        for value in [2, 9, 5] {
            view.now += 1;
            produce(&mut view, "a", 1, Some(json!({ "k": 1, "v": value })));
        }
        assert_eq!(sorted_rows(&mut view), [r#"{"v":5}"#], "{query}");
    }
}

#[test]
fn deduplication_keeps_one_row_for_each_key() {
    for (order, expected) in [("asc", 5), ("desc", 6)] {
        let query =
            format!("select k, v from a qualify row_number() over (partition by k order by t {order}) = 1");
        let definition = definition(&query, TIMED, Emit::Changes);
        let circuit = super::ViewCircuit::new(&definition).unwrap();
        assert!(circuit.nodes.iter().any(|node| node.operator::<super::operators::top::Top>().is_some()));

        let mut view = SimulatedView::new(&definition, 1, 2, 1).unwrap();
        for value in [5, 1, 9, 6] {
            view.now += 1;
            produce(&mut view, "a", 1, Some(json!({ "k": 1, "data": { "v": value, "at": 0 } })));
        }
        assert_eq!(sorted_rows(&mut view), [format!(r#"{{"k":1,"v":{expected}}}"#)]);
    }
}

#[test]
fn microseconds_without_a_schema_are_null() {
    let mut view =
        SimulatedView::new(&definition("select t is null n from a", "(t timestamp)", Emit::Changes), 1, 2, 1)
            .unwrap();
    produce(&mut view, "a", 1, Some(json!({ "t": 1_772_442_000_000_000_i64 })));
    assert!(view.rows().unwrap_err().contains("are not valid timestamp and are read as null"));
}

#[test]
fn named_intervals_in_another_order_are_refused() {
    let query = "select k from hop(a, t, size => interval '2 min', slide => interval '1 min')";
    assert!(super::compile(&definition(query, TIMED, Emit::Changes)).unwrap_err().contains("in this order"));
}

#[test]
fn erasure_keeps_the_open_windows_of_other_people() {
    let send = |view: &mut SimulatedView, people: &[&str], seconds: std::ops::Range<i64>| {
        for second in seconds.step_by(2) {
            view.now = second * SECOND;
            for (topic, person) in people.iter().flat_map(|person| [("a", person), ("b", person)]) {
                produce(
                    view,
                    topic,
                    0,
                    Some(json!({ "k": person, "data": { "v": second, "at": second * 1000 } })),
                );
            }
        }
        sorted_rows(view)
    };
    let has_person = |view: &SimulatedView| view.state().windows(3).any(|bytes| bytes == b"\x01x\0");

    for query in [
        QUERIES[0],
        QUERIES[2],
        &QUERIES[6].replace("select", "select a.k,"),
        &QUERIES[9].replace("select", "select k,"),
    ] {
        let mut definition = definition(query, TIMED, Emit::OnWindowClose);
        let columns = TIMED.replace("k int", "k text");
        definition.relations.iter_mut().for_each(|relation| relation.text.clone_from(&columns));
        definition.sources.iter_mut().for_each(|source| source.layout = stored_layout(&columns));
        let [mut old, mut others] = [1, 2].map(|seed| SimulatedView::new(&definition, 2, 2, seed).unwrap());
        let mut rows = send(&mut old, &["x", "y"], 1000..1026);
        send(&mut others, &["y"], 1000..1026);

        definition.sources.iter_mut().for_each(|source| source.is_inherited = true);
        let mut heir = SimulatedView::new(&definition, 2, 2, 3).unwrap();
        heir.inherit(&old, Some(&Erased)).expect(query);
        assert!(has_person(&old) && !has_person(&heir), "{query}");

        let circuit = super::compile(&definition).unwrap();
        assert!(circuit.traces(&Erased), "{query}");
        assert!(
            !circuit.rows_of(&Erased)(
                &json!({ &circuit.definition().shape.columns[2].0: "about x" }).to_string()
            ),
            "{query}"
        );
        rows.retain(|row| !circuit.rows_of(&Erased)(row));
        let [later, expected] = [&mut heir, &mut others].map(|view| {
            send(view, &["y"], 1026..1030);
            send(view, &["z"], 2000..2030)
        });
        rows.extend(later);
        rows.sort();
        assert_eq!(rows, expected, "{query}");
    }
}
