//! The table writer with a warehouse in memory, driven as the runtime drives it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use ottla_connect_core::{Prepared, Sealing, Sink, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::json::{JsonConverter, JsonOptions};
use ottla_connect_data::{Record, SchemaAndValue, SinkRecord, TimestampType};
use parking_lot::Mutex;
use proptest::prelude::*;
use serde_json::json;

use super::*;

/// A row by the names of its columns, without nulls.
type Named = BTreeMap<String, String>;

#[derive(Default)]
struct Warehouse {
    table: Option<Table>,
    appended: Vec<Named>,
    /// By key: the version, and the row unless it is deleted.
    keyed: BTreeMap<Vec<u8>, (i64, Option<Named>)>,
    tokens: BTreeSet<i64>,
    position: Option<i64>,
    /// The next write fails, after or before it has had its effect.
    failure: Option<bool>,
}

struct Memory {
    warehouse: Arc<Mutex<Warehouse>>,
    announces: bool,
}

impl Warehouse {
    fn rows(&self) -> Vec<Named> {
        self.appended.iter().chain(self.keyed.values().flat_map(|(_, row)| row)).cloned().collect()
    }

    fn write(&mut self, table: &Table, batch: &Batch, announces: bool) -> Result<Outcome, TaskError> {
        let poison = Cell::Text("poison".to_owned());
        let refused: Vec<_> = batch
            .rows
            .iter()
            .filter(|row| row.cells.contains(&poison))
            .map(|row| (row.offset, "poison".to_owned()))
            .collect();
        let failure = self.failure.take();
        if !refused.is_empty() {
            return Ok(Outcome::Refused(refused));
        }
        if failure != Some(false) && (!announces || self.tokens.insert(batch.stamp)) {
            if batch.truncates {
                (self.appended, self.keyed) = Default::default();
            }
            for row in &batch.rows {
                let cells = table.columns.iter().zip(&row.cells).filter(|(_, cell)| !cell.is_null());
                let named = cells.map(|(column, cell)| (column.name.clone(), format!("{cell:?}"))).collect();
                let key = row.key(&table.key_places());
                if table.key.is_empty() {
                    self.appended.push(named);
                } else if !announces
                    || self.keyed.get(&key).is_none_or(|(version, _)| *version <= batch.stamp)
                {
                    self.keyed.insert(key, (batch.stamp, (!row.is_deletion).then_some(named)));
                }
            }
            self.position = (!announces).then_some(batch.last + 1);
        }
        failure.map_or(Ok(Outcome::Stored), |_| Err(TaskError::retriable("no answer".to_owned())))
    }
}

fn ready<'a, T: Send + 'a>(outcome: Result<T, TaskError>) -> Work<'a, T> {
    Box::pin(async { outcome })
}

impl Target for Memory {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "the warehouse",
            announces: self.announces,
            keeps_unavailable: false,
            streams: false,
            ignores_case: true,
            has_raw_text: false,
            batch_bytes: 600,
            joins_batches: !self.announces,
        }
    }

    fn route(&mut self, _: &SinkRecord) -> Result<Vec<String>, String> {
        Ok(vec!["t".to_owned()])
    }

    fn stored_type(&self, wanted: Type) -> Type {
        wanted
    }

    fn can_widen(&self, _: &Column, _: &Type) -> bool {
        true
    }

    fn check(&self, _: &Column, _: &Cell) -> Result<(), String> {
        Ok(())
    }

    fn text_bytes_max(&self, _: &Column) -> usize {
        1000
    }

    fn describe<'a>(&'a mut self, _: &'a str) -> Work<'a, Option<Table>> {
        ready(Ok(self.warehouse.lock().table.clone()))
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        self.warehouse.lock().table = Some(table.clone());
        ready(Ok(()))
    }

    fn alter<'a>(&'a mut self, _: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        let mut warehouse = self.warehouse.lock();
        let table = warehouse.table.as_mut().unwrap();
        for column in alterations.iter().map(Alteration::column) {
            match table.place(&column.name) {
                Some(place) => table.columns[place] = column.clone(),
                None => table.columns.push(column.clone()),
            }
        }
        ready(Ok(()))
    }

    fn adopt<'a>(&'a mut self, _: &'a Table) -> Work<'a, ()> {
        ready(Ok(()))
    }

    fn position<'a>(&'a mut self, _: &'a Table, _: &'a Partition) -> Work<'a, Option<i64>> {
        ready(Ok(self.warehouse.lock().position))
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        ready(batches.iter().map(|batch| self.warehouse.lock().write(table, batch, self.announces)).collect())
    }
}

