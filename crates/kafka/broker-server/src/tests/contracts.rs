//! Produce requests to topics with a contract.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ottla_broker::contracts::TopicContract;
use ottla_broker::testing::{NOW, Rig, TOPIC};
use ottla_contract::{CatchUp, Registered, SchemaSource, SchemaType, Wanted};
use ottla_record::{BatchBuilder, BatchSettings, Compressor, Header, NewRecord, Offset, ProducerId};
use ottla_wire::api::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use ottla_wire::api::{ApiKey, ResponseBody};
use ottla_wire::{ErrorCode, KafkaString};

use crate::testing::Requests;

const SCHEMA: &str = r#"{"type": "object", "properties": {"n": {"type": "integer"}}}"#;
const GOOD: &[u8] = b"\0\0\0\0\x01{\"n\": 1}";
const BAD: &[u8] = b"\0\0\0\0\x01{\"n\": true}";

/// Has the schema 1 of the topic's values and the schema 2 of another subject, once it has caught up. An earlier context has an
/// id 1, too.
#[derive(Default)]
struct Registry {
    is_down: AtomicBool,
    catch_ups: AtomicUsize,
}

impl SchemaSource for Registry {
    fn find(&self, wanted: &Wanted) -> Option<Arc<[Registered]>> {
        let schema = |id, subject: &str, text: &str| {
            Registered::new(
                id,
                [format!("{subject}-value")].into(),
                SchemaType::Json,
                text.to_owned(),
                Ok(Vec::new()),
            )
        };
        match wanted {
            _ if self.catch_ups.load(Ordering::Relaxed) == 0 => None,
            Wanted::Id(1) => Some([schema(1, "other", "false"), schema(1, TOPIC, SCHEMA)].into()),
            Wanted::Latest(_) => Some([schema(1, TOPIC, SCHEMA)].into()),
            Wanted::Id(2) => Some([schema(2, "other", SCHEMA)].into()),
            _ => None,
        }
    }

    fn catch_up(&self) -> CatchUp {
        let is_down = self.is_down.load(Ordering::Relaxed);
        self.catch_ups.fetch_add((!is_down).into(), Ordering::Relaxed);
        Box::pin(std::future::ready(if is_down { Err("no leader".to_owned()) } else { Ok(()) }))
    }
}

fn rig(needs_id: bool, contract: &str) -> (Rig, Arc<Registry>) {
    let (rig, registry) = (Rig::new(), Arc::<Registry>::default());
    let mut config = rig.broker.config.topic_defaults.clone();
    (config.confluent_value_schema_validation, config.value_contract) = (needs_id, contract.to_owned());
    rig.create_topic_with(1, |settings| settings.contract = TopicContract::new(TOPIC, &config).map(Arc::new));
    rig.broker.contracts.set_source(registry.clone());
    (rig, registry)
}

/// An empty value stands for null.
fn request(settings: BatchSettings, values: &[&[u8]]) -> ProduceRequest {
    let mut builder = BatchBuilder::new(settings);
    for value in values {
        let value = Some(*value).filter(|value| !value.is_empty());
        builder.append(&NewRecord { timestamp: NOW, key: Some(b"key"), value, headers: &[] }).unwrap();
    }
    let records = Some(builder.build(&mut Compressor::new()).unwrap().into());
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic =
        TopicProduceData { name: KafkaString::from_static(TOPIC), partition_data, ..Default::default() };
    ProduceRequest { acks: -1, timeout_ms: 1000, topic_data: vec![topic], ..Default::default() }
}

async fn produce(rig: &Rig, values: &[&[u8]]) -> PartitionProduceResponse {
    send(rig, &request(BatchSettings::default(), values)).await
}

async fn send(rig: &Rig, request: &ProduceRequest) -> PartitionProduceResponse {
    let ResponseBody::Produce(response) = rig.ask(ApiKey::Produce, 12, request).await else { panic!() };
    response.responses[0].partition_responses[0].clone()
}

fn causes(response: &PartitionProduceResponse) -> Vec<(i32, &str)> {
    assert_eq!(response.error_code, ErrorCode::InvalidRecord.number());
    let errors = response.record_errors.iter();
    errors.map(|error| (error.batch_index, error.batch_index_error_message.as_deref().unwrap())).collect()
}

