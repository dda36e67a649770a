//! Where a sink goes on: as a table, and against a node in this process.

use std::ops::Range;

use ottla_client::admin::{CreateTopicsOptions, NewTopic, TopicSelector};
use ottla_client::producer::ProducerRecord;
use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, ConnectorKind, ConnectorStatuses, Progress, Refused, Sink, SinkOffsets,
    StartTask, Work,
};
use ottla_connect_data::SinkRecord;
use ottla_connect_data::topics::Settings;
use ottla_wire::Uuid;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::start::unmarked;
use super::*;
use crate::runtime::task::Order;
use crate::runtime::testing::TestWorker;

const SHIFT: i64 = 1_000_000_000_000;

fn id(number: u8) -> Uuid {
    Uuid([number; 16])
}

fn mark(number: u8) -> TopicMark {
    TopicMark { id: id(number), origin: id(number) }
}

/// The topic 2. Its origin is the topic 1, with what follows the id in `ottla.origin`.
fn topic(origin: Option<&str>) -> TopicIdentity {
    let origin = origin.and_then(|ends| ottla_mirror::origin::Origin::parse(&format!("{}{ends}", id(1))));
    TopicIdentity { id: id(2), partitions: 2, origin }
}

fn position(cluster: &str, topic: u8) -> SinkPosition {
    let (cluster, mark) = (cluster.to_owned(), mark(topic).to_string());
    SinkPosition { cluster, mark, offset: 20, first_partitions: 1, shifts: Shifts::default() }
}

/// The offset, its note, and the first offset that is shifted.
fn started(known: Known<'_>) -> (Option<i64>, String, Option<i64>) {
    let start = known.start();
    (start.offset, start.note, start.added.map(|added| start.position.shifts.undo(added)))
}

#[test]
fn start_in_partition_0_of_topic_2() {
    let (old, current) = (marked("note", mark(1)), marked("note", mark(2)));
    let (here, elsewhere) =
        (|topic| Some(position("here", topic)), |topic| Some(position("elsewhere", topic)));
    for (case, origin, stored, committed, expected) in [
        ("new sink", None, None, None, (None, "", None)),
        ("earlier release", None, None, Some((7, "note")), (Some(7), "note", None)),
        ("same topic", None, here(2), Some((25, &*current)), (Some(25), "note", None)),
        ("offsets were reset", None, here(2), None, (None, "", None)),
        ("created again", None, here(1), None, (Some(0), "", Some(0))),
        ("late commit for the old topic", None, here(1), Some((25, &*old)), (Some(0), "", Some(0))),
        ("user's offset in the new topic", None, here(1), Some((3, "")), (Some(3), "", Some(0))),
        ("restored", Some(":30/30"), here(1), None, (Some(20), "", Some(30))),
        ("restored with the group", Some(":30/30"), here(1), Some((10, &*old)), (Some(20), "", Some(30))),
        (
            "restored from an older backup",
            Some(":15/30"),
            here(1),
            Some((10, &*old)),
            (Some(15), "", Some(15)),
        ),
        ("mirror", Some(""), elsewhere(1), Some((10, &*old)), (Some(10), "note", Some(10))),
        ("mirror without an origin", None, elsewhere(1), Some((10, &*old)), (Some(10), "note", Some(10))),
        ("the same without states", None, None, Some((10, &*old)), (Some(10), "note", None)),
        ("other cluster without offsets", None, elsewhere(1), None, (Some(0), "", Some(0))),
    ] {
        let (topic, stored) = (&topic(origin), stored.as_ref());
        let offset_use = OffsetUse::Records;
        let known = Known {
            cluster: "here",
            topic,
            partition: 0,
            committed,
            stored,
            sibling: None,
            offset_use,
            copied_end: None,
        };
        assert_eq!(started(known), (expected.0, expected.1.to_owned(), expected.2), "{case}");
    }
}

#[test]
fn files_are_shifted_from_the_first_record_that_is_read_again() {
    let (topic, stored) = (&topic(Some(":30/30")), Some(&position("here", 1)));
    let first = [OffsetUse::Files, OffsetUse::None].map(|offset_use| {
        started(Known {
            cluster: "here",
            topic,
            partition: 0,
            committed: None,
            stored,
            sibling: None,
            offset_use,
            copied_end: None,
        })
        .2
    });
    assert_eq!(first, [Some(20), None]);
}

