//! Tasks against a catalog in memory, with tables in a folder.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;

use ottla_connect_core::{TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{Record, SchemaAndValue, SinkRecord, TimestampType, Value};
use ottla_http::HttpResponse;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::catalog::Server;
use super::data_file::{DELETED_PATH, DELETED_ROW};
use super::manifest::{DATA, Manifest, file, read_list};
use super::metadata::{MAIN, Metadata, Snapshot};
use super::reader::Extract;
use super::scalar::Scalar;
use super::schema::{Field, Kind, elements};
use super::settings::Settings;
use super::target::Iceberg;
use crate::tables::service::Purpose;
use crate::tables::{Alteration, Batch, Cell, Column, FlushMode, Replacing, Row, Table, Target, Type};

const NAME: &str = "shop.orders";

/// What happens to a commit.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The catalog does not take it, and answers with this status.
    Refused(u16),
    /// It takes it, and answers with this status.
    Taken(u16),
    /// It takes it, and the answer is lost.
    Unanswered,
    /// The gateway gives up, and the catalog takes it just before the next one.
    Late,
}

#[derive(Default)]
struct State {
    table: Option<Json>,
    faults: VecDeque<Fault>,
    late: Option<Json>,
}

/// A catalog with at most one table.
#[derive(Clone)]
struct Lake {
    folder: Arc<TempDir>,
    state: Arc<Mutex<State>>,
}

impl Server for Lake {
    fn name(&self) -> String {
        "memory".to_owned()
    }

    fn send<'a>(&'a self, method: &'a str, path: &'a str, body: &'a [u8]) -> Work<'a, HttpResponse> {
        let (mut state, request) = (self.state.lock(), serde_json::from_slice(body).unwrap_or(Json::Null));
        let status = match (method, path) {
            ("GET", "/v1/config") => Some(200),
            ("GET", _) => Some(if state.table.is_some() { 200 } else { 404 }),
            (_, "/v1/namespaces/shop/tables") => {
                state.table.get_or_insert_with(|| self.new_table(&request));
                Some(200)
            }
            _ => state.commit(request),
        };
        let body = json!({ "metadata": state.table }).to_string().into();
        let answer = status.map(|status| HttpResponse { status, body, ..HttpResponse::default() });
        Box::pin(async { answer.ok_or_else(|| TaskError::retriable("no answer".to_owned())) })
    }
}

impl State {
    fn commit(&mut self, request: Json) -> Option<u16> {
        if let Some(late) = self.late.take() {
            self.apply(&late);
        }
        match self.faults.pop_front() {
            None => Some(self.apply(&request)),
            Some(Fault::Refused(status)) => Some(status),
            Some(Fault::Taken(status)) => Some(self.apply(&request).max(status)),
            Some(Fault::Unanswered) => {
                self.apply(&request);
                None
            }
            Some(Fault::Late) => {
                self.late = Some(request);
                Some(504)
            }
        }
    }

    fn apply(&mut self, request: &Json) -> u16 {
        let table = self.table.as_mut().unwrap();
        let holds = |wanted: &Json| match wanted["type"].as_str().unwrap() {
            "assert-table-uuid" => table["table-uuid"] == wanted["uuid"],
            "assert-ref-snapshot-id" => {
                table["refs"][wanted["ref"].as_str().unwrap()]["snapshot-id"] == wanted["snapshot-id"]
            }
            "assert-current-schema-id" => table["current-schema-id"] == wanted["current-schema-id"],
            _ => table["last-column-id"] == wanted["last-assigned-field-id"],
        };
        if !elements(&request["requirements"]).all(holds) {
            return 409;
        }
        for update in elements(&request["updates"]) {
            match update["action"].as_str().unwrap() {
                "add-snapshot" => {
                    table["last-sequence-number"] = update["snapshot"]["sequence-number"].clone();
                    table["snapshots"].as_array_mut().unwrap().push(update["snapshot"].clone());
                }
                "set-snapshot-ref" => table["refs"][update["ref-name"].as_str().unwrap()] = update.clone(),
                "set-properties" => table["properties"]
                    .as_object_mut()
                    .unwrap()
                    .extend(update["updates"].as_object().unwrap().clone()),
                "remove-snapshots" => {
                    table["snapshots"]
                        .as_array_mut()
                        .unwrap()
                        .retain(|kept| kept["snapshot-id"] != update["snapshot-ids"][0]);
                }
                "add-schema" => {
                    table["last-column-id"] = update["last-column-id"].clone();
                    table["current-schema-id"] = update["schema"]["schema-id"].clone();
                    table["schemas"].as_array_mut().unwrap().push(update["schema"].clone());
                }
                other => assert_eq!(other, "set-current-schema"),
            }
        }
        200
    }
}