#[tokio::test]
async fn known_schema_is_read_once() {
    let (rig, registry) = rig(false, "enforce");
    for offset in [0, 3] {
        assert_eq!(produce(&rig, &[GOOD, b"", b"{}"]).await.base_offset, offset);
    }
    assert_eq!(registry.catch_ups.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn refusal_names_record_and_field() {
    let (rig, _) = rig(false, "enforce");
    let response = produce(&rig, &[GOOD, BAD, GOOD]).await;
    let [(1, cause), (1, _)] = causes(&response)[..] else { panic!("{response:?}") };
    assert!(cause.starts_with("the value breaks the schema 1: field 'n'"), "{cause}");
    assert_eq!(rig.partition(0).high_watermark(), Offset(0));
    let breaches = rig.partition(0).topic().breaches.all();
    assert_eq!((breaches.len(), breaches[0].cause.as_str(), breaches[0].is_refused), (1, cause, true));
}

#[tokio::test]
async fn check_of_ids_ignores_content() {
    let (rig, _) = rig(true, "off");
    assert_eq!(produce(&rig, &[GOOD, BAD]).await.error_code, 0);
    let response = produce(&rig, &[GOOD, b"\0\0\0\0\x02{}", b"\0\0\0\0\x03{}", b"{}"]).await;
    let other_subject =
        format!("the value has the schema 2, which is not a version of the subject {TOPIC}-value");
    let expected = [
        (1, other_subject.as_str()),
        (2, "the value has the schema id 3, which is not in the schema registry"),
        (3, "the value has no schema id: write it with a serializer of the schema registry"),
    ];
    assert_eq!(causes(&response), expected);
}

#[tokio::test]
async fn header_overrides_id_that_has_passed() {
    let (rig, _) = rig(true, "off");
    let guid = [&[1][..], &[7; 16]].concat();
    let mut builder = BatchBuilder::new(BatchSettings::default());
    for key in [&b"trace"[..], b"trace", b"__value_schema_id"] {
        let headers = &[Header { key, value: Some(&guid) }];
        builder.append(&NewRecord { timestamp: NOW, key: None, value: Some(GOOD), headers }).unwrap();
    }
    let mut request = request(BatchSettings::default(), &[GOOD]);
    request.topic_data[0].partition_data[0].records =
        Some(builder.build(&mut Compressor::new()).unwrap().into());
    let response = send(&rig, &request).await;
    let [(2, cause), (2, _)] = causes(&response)[..] else { panic!("{response:?}") };
    assert!(cause.starts_with("the value has the schema GUID 0707"), "{cause}");
}

#[tokio::test]
async fn warning_stores_and_counts() {
    let (rig, _) = rig(false, "warn");
    assert_eq!(produce(&rig, &[BAD, GOOD, BAD]).await.error_code, 0);
    let partition = rig.partition(0);
    assert_eq!(partition.high_watermark(), Offset(3));
    assert_eq!(partition.topic().metrics.contract_warned_records.value(), 2);
    let breaches = partition.topic().breaches.all();
    assert_eq!((breaches.len(), breaches[0].records, breaches[0].is_refused), (1, 2, false));
}

#[tokio::test(start_paused = true)]
async fn unreadable_schemas_make_producer_retry() {
    let (rig, registry) = rig(false, "enforce");
    registry.is_down.store(true, Ordering::Relaxed);
    let response = produce(&rig, &[GOOD]).await;
    assert_eq!(response.error_code, ErrorCode::NotEnoughReplicas.number());
    assert_eq!(response.error_message.as_deref(), Some("the contract cannot be checked now: no leader"));
    registry.is_down.store(false, Ordering::Relaxed);
    tokio::time::advance(ottla_broker::contracts::PAUSE).await;
    assert_eq!(produce(&rig, &[GOOD]).await.base_offset, 0);
}

#[tokio::test]
async fn unreadable_schemas_do_not_stop_warning_topic() {
    let (rig, registry) = rig(false, "warn");
    registry.is_down.store(true, Ordering::Relaxed);
    assert_eq!(produce(&rig, &[GOOD]).await.error_code, 0);
    assert_eq!(rig.partition(0).topic().breaches.all()[0].cause, "the record was not checked: no leader");
}

#[tokio::test]
async fn batch_stored_before_contract_is_not_refused() {
    let (rig, _) = rig(false, "enforce");
    let settings = BatchSettings {
        producer_id: ProducerId(7),
        producer_epoch: 0,
        base_sequence: 0,
        ..Default::default()
    };
    let request = request(settings, &[GOOD, BAD]);
    rig.append_batch(0, request.topic_data[0].partition_data[0].records.as_ref().unwrap());
    let response = send(&rig, &request).await;
    assert_eq!(
        (response.error_code, response.base_offset, rig.partition(0).high_watermark()),
        (0, 0, Offset(2))
    );
}

#[tokio::test(start_paused = true)]
async fn second_batch_does_not_overtake_unchecked_first() {
    let (rig, registry) = rig(false, "enforce");
    let code = async |base_sequence, value| {
        let settings = BatchSettings {
            producer_id: ProducerId(7),
            producer_epoch: 0,
            base_sequence,
            ..Default::default()
        };
        ErrorCode::from(send(&rig, &request(settings, &[value])).await.error_code)
    };
    registry.is_down.store(true, Ordering::Relaxed);
    assert_eq!(code(0, GOOD).await, ErrorCode::NotEnoughReplicas);
    // A null value needs no schema.
    assert_eq!(code(1, b"").await, ErrorCode::NotLeaderOrFollower);
    registry.is_down.store(false, Ordering::Relaxed);
    tokio::time::advance(ottla_broker::contracts::PAUSE).await;
    assert_eq!([code(0, GOOD).await, code(1, b"").await], [ErrorCode::None; 2]);
    assert_eq!(rig.partition(0).high_watermark(), Offset(2));
}

#[tokio::test]
async fn waiting_batch_outlives_its_connection() {
    let (rig, _) = rig(false, "enforce");
    drop(rig.start(
        ApiKey::Produce,
        12,
        &ProduceRequest { acks: 0, ..request(BatchSettings::default(), &[GOOD]) },
    ));
    tokio::task::yield_now().await;
    assert_eq!(rig.partition(0).high_watermark(), Offset(1));
}