/// One partition with its group, and the task that reads it.
struct Bench {
    warehouse: Arc<Mutex<Warehouse>>,
    announces: bool,
    settings: TableSettings,
    log: Vec<SinkRecord>,
    committed: Option<(i64, String)>,
    /// With the place of its next record in the log.
    task: Option<(Box<dyn Sink>, usize)>,
    letters: BTreeMap<i64, String>,
    warnings: Warnings,
}

fn partition() -> Partition {
    ("shop".into(), 0)
}

/// A value from JSON, which may bring its schema.
fn data(json: &serde_json::Value) -> SchemaAndValue {
    let options = JsonOptions { schemas_enable: json.get("payload").is_some(), ..JsonOptions::default() };
    JsonConverter::new(options).unwrap().read(Some(&json.to_string().into())).unwrap()
}

impl Bench {
    fn new(mode: Mode, announces: bool) -> Self {
        let settings = TableSettings {
            mode,
            is_exact: true,
            interval: Duration::ZERO,
            creates: true,
            evolves: true,
            relaxes: true,
            placeholder: ottla_debezium::unavailable::Placeholder::new("?"),
            ..TableSettings::default()
        };
        let (warehouse, log, committed, task, letters, warnings) = Default::default();
        Self { warehouse, announces, settings, log, committed, task, letters, warnings }
    }

    /// With a table that exists, and that the sink may not alter.
    fn with_table(columns: Vec<Column>) -> Self {
        let mut bench = Self::new(Mode::Append, true);
        (bench.settings.evolves, bench.settings.relaxes) = (false, false);
        bench.warehouse.lock().table = Some(Table { name: "t".to_owned(), columns, key: Vec::new() });
        bench
    }

    /// Offsets have gaps, as behind markers of transactions.
    fn produce(&mut self, key: &serde_json::Value, value: &serde_json::Value) {
        let record = Record { topic: partition().0, key: data(key), value: data(value), ..Record::default() };
        let offset = 2 * self.log.len() as i64;
        self.log.push(SinkRecord {
            record,
            offset,
            timestamp_type: TimestampType::CreateTime,
            original: partition(),
        });
    }

    fn event(&mut self, operation: &str, id: i64, after: &serde_json::Value) {
        self.produce(
            &json!({"id": id}),
            &json!({"op": operation, "source": {}, "before": null, "after": after}),
        );
    }

    /// Polls so many records, and flushes if asked to. An error ends the task.
    fn step(&mut self, count: usize, sealing: Option<Sealing>) -> Result<(), TaskError> {
        let (mut sink, next) = self.task.take().unwrap_or_else(|| {
            let context =
                TaskContext { leaves_out: true, warnings: self.warnings.clone(), ..TaskContext::default() };
            let target = Memory { warehouse: Arc::clone(&self.warehouse), announces: self.announces };
            let mut sink = start(Box::new(target), self.settings.clone(), &context);
            sink.partitioned(&partition().0, 1);
            sink.batches()
                .unwrap()
                .recall(&partition(), self.committed.as_ref().map(|(offset, note)| (*offset, &**note)));
            (sink, self.committed.as_ref().map_or(0, |(offset, _)| (*offset as usize).div_ceil(2)))
        });
        let end = (next + count).min(self.log.len());
        for refused in sink.put(self.log[next..end].to_vec()).now_or_never().unwrap()? {
            self.letters.insert(self.log[next + refused.index].offset, refused.cause);
        }
        if let Some(sealing) = sealing {
            sink.batches().unwrap().read_up_to(&partition(), 2 * end as i64);
            sink.batches().unwrap().seal(sealing);
            loop {
                match sink.batches().unwrap().prepare().now_or_never().unwrap()? {
                    Prepared::Nothing => break,
                    Prepared::Announced => self.commit(&mut *sink)?,
                    Prepared::Ready => {}
                }
                let refused = sink.batches().unwrap().write().now_or_never().unwrap()?;
                self.letters.extend(refused.into_iter().map(|refused| (refused.offset, refused.cause)));
            }
            self.commit(&mut *sink)?;
        }
        self.task = Some((sink, end));
        Ok(())
    }

    fn commit(&mut self, sink: &mut dyn Sink) -> Result<(), TaskError> {
        let done = sink.flush().now_or_never().unwrap()?.first().map(|(_, offset)| *offset);
        self.committed =
            done.zip(sink.batches().unwrap().note(&partition())).or_else(|| self.committed.take());
        Ok(())
    }