fn settings(pairs: &[(&str, &str)]) -> Result<Settings, TaskError> {
    let pairs = pairs.iter().chain(&[("catalog.uri", "http://catalog")]);
    let settings = pairs.map(|(key, value)| (format!("iceberg.{key}"), (*value).to_owned())).collect();
    Settings::read(&TaskContext { connector: "lake".to_owned(), settings, ..TaskContext::default() })
}

impl Lake {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap().into(), state: Arc::default() }
    }

    fn new_table(&self, request: &Json) -> Json {
        json!({
            "format-version": 2, "table-uuid": "u", "location": self.folder.path(), "last-sequence-number": 0, "last-updated-ms": 0,
            "last-column-id": 2, "current-schema-id": 0, "schemas": [request["schema"]], "default-spec-id": 0,
            "partition-specs": [request["partition-spec"]], "properties": request["properties"], "snapshots": [], "refs": {},
        })
    }

    /// A task that writes a partition of the topic to a table with the columns `id` and `state`.
    async fn task(&self, partition: i32, key: &[&str], more: &[(&str, &str)]) -> Task {
        let mut target = Iceberg::open(
            settings(more).unwrap(),
            Box::new(self.clone()),
            Warnings::default(),
            Purpose::Writing,
        )
        .await
        .unwrap();
        let columns = vec![Column::new("id", Type::signed(32)), Column::new("state", Type::Text)];
        let key = key.iter().map(|name| (*name).to_owned()).collect();
        target.create(&Table { name: NAME.to_owned(), columns, key }).await.unwrap();
        let table = target.describe(NAME).await.unwrap().unwrap();
        target.adopt(&table).await.unwrap();
        let next = target.position(&table, &("orders".into(), partition)).await.unwrap().unwrap_or_default();
        Task { target, table, partition, next }
    }

    fn edit(&self, edit: impl FnOnce(&mut Json)) {
        edit(self.state.lock().table.as_mut().unwrap());
    }

    fn metadata(&self) -> Metadata {
        Metadata::parse(json!(self.state.lock().table).to_string().as_bytes()).unwrap()
    }

    fn head(&self) -> Snapshot {
        self.metadata().head(MAIN).unwrap().unwrap().clone()
    }

    fn rows(&self) -> String {
        rows(&self.head())
    }

    /// The store has exactly the files of the table's snapshots.
    fn assert_tidy(&self) {
        let mut used = BTreeSet::new();
        for snapshot in self.metadata().snapshots.values() {
            used.insert(snapshot.manifest_list.clone());
            used.extend(manifests(snapshot).iter().map(|manifest| manifest.path().to_owned()));
            used.extend(files(snapshot).into_iter().map(|(_, path)| path));
        }
        let stored = ["data", "metadata"]
            .into_iter()
            .flat_map(|name| self.folder.path().join(name).read_dir())
            .flatten();
        assert_eq!(
            stored.map(|entry| entry.unwrap().path().display().to_string()).collect::<BTreeSet<_>>(),
            used
        );
    }
}

fn manifests(snapshot: &Snapshot) -> Vec<Manifest> {
    read_list(&std::fs::read(&snapshot.manifest_list).unwrap()).unwrap()
}

/// The content and the path of each file.
fn files(snapshot: &Snapshot) -> Vec<(i64, String)> {
    let mut files = Vec::new();
    for manifest in manifests(snapshot) {
        let read = manifest.read(&std::fs::read(manifest.path()).unwrap(), |entry| {
            files.push((manifest.content(), entry.file().text(file::PATH).to_owned()));
            Ok(())
        });
        read.unwrap();
    }
    files
}

/// The pairs of a number and a text in a file.
fn pairs(path: &str, number: i32, text: i32) -> Vec<(i64, String)> {
    let fields = [Field::required(number, "", Kind::Long), Field::required(text, "", Kind::String)];
    let mut pairs = Vec::new();
    let read =
        Extract::open(std::fs::File::open(Path::new(path)).unwrap(), &fields).unwrap().read(|values| {
            let [Scalar::Integer(number), Scalar::Bytes(text)] = values else { panic!("{values:?}") };
            pairs.push((*number, String::from_utf8_lossy(text).into_owned()));
            Ok(())
        });
    read.map(|()| pairs).unwrap()
}