#[test]
fn mirror_with_the_same_id_is_shifted_where_its_own_records_begin() {
    let (topic, stored, metadata) = (&topic(None), Some(&position("elsewhere", 2)), marked("note", mark(2)));
    for (case, offset, offset_use, expected, is_whole) in [
        ("records are missing", 100, OffsetUse::Records, (80, "", Some(80)), false),
        ("the same for a target without offsets", 100, OffsetUse::None, (80, "", None), false),
        ("planned failover", 70, OffsetUse::Records, (70, "note", Some(80)), true),
        ("the same for files", 70, OffsetUse::Files, (70, "note", Some(70)), true),
    ] {
        let (committed, copied_end) = (Some((offset, &*metadata)), Some(80));
        let known = Known {
            cluster: "here",
            topic,
            partition: 0,
            committed,
            stored,
            sibling: None,
            offset_use,
            copied_end,
        };
        assert_eq!(started(known), (Some(expected.0), expected.1.to_owned(), expected.2), "{case}");
        assert_eq!(known.start().is_whole_mirror, is_whole, "{case}");
    }
}

#[test]
fn only_added_partitions_overrule_auto_offset_reset() {
    let (topic, sibling, offset_use) = (&topic(None), Some(&position("here", 2)), OffsetUse::None);
    let offsets = [0, 1].map(|partition| {
        started(Known {
            cluster: "here",
            topic,
            partition,
            committed: None,
            stored: None,
            sibling,
            offset_use,
            copied_end: None,
        })
        .0
    });
    assert_eq!(offsets, [None, Some(0)]);
}

#[test]
fn mark_leaves_the_note_as_it_is() {
    for note in ["", "ottla.table.1 5 9 a=b"] {
        assert_eq!(unmarked(&marked(note, mark(1))), (note, Some(mark(1))));
        assert_eq!(unmarked(note), (note, None));
    }
}

/// What a sink does with the record that has this offset and value.
type Event = (&'static str, i64, String);

static EVENTS: Mutex<BTreeMap<String, mpsc::UnboundedSender<Event>>> = Mutex::new(BTreeMap::new());

/// Holds all records until it must not, as a sink for large files does.
struct HoldingSink {
    events: mpsc::UnboundedSender<Event>,
    held: Vec<SinkRecord>,
    holds: bool,
    progress: Progress,
}

impl HoldingSink {
    fn tell(&self, what: &'static str, records: &[SinkRecord]) {
        for record in records {
            let _ = self.events.send((
                what,
                record.offset,
                record.record.value.value.as_str().unwrap().to_owned(),
            ));
        }
    }
}

impl Sink for HoldingSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        self.tell("read", &records);
        self.held.extend(records);
        Box::pin(async { Ok(Vec::new()) })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        if !self.holds {
            let records = std::mem::take(&mut self.held);
            self.tell("written", &records);
            self.progress.handle_done(&records);
        }
        Box::pin(async { Ok(self.progress.offsets()) })
    }

    fn offset_use(&self) -> OffsetUse {
        OffsetUse::Records
    }

    fn stop_holding(&mut self) {
        self.holds = false;
    }
}

static SINKS: [BuiltIn; 1] = [BuiltIn {
    class: ConnectorClass {
        class: "Holding",
        kind: ConnectorKind::Sink,
        version: "1",
        keys: &[],
        needs_java: |_| None,
    },
    start: StartTask::Sink(|context| {
        let events = EVENTS.lock()[&context.connector].clone();
        let sink = HoldingSink { events, held: Vec::new(), holds: true, progress: Progress::default() };
        Box::pin(async { Ok(Box::new(sink) as Box<dyn Sink>) })
    }),
    checks: Checks::NONE,
}];

struct Scene {
    node: TestWorker,
    events: mpsc::UnboundedReceiver<Event>,
    name: &'static str,
    order: tokio::sync::watch::Sender<Order>,
    task: tokio::task::JoinHandle<()>,
}

impl Scene {
    /// A running sink of `orders`, unless `more` names other topics.
    async fn start(name: &'static str, more: &[(&str, &str)]) -> Self {
        let settings =
            [("connector.class", "Holding"), ("topics", "orders"), ("value.converter", "StringConverter")];
        let settings =
            settings.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let (sender, events) = mpsc::unbounded_channel();
        EVENTS.lock().insert(name.to_owned(), sender);
        let node = TestWorker::new(name, &SINKS, settings.collect::<Settings>()).await;
        let (task, order) = node.task();
        Self { node, events, name, order, task: tokio::spawn(Box::pin(task.run())) }
    }

    /// Waits until the topic of states has what `is_reached` looks for.
    async fn until(&self, is_reached: impl Fn(&ConnectorStatuses) -> bool + Sync) {
        let worker = &self.node.worker;
        let reached = async {
            while !worker.state.read().statuses.find(self.name).is_some_and(&is_reached) {
                worker.statuses.catch_up().await.unwrap();
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), reached).await.unwrap();
    }