    /// Writes all records, and returns the table's rows as text.
    fn finish(&mut self) -> Vec<String> {
        self.warehouse.lock().failure = None;
        self.step(self.log.len(), Some(Sealing::Last)).unwrap();
        let text = |row: Named| {
            row.iter().map(|(name, cell)| format!("{name}={cell}")).collect::<Vec<_>>().join(" ")
        };
        self.warehouse.lock().rows().into_iter().map(text).collect()
    }

    /// Polls, flushes, lost answers and crashes.
    fn suffer(&mut self, steps: &[(usize, u8)]) {
        for (count, kind) in steps {
            self.warehouse.lock().failure =
                [Some(true), Some(false)].get(usize::from(*kind)).copied().flatten();
            let _a_failure_ends_the_task = self.step(*count, (*kind < 4).then_some(Sealing::Tick));
            self.task.take_if(|_| *kind == 4);
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<(usize, u8)>> {
    prop::collection::vec((0..9_usize, 0..6_u8), 0..30)
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn each_record_is_appended_once(announces: bool, steps in steps()) {
        let mut bench = Bench::new(Mode::Append, announces);
        let is_bad = |number: &i64| number % 11 == 7;
        for number in 0..40 {
            bench.produce(&json!(null), &json!({"n": number, "word": is_bad(&number).then_some("poison")}));
        }
        bench.suffer(&steps);
        let expected: Vec<_> = (0..40).filter(|number| !is_bad(number)).map(|number| format!("n=Integer({number})")).collect();
        prop_assert_eq!(bench.finish(), expected);
        prop_assert_eq!(bench.letters.keys().copied().collect::<Vec<_>>(), [14, 36, 58]);
    }

    #[test]
    fn table_equals_its_source(announces: bool, changes in prop::collection::vec((0..6_i64, 0..20_u8), 0..40), steps in steps()) {
        let (mut bench, mut source) = (Bench::new(Mode::Auto, announces), BTreeMap::new());
        for (place, (id, kind)) in changes.into_iter().enumerate() {
            let column = format!("v{}", place / 10);
            match kind {
                0 => {
                    bench.produce(&json!(null), &json!({"op": "t", "source": {}, "after": null}));
                    source.clear();
                }
                1..5 => {
                    bench.event("d", id, &json!(null));
                    bench.produce(&json!({"id": id}), &json!(null));
                    source.remove(&id);
                }
                _ => {
                    bench.event("u", id, &json!({"id": id, &column: place}));
                    source.insert(id, format!("id=Integer({id}) {column}=Integer({place})"));
                }
            }
        }
        bench.suffer(&steps);
        prop_assert_eq!(bench.finish(), source.into_values().collect::<Vec<_>>());
        prop_assert!(bench.letters.is_empty(), "{:?}", bench.letters);
    }
}

#[test]
fn types_of_debezium_become_columns() {
    let mut bench = Bench::new(Mode::Append, true);
    let named = |field: &str, kind: &str, name: &str| json!({"field": field, "type": kind, "name": name, "parameters": {"scale": "2"}});
    let fields = [
        named("at", "int64", "io.debezium.time.MicroTimestamp"),
        named("day", "int32", "io.debezium.time.Date"),
        named("doc", "string", "io.debezium.data.Json"),
        named("fine", "int64", "io.debezium.time.NanoTimestamp"),
        named("price", "bytes", "org.apache.kafka.connect.data.Decimal"),
    ];
    let payload = json!({"at": -1, "day": 3, "doc": "{\"a\":\n1}", "fine": 1, "price": "/w=="});
    bench.produce(&json!(null), &json!({"schema": {"type": "struct", "fields": fields}, "payload": payload}));
    let row = r#"at=Timestamp(-1) day=Date(3) doc=Json("{\"a\": 1}") fine=Text("1970-01-01T00:00:00.000000001") price=Decimal("-0.01")"#;
    assert_eq!(bench.finish(), [row]);
}

#[test]
fn waiting_rows_follow_a_wider_column() {
    let mut bench = Bench::new(Mode::Append, true);
    for number in [json!(1), json!(2.5)] {
        bench.produce(&json!(null), &json!({"n": number}));
    }
    assert_eq!(
        bench.finish(),
        [r#"n=Decimal("1.000000000000000000")"#, r#"n=Decimal("2.500000000000000000")"#]
    );
}

#[test]
fn misfits_name_column_and_type() {
    let mut bench =
        Bench::with_table(vec![Column { is_nullable: false, ..Column::new("n", Type::signed(8)) }]);
    for value in [
        json!({"n": 300}),
        json!({"n": "x"}),
        json!({}),
        json!({"n": 1, "N": 2}),
        json!("text"),
        json!({"N": "7"}),
    ] {
        bench.produce(&json!(null), &value);
    }
    assert_eq!(bench.finish(), ["n=Integer(7)"]);
    expect_test::expect![[r#"
        the column n of t, of the type int8, cannot hold the value: the number is out of range
        the column n of t, of the type int8, cannot hold the value: the text is not a number
        the column n of t, of the type int8, cannot hold the value: the record has no value for it
        two fields map to the column n: rename one with a transform
        the record has no fields: it must be a struct or a JSON object; check value.converter"#]]
    .assert_eq(&bench.letters.into_values().collect::<Vec<_>>().join("\n"));
}

#[test]
fn losses_are_warnings() {
    let mut bench = Bench::with_table(vec![Column::new("at", Type::Timestamp { digits: 0, is_zoned: true })]);
    bench.produce(&json!(null), &json!({"at": "1970-01-01T00:00:01.5Z", "more": 1, "nothing": null}));
    assert_eq!(bench.finish(), ["at=Timestamp(1000000)"]);
    let keys: Vec<_> = bench.warnings.incidents().into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, ["digits:at:t", "field:more:t"]);
}

#[test]
fn unavailable_value_comes_from_the_batch_or_is_named() {
    let mut bench = Bench::new(Mode::Auto, true);
    bench.event("c", 1, &json!({"id": 1, "big": "long"}));
    bench.event("u", 1, &json!({"id": 1, "big": "?"}));
    assert_eq!(bench.finish(), [r#"big=Text("long") id=Integer(1)"#]);
    assert_eq!(bench.warnings.incidents(), []);
    bench.event("u", 1, &json!({"id": 1, "big": "?"}));
    bench.finish();
    assert!(bench.warnings.incidents()[0].1.contains("REPLICA IDENTITY FULL"));
}

#[test]
fn refused_change_leaves_the_one_before_it() {
    let mut bench = Bench::new(Mode::Auto, true);
    for word in ["good", "poison", "poison"] {
        bench.event("u", 1, &json!({"id": 1, "word": word}));
    }
    assert_eq!(bench.finish(), [r#"id=Integer(1) word=Text("good")"#]);
    assert_eq!(bench.letters.len(), 2);
}

#[test]
fn decimal_in_base64_needs_its_schema() {
    let mut bench = Bench::with_table(vec![
        Column::new("id", Type::INT64),
        Column::new("price", Type::Decimal { precision: 9, scale: 4 }),
    ]);
    bench.settings.mode = Mode::Auto;
    bench.event("c", 1, &json!({"id": 1, "price": "1234"}));
    bench.event("c", 2, &json!({"id": 2, "price": "BNI="}));
    assert_eq!(bench.finish(), [r#"id=Integer(1) price=Decimal("1234.0000")"#]);
    assert!(bench.letters[&2].ends_with("--with-schemas"));
}

#[test]
fn another_key_stops_the_task() {
    let mut bench = Bench::new(Mode::Upsert, true);
    bench.produce(&json!({"a": 1}), &json!({"a": 1, "b": 1}));
    bench.produce(&json!({"a": 1, "b": 2}), &json!({"a": 1, "b": 2}));
    let stopped = bench.step(2, None);
    assert!(
        matches!(&stopped, Err(TaskError::Stop(cause)) if cause.contains("is (a), but the key of the records is (a, b)")),
        "{stopped:?}"
    );
}

#[test]
fn reset_offsets_load_nothing_again_and_say_so() {
    let mut bench = Bench::new(Mode::Append, false);
    bench.produce(&json!(null), &json!({"n": 1}));
    bench.finish();
    (bench.task, bench.committed) = (None, None);
    assert_eq!(bench.finish(), ["n=Integer(1)"]);
    assert!(bench.warnings.incidents()[0].1.contains("not written again"));
}

#[test]
fn lost_first_answer_is_no_reset() {
    let mut bench = Bench::new(Mode::Append, false);
    bench.produce(&json!(null), &json!({"n": 1}));
    bench.suffer(&[(1, 0)]);
    assert_eq!(bench.finish(), ["n=Integer(1)"]);
    assert!(bench.warnings.texts().is_empty());
}

#[test]
fn null_as_a_struct_of_nulls_is_no_loss() {
    let tuple = |name: &str, is_nullable| {
        let parts = vec![Column { is_nullable, ..Column::new("n", Type::INT64) }];
        Column { is_nullable: false, has_default: true, ..Column::new(name, Type::Struct(parts)) }
    };
    let mut bench = Bench::with_table(vec![tuple("nulls", true), tuple("zeros", false)]);
    bench.produce(&json!(null), &json!({"nulls": null, "zeros": null}));
    bench.finish();
    let keys: Vec<_> = bench.warnings.incidents().into_iter().map(|(key, _)| key).collect();
    assert_eq!(keys, ["null:zeros:t"]);
}

#[test]
fn topic_that_was_created_anew_is_named() {
    let mut bench = Bench::new(Mode::Append, false);
    bench.produce(&json!(null), &json!({"n": 1}));
    bench.finish();
    let (mut sink, _) = bench.task.take().unwrap();
    // The consumer finds the group's offset out of range, and goes back.
    sink.batches()
        .unwrap()
        .recall(&partition(), bench.committed.as_ref().map(|(offset, note)| (*offset, &**note)));
    bench.task = Some((sink, 0));
    bench.finish();
    assert!(bench.warnings.incidents()[0].1.contains("recreated"));
}

#[test]
fn dropped_table_is_named() {
    let mut bench = Bench::new(Mode::Append, true);
    for number in 0..2 {
        (bench.task, bench.warehouse.lock().table) = (None, None);
        bench.produce(&json!(null), &json!({"n": number}));
        bench.finish();
        assert_eq!(bench.warnings.incidents().len(), number);
    }
}

#[test]
fn unread_schema_is_refused() {
    let mut bench = Bench::new(Mode::Auto, true);
    bench.produce(&json!(null), &json!(null));
    bench.log[0].record.value =
        SchemaAndValue::schemaless(["schema", "payload"].map(|name| (name.into(), 1.into())).to_vec());
    assert!(bench.finish().is_empty() && bench.letters[&0].ends_with("--with-schemas"));
}

#[test]
fn long_text_of_an_event_is_cut_and_named() {
    let mut bench = Bench::new(Mode::Auto, true);
    bench.event("c", 1, &json!({"id": 1, "body": "€".repeat(400)}));
    bench.step(1, Some(Sealing::Last)).unwrap();
    assert_eq!(bench.warehouse.lock().rows()[0]["body"], format!("{:?}", Cell::Text("€".repeat(333))));
    assert!(
        bench.warnings.texts().concat().contains("body of t stores only the beginning of longer strings")
    );
}

/// Appends 9.5, 0.0095 and 950 as numbers without a declared precision.
fn produce_numerics(bench: &mut Bench) {
    let parts = [json!({"field": "scale", "type": "int32"}), json!({"field": "value", "type": "bytes"})];
    let field = json!({"field": "n", "type": "struct", "name": column::VARIABLE_DECIMAL, "fields": parts});

    for scale in [1, 4, -1] {
        let payload = json!({"n": {"scale": scale, "value": "Xw=="}});
        bench.produce(
            &json!(null),
            &json!({"schema": {"type": "struct", "fields": [field]}, "payload": payload}),
        );
    }
}

#[test]
fn numeric_is_text_by_default_and_in_a_text_column() {
    let mut existing = Bench::new(Mode::Append, true);
    existing.settings.numeric_type = Some(Type::Decimal { precision: 4, scale: 2 });
    let columns = vec![Column::new("n", Type::Text)];
    existing.warehouse.lock().table = Some(Table { name: "t".to_owned(), columns, key: Vec::new() });

    for mut bench in [Bench::new(Mode::Append, true), existing] {
        produce_numerics(&mut bench);
        assert_eq!(bench.finish(), [r#"n=Text("9.5")"#, r#"n=Text("0.0095")"#, r#"n=Text("950")"#]);
    }
}

#[test]
fn numeric_in_a_decimal_column_is_never_rounded() {
    let mut bench = Bench::new(Mode::Append, true);
    bench.settings.numeric_type = Some(Type::Decimal { precision: 4, scale: 2 });
    produce_numerics(&mut bench);

    assert_eq!(bench.finish(), [r#"n=Decimal("9.50")"#]);
    assert_eq!(bench.letters.keys().copied().collect::<Vec<_>>(), [2, 4]);
}

#[test]
fn joined_batches_end_when_their_sum_is_full() {
    for joins_batches in [true, false] {
        let mut bench = Bench::new(Mode::Append, !joins_batches);
        bench.produce(&json!(null), &json!({"word": "x".repeat(120)}));
        bench.step(0, None).unwrap();
        let (mut sink, _) = bench.task.take().unwrap();

        let mut sealed = Vec::new();
        for number in 1..=3 {
            let original = (partition().0, number);
            sink.batches().unwrap().recall(&original, None);
            sink.put(vec![SinkRecord { original, ..bench.log[0].clone() }]).now_or_never().unwrap().unwrap();
            sealed.push(sink.batches().unwrap().has_sealed());
        }

        assert_eq!(sealed, [false, false, joins_batches]);
    }
}