/// Such as `1a 2b`. Fails if a row is deleted twice.
fn rows(snapshot: &Snapshot) -> String {
    let (data, deletes): (Vec<_>, Vec<_>) =
        files(snapshot).into_iter().partition(|(content, _)| *content == DATA);
    let mut rows = BTreeMap::new();
    for (_, path) in data {
        rows.extend((0..).zip(pairs(&path, 1, 2)).map(|(place, row)| ((place, path.clone()), row)));
    }
    for position in deletes.iter().flat_map(|(_, path)| pairs(path, DELETED_ROW, DELETED_PATH)) {
        assert!(rows.remove(&position).is_some(), "{position:?} is deleted without need");
    }
    let mut rows: Vec<_> = rows.into_values().collect();
    rows.sort();
    shown(rows)
}

fn shown(rows: impl IntoIterator<Item = (i64, String)>) -> String {
    rows.into_iter().map(|(id, state)| format!("{id}{state}")).collect::<Vec<_>>().join(" ")
}

struct Task {
    target: Iceberg,
    table: Table,
    partition: i32,
    next: i64,
}

impl Task {
    /// Writes a batch such as `1a 2-`, where a minus deletes by key, and `~1a` by values. A `!` at its start truncates.
    async fn write(&mut self, changes: &str) {
        let first = self.next;
        let row = |(offset, change): (i64, &str)| {
            let values = change.trim_start_matches('~');
            let (id, state) = values.split_at(values.len() - 1);
            let mut cells = vec![Cell::Integer(id.parse().unwrap()), Cell::Text(state.to_owned())];
            cells.resize(self.table.columns.len(), Cell::Null);
            Row { offset, is_deletion: state == "-" || change.starts_with('~'), cells }
        };
        let rows: Vec<_> =
            (first..).zip(changes.trim_start_matches('!').split_whitespace()).map(row).collect();
        self.next += rows.len().max(1) as i64;
        let (partition, truncates) = (("orders".into(), self.partition), changes.starts_with('!'));
        let batch = Batch { partition, first, last: self.next - 1, truncates, rows, ..Batch::default() };
        self.target.write(&self.table, &[&batch]).await.unwrap();
    }

    async fn commit(&mut self, changes: &str) {
        self.write(changes).await;
        assert_eq!(self.target.settle(FlushMode::None).await.unwrap(), []);
        let stored = self.target.settle(FlushMode::Due).await.unwrap();
        assert_eq!(stored.iter().map(|stored| stored.last).collect::<Vec<_>>(), [self.next - 1]);
    }

    async fn failure(&mut self, changes: &str) -> String {
        self.write(changes).await;
        let (TaskError::Again { cause, .. } | TaskError::Stop(cause)) =
            self.target.settle(FlushMode::Last).await.unwrap_err();
        cause
    }
}

#[tokio::test]
async fn next_task_goes_on_behind_the_last_commit() {
    let lake = Lake::new();
    let mut task = lake.task(0, &[], &[]).await;
    task.write("1a 1a").await;
    task.commit("2b").await;
    task.write("3c").await;
    assert_eq!((lake.task(0, &[], &[]).await.next, lake.task(1, &[], &[]).await.next), (3, 0));
    assert_eq!(lake.rows(), "1a 1a 2b");
    assert_eq!(files(&lake.head()).len(), 1, "batches of an interval share a file");
    assert_eq!(lake.metadata().properties["ottla.offsets.lake"], r#"{"orders":{"0":3}}"#);
}

#[tokio::test]
async fn rows_come_once_whatever_happens_to_the_answer() {
    use Fault::{Late, Refused, Taken, Unanswered};
    for faults in [
        &[Taken(500)][..],
        &[Taken(409)],
        &[Unanswered],
        &[Refused(503), Refused(429)],
        &[Late],
        &[Refused(502), Late],
    ] {
        let lake = Lake::new();
        let mut task = lake.task(0, &["id"], &[]).await;
        task.commit("1a 2a 3a").await;
        lake.state.lock().faults.extend(faults);
        task.commit("1b 2-").await;
        task.commit("1c 2c").await;
        assert_eq!((lake.rows(), lake.metadata().snapshots.len()), ("1c 2c 3a".to_owned(), 3), "{faults:?}");
        lake.assert_tidy();
    }
}

#[tokio::test]
async fn files_stay_while_the_outcome_is_unknown() {
    let lake = Lake::new();
    let mut task = lake.task(0, &[], &[]).await;
    lake.state.lock().faults.extend([Fault::Refused(500); 11].into_iter().chain([Fault::Late]));
    assert!(task.failure("1a").await.contains("status 504"));
    lake.task(1, &[], &[]).await.commit("2a").await;
    assert_eq!(lake.rows(), "1a 2a");
}

#[tokio::test]
async fn former_owner_of_a_partition_commits_nothing() {
    let lake = Lake::new();
    let (mut former, mut owner) = (lake.task(0, &[], &[]).await, lake.task(0, &[], &[]).await);
    owner.commit("1a").await;
    assert!(former.failure("1a 2a").await.starts_with("another task has written records of orders-0"));
    assert_eq!(lake.rows(), "1a");
    lake.assert_tidy();
}

#[tokio::test]
async fn table_that_was_made_anew_gets_no_old_files() {
    let lake = Lake::new();
    let mut task = lake.task(0, &[], &[]).await;
    lake.edit(|table| table["table-uuid"] = "other".into());
    assert_eq!(task.failure("1a").await, "the table shop.orders was dropped or renamed");
}

#[tokio::test]
async fn upserts_of_two_tasks_equal_a_model() {
    let lake = Lake::new();
    let more = [
        ("tables.default-partition-by", "state"),
        ("tables.auto-create-props.commit.manifest.min-count-to-merge", "3"),
        ("tables.auto-create-props.history.expire.max-snapshot-age-ms", "-1000"),
    ];
    let mut tasks = [lake.task(0, &["id"], &more).await, lake.task(1, &["id"], &more).await];
    let (mut model, mut seed) = (BTreeMap::new(), 1_u64);
    let mut random = |count: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) % count
    };
    for round in 0..24 {
        let task = &mut tasks[random(2) as usize];
        let mut batch = || {
            let changes: BTreeMap<_, _> = (0..12)
                .map(|_| (random(40) as i64, ["a", "b", "c", "d", "-"][random(5) as usize].to_owned()))
                .collect();
            model.extend(changes.clone());
            model.retain(|_, state| state != "-");
            shown(changes)
        };
        task.write(&batch()).await;
        task.commit(&batch()).await;
        assert_eq!(lake.rows(), shown(model.clone()), "round {round}");
    }
    assert!(lake.metadata().snapshots.len() <= 10 && manifests(&lake.head()).len() <= 8);
    lake.assert_tidy();
}