    async fn until_warnings(&self, expected: &[&str]) {
        self.until(|known| known.tasks.get(&0).is_some_and(|task| task.warnings == expected)).await;
    }

    async fn delete(&self, topic: &'static str) {
        self.node.worker.admin.delete_topics(&[TopicSelector::Name(topic.into())]).await.unwrap();
    }

    async fn has_topic(&self, topic: &str) -> bool {
        topic_identity(&self.node.worker.admin, topic).await.unwrap().is_some()
    }

    /// A running sink that has read three records, whose topic is then deleted. Returns that topic's id, too.
    async fn after_deletion(name: &'static str) -> (Self, Uuid) {
        let mut scene = Self::start(name, &[]).await;
        scene.produce("old", 3).await;
        scene.expect("read", 0..3, "old").await;
        let id = topic_identity(&scene.node.worker.admin, "orders").await.unwrap().unwrap().id;
        scene.delete("orders").await;
        (scene, id)
    }

    /// Fails if a consumer has created the topic.
    async fn create(&self, origin: Option<String>) {
        let mut topic = NewTopic::new("orders", Some(1), None);
        topic.configs.extend(origin.map(|origin| ("ottla.origin".into(), origin.into())));
        let created =
            self.node.worker.admin.create_topics(&[topic], CreateTopicsOptions::default()).await.unwrap();
        assert!(created.values().all(Result::is_ok), "{created:?}");
    }

    /// With a new producer, which knows nothing of an earlier topic.
    async fn produce(&self, value: &str, count: usize) {
        let producer = self.node.worker.config.own().producer(&[]).unwrap();
        for _ in 0..count {
            producer
                .send(&ProducerRecord::value("orders", value.as_bytes()))
                .await
                .unwrap()
                .done()
                .await
                .unwrap();
        }
    }

    async fn expect(&mut self, what: &'static str, offsets: Range<i64>, value: &str) {
        for offset in offsets {
            let event = tokio::time::timeout(Duration::from_secs(120), self.events.recv()).await;
            assert_eq!(event.unwrap(), Some((what, offset, value.to_owned())));
        }
    }
}

#[tokio::test]
async fn topic_that_is_created_again_is_read_from_its_start_with_other_offsets() {
    let (mut scene, _) = Scene::after_deletion("anew").await;
    scene.create(None).await;
    scene.produce("new", 5).await;
    scene.expect("written", 0..3, "old").await;
    scene.expect("read", SHIFT..SHIFT + 5, "new").await;
}

#[tokio::test]
async fn restored_topic_goes_on_where_the_sink_was() {
    let (mut scene, id) = Scene::after_deletion("restored").await;
    scene.expect("written", 0..3, "old").await;
    scene.create(Some(format!("{id}:4"))).await;
    scene.produce("old", 4).await;
    scene.produce("new", 1).await;
    scene.expect("read", 3..4, "old").await;
    scene.expect("read", SHIFT + 4..SHIFT + 5, "new").await;
}

/// Lets a sink without records look at its topics often.
const QUICK: (&str, &str) = ("offset.flush.interval.ms", "100");

#[tokio::test]
async fn new_topic_is_created_once_and_stays_deleted_for_later_tasks() {
    let allowed = ("consumer.override.allow.auto.create.topics", "true");
    for (name, more) in [("default", QUICK), ("allowed", allowed)] {
        let mut scene = Scene::start(name, &[("topics", "fresh"), QUICK, more]).await;
        scene.until(|known| known.positions.contains_key(&("fresh".to_owned(), 0))).await;
        scene.order.send_replace(Order::Stop);
        (&mut scene.task).await.unwrap();
        scene.delete("fresh").await;
        let (task, _order) = scene.node.task();
        tokio::spawn(Box::pin(task.run()));
        scene
            .until_warnings(&["fresh was deleted. The sink waits until it is restored or created again"])
            .await;
        assert!(!scene.has_topic("fresh").await, "{name}");
    }
}

#[tokio::test]
async fn sink_that_may_not_create_its_topic_warns_until_it_exists() {
    let forbidden = ("consumer.override.allow.auto.create.topics", "false");
    let scene = Scene::start("forbidden", &[("topics", "orders,odrers"), QUICK, forbidden]).await;
    let warning = "odrers does not exist, and the sink waits for it. Create the topic, or correct its name in the setting topics";
    scene.until_warnings(&[warning]).await;
    assert!(!scene.has_topic("odrers").await);
    let topic = NewTopic::new("odrers", Some(1), None);
    scene.node.worker.admin.create_topics(&[topic], CreateTopicsOptions::default()).await.unwrap();
    scene.until_warnings(&[]).await;
}