#[tokio::test]
async fn rows_are_found_in_the_files_that_replace_theirs() {
    let lake = Lake::new();
    let mut task = lake.task(0, &["id"], &[]).await;
    task.commit("1a 2a 3a").await;
    lake.task(1, &["id"], &[]).await.commit("!3a 2a 1a").await;
    task.commit("1b 3-").await;
    assert_eq!(lake.rows(), "1b 2a");
}

#[tokio::test]
async fn rows_that_a_rollback_brings_back_are_found() {
    let lake = Lake::new();
    let mut task = lake.task(0, &["id"], &[]).await;
    task.commit("1a 2a").await;
    let earlier = lake.head().id;
    task.commit("1-").await;
    lake.edit(|table| table["refs"][MAIN]["snapshot-id"] = earlier.into());
    task.commit("1b").await;
    assert_eq!(lake.rows(), "1b 2a");
}

#[tokio::test]
async fn truncation_takes_the_rows_that_wait_before_it() {
    let lake = Lake::new();
    let mut task = lake.task(0, &["id"], &[("tables.write-props.write.target-file-size-bytes", "1")]).await;
    task.commit("1a 2a").await;
    task.write("3a").await;
    task.write("!1b").await;
    task.commit("1c 3c").await;
    assert_eq!(lake.rows(), "1c 3c");
    task.commit("!").await;
    assert_eq!((lake.rows(), lake.head().totals), (String::new(), [Some(0); 6]));
    task.commit("2d").await;
    assert_eq!((lake.rows(), manifests(&lake.head()).len()), ("2d".to_owned(), 1));
    lake.assert_tidy();
}

#[tokio::test]
async fn key_is_found_after_its_column_is_widened() {
    let lake = Lake::new();
    let more = [("tables.default-partition-by", "id")];
    let mut task = lake.task(0, &["id"], &more).await;
    task.commit("1a 2a").await;
    task.write("3a").await;
    let alterations =
        [Alteration::Widen(Column::new("id", Type::INT64)), Alteration::Add(Column::new("note", Type::Text))];
    lake.state.lock().faults.push_back(Fault::Taken(500));
    task.target.alter(&task.table, &alterations).await.unwrap();
    task.table = task.target.describe(NAME).await.unwrap().unwrap();
    task.commit("1b 3b 5000000000b").await;
    lake.task(0, &["id"], &more).await.commit("2c").await;
    assert_eq!((lake.rows(), lake.metadata().schemas.len()), ("1b 2c 3b 5000000000b".to_owned(), 2));
}

#[tokio::test]
async fn expiry_leaves_tags_and_foreign_snapshots_their_files() {
    let lake = Lake::new();
    let mut task =
        lake.task(0, &[], &[("tables.auto-create-props.history.expire.max-snapshot-age-ms", "-1000")]).await;
    for id in 0..24 {
        task.commit(&format!("!{id}a")).await;
        let head = lake.head().id;
        match id {
            2 => lake.edit(|table| table["refs"]["kept"] = json!({ "type": "tag", "snapshot-id": head })),
            11 => lake.edit(|table| table["snapshots"][1]["summary"] = json!({ "operation": "replace" })),
            _ => {}
        }
    }
    let left: BTreeSet<_> = lake.metadata().snapshots.values().map(rows).collect();
    assert_eq!(left, [2].into_iter().chain(11..24).map(|id| format!("{id}a")).collect());
    lake.assert_tidy();
}

#[tokio::test]
async fn table_without_garbage_collection_keeps_its_snapshots() {
    let lake = Lake::new();
    let more = [
        ("tables.auto-create-props.history.expire.max-snapshot-age-ms", "-1000"),
        ("tables.auto-create-props.gc.enabled", "false"),
    ];
    let mut task = lake.task(0, &[], &more).await;
    for _ in 0..12 {
        task.commit("1a").await;
    }
    assert_eq!(lake.metadata().snapshots.len(), 12);
}

#[tokio::test]
async fn new_branch_begins_at_main_and_keeps_its_retention() {
    let lake = Lake::new();
    lake.task(0, &[], &[]).await.commit("1a").await;
    let mut task = lake.task(1, &[], &[("table.shop.orders.commit-branch", "audit")]).await;
    task.commit("2a").await;
    lake.edit(|table| table["refs"]["audit"]["min-snapshots-to-keep"] = 7.into());
    task.commit("3a").await;
    let metadata = lake.metadata();
    assert_eq!(
        (lake.rows(), rows(metadata.head("audit").unwrap().unwrap())),
        ("1a".to_owned(), "1a 2a 3a".to_owned())
    );
    assert_eq!(metadata.refs["audit"]["min-snapshots-to-keep"], 7);
}

#[tokio::test]
async fn other_formats_are_refused_with_a_remedy() {
    let lake = Lake::new();
    let mut task = lake.task(0, &[], &[]).await;
    lake.edit(|table| table["format-version"] = 3.into());
    let cause = "cannot write to shop.orders: it has format version 3, but the built-in sink supports only version 2: set ottla.runtime=java";
    assert_eq!(task.failure("1a").await, cause);
}

#[test]
fn tables_of_a_record() {
    let tables = |topic: &str, pairs: &[(&str, &str)]| {
        let value = Value::Map(vec![("about".into(), Value::Map(vec![("kind".into(), "Shop.Cart".into())]))]);
        let record =
            Record { topic: topic.into(), value: SchemaAndValue::schemaless(value), ..Record::default() };
        let record = SinkRecord {
            record,
            offset: 0,
            timestamp_type: TimestampType::CreateTime,
            original: (topic.into(), 0),
        };
        settings(pairs).unwrap().route(&record).map_or_else(|cause| cause, |tables| tables.join(" "))
    };
    let field = ("tables.route-field", "about.kind");
    assert_eq!(tables("a.b.c", &[]), "a_b.c");
    assert_eq!(tables("a.", &[]), "'a.' is not a table name: expected NAMESPACE.NAME");
    assert_eq!(tables("t", &[("tables", "a.x, a.y")]), "a.x a.y");
    assert_eq!(tables("t", &[field, ("tables.dynamic-enabled", "true")]), "shop.cart");
    let expressions = [
        field,
        ("tables", "a.x,a.y"),
        ("table.a.x.route-regex", "Shop"),
        ("table.a.y.route-regex", "x|Shop.*"),
    ];
    assert_eq!(tables("t", &expressions), "a.y");
    assert!(settings(&expressions[..3]).is_err(), "a.y would get nothing");
}

#[tokio::test]
async fn a_deletion_without_a_key_removes_one_equal_row_or_marks_the_table() {
    let lake = Lake::new();
    let mut task = lake.task(0, &[], &[]).await;
    task.write("1a 1a 1a 1b").await;
    task.write("~1a 2a 2a ~2a").await;
    assert_eq!(task.target.settle(FlushMode::Due).await.unwrap().len(), 2);
    task.commit("~1a ~2a").await;
    assert_eq!((lake.rows(), task.target.take_stale().len()), ("1a 1b".to_owned(), 0));

    task.commit("~2a").await;
    assert_eq!(task.target.take_stale().len(), 1);
    assert_eq!(lake.task(0, &[], &[]).await.target.take_stale().len(), 1, "the next task learns of it, too");
}
