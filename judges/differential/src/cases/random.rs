//! Random requests from a seed: of any structure, with existing and missing names; and requests of scripts with changed
//! bytes.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf, Bytes};
use ottla_wire::api::ApiKey;
use ottla_wire::api::add_partitions_to_txn::AddPartitionsToTxnRequest;
use ottla_wire::api::add_raft_voter::AddRaftVoterRequest;
use ottla_wire::api::create_partitions::CreatePartitionsRequest;
use ottla_wire::api::describe_topic_partitions::DescribeTopicPartitionsRequest;
use ottla_wire::api::join_group::JoinGroupRequest;
use ottla_wire::protocol::consumer_subscription::ConsumerProtocolSubscription;
use ottla_wire::schema::{Field, StructSchema, Type};
use ottla_wire::{ErrorCode, Message};
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value, json};

use crate::answer::Answer;
use crate::explained::{ALTERED, RANDOM};
use crate::finding::Finding;
use crate::play::{Play, Stage};
use crate::request::{self, default};

/// How long to wait for an answer. Changed bytes may well ask a node to wait.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Requests that could damage the node, or break the requests after them.
const NEVER: &[ApiKey] = &[ApiKey::UnregisterBroker, ApiKey::UpdateFeatures];

/// Sends the request that `seed` gives for this case.
pub(crate) fn play(
    stage: &mut Stage<'_>,
    wanted: &[ApiKey],
    seed: u64,
    case: u64,
    number: usize,
) -> anyhow::Result<Vec<Finding>> {
    let mut random = ChaCha8Rng::seed_from_u64(seed ^ case.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let served: Vec<ApiKey> = wanted
        .iter()
        .copied()
        .filter(|api| !NEVER.contains(api) && stage.pair.versions(*api).is_some())
        .collect();
    let Some(api) = pick(&mut random, &served).copied() else { return Ok(Vec::new()) };
    if random.random_bool(0.5) {
        altered_request(stage, &mut random, api, number)
    } else {
        random_request(stage, &mut random, api, number)
    }
}

fn pick<'v, T>(random: &mut impl Rng, values: &'v [T]) -> Option<&'v T> {
    (!values.is_empty()).then(|| &values[random.random_range(0..values.len())])
}

/// Sends a request of a script with some changed bytes.
fn altered_request(
    stage: &mut Stage<'_>,
    random: &mut ChaCha8Rng,
    api: ApiKey,
    number: usize,
) -> anyhow::Result<Vec<Finding>> {
    let samples: Vec<_> = stage.samples.iter().filter(|sample| sample.api == api).cloned().collect();
    let Some(sample) = pick(random, &samples) else { return Ok(Vec::new()) };
    let mut body = sample.body.to_vec();
    alter(random, &mut body);
    let is_left_out = match api {
        ApiKey::AddPartitionsToTxn => repeats_transaction(&body, sample.version),
        ApiKey::JoinGroup => breaks_group(&body, sample.version),
        ApiKey::CreatePartitions => creates_too_many_partitions(&body, sample.version),
        ApiKey::AddRaftVoter => has_unnamed_listener(&body, sample.version),
        ApiKey::DescribeTopicPartitions => overflows_cursor(&body, sample.version),
        _ => false,
    };
    if is_left_out {
        return Ok(Vec::new());
    }
    let mut play = Play::new(stage, ALTERED, (api, sample.version), number);
    play.timeout = ANSWER_TIMEOUT;
    let answers = play.ask_bytes(api, sample.version, &body)?;
    // A changed timeout may be so short that it expires on only one of the nodes.
    let is_late = answers.iter().any(|answer| has_error(answer.field(""), ErrorCode::RequestTimedOut));
    if is_late || has_kafka_failed(api, &answers) {
        return Ok(Vec::new());
    }
    Ok(findings_of(play, api, body.escape_ascii()))
}

/// Whether a broker's request names a transaction twice. Apache Kafka then uses the partitions of the last one for
/// both.
fn repeats_transaction(body: &[u8], version: i16) -> bool {
    let request = AddPartitionsToTxnRequest::decode_prefix(&mut Bytes::copy_from_slice(body), version);
    request.is_ok_and(|request| {
        has_duplicates(request.transactions.iter().map(|transaction| transaction.transactional_id.as_str()))
    })
}

fn has_duplicates<'n>(names: impl IntoIterator<Item = &'n str>) -> bool {
    let mut seen = BTreeSet::new();
    !names.into_iter().all(|name| seen.insert(name))
}

/// Whether a member joins with unreadable metadata or with a protocol named twice. Apache Kafka can fail halfway on
/// these and then keeps the broken group for ever, which shows in every list of groups.
fn breaks_group(body: &[u8], version: i16) -> bool {
    let request = JoinGroupRequest::decode_prefix(&mut Bytes::copy_from_slice(body), version);
    request.is_ok_and(|request| {
        has_duplicates(request.protocols.iter().map(|protocol| protocol.name.as_str()))
            || !request.protocols.iter().all(|protocol| is_subscription(protocol.metadata.clone()))
    })
}

/// Whether a request asks for so many partitions that Apache Kafka runs out of memory before it can refuse.
fn creates_too_many_partitions(body: &[u8], version: i16) -> bool {
    const PARTITIONS_MAX: i32 = 10_000;
    let request = CreatePartitionsRequest::decode_prefix(&mut Bytes::copy_from_slice(body), version);
    request.is_ok_and(|request| request.topics.iter().any(|topic| topic.count > PARTITIONS_MAX))
}

/// Whether a new voter has a listener without a name, on which the process of Apache Kafka 4.4.0 ends.
fn has_unnamed_listener(body: &[u8], version: i16) -> bool {
    let request = AddRaftVoterRequest::decode_prefix(&mut Bytes::copy_from_slice(body), version);
    request.is_ok_and(|request| {
        request.listeners.iter().any(|listener| listener.name.chars().all(|letter| letter <= ' '))
    })
}

/// Whether the sum of a cursor's partition and the page size can overflow. Apache Kafka then returns a negative cursor.
fn overflows_cursor(body: &[u8], version: i16) -> bool {
    let request = DescribeTopicPartitionsRequest::decode_prefix(&mut Bytes::copy_from_slice(body), version);
    request.is_ok_and(|request| {
        let page = request.response_partition_limit.clamp(1, 2000);
        request.cursor.is_some_and(|cursor| cursor.partition_index.checked_add(page).is_none())
    })
}

/// Whether Apache Kafka has failed, so that its answer is no reference: an uncaught exception becomes UNKNOWN_SERVER_ERROR. After one
/// in the controller, such as for an unknown operation in IncrementalAlterConfigs, its quorum also has no leader for a moment.
/// Our node must still answer.
fn has_kafka_failed(api: ApiKey, [kafka, other]: &[Answer; 2]) -> bool {
    let is_of_quorum = [ApiKey::AddRaftVoter, ApiKey::RemoveRaftVoter, ApiKey::DescribeQuorum].contains(&api);
    let has_resigned = is_of_quorum && has_error(kafka.field(""), ErrorCode::NotLeaderOrFollower);
    (has_resigned || has_error(kafka.field(""), ErrorCode::UnknownServerError)) && other.field("").is_object()
}

/// The findings of a request. It is printed with them, since a repetition of the run takes minutes.
fn findings_of(play: Play<'_, '_>, api: ApiKey, request: impl std::fmt::Display) -> Vec<Finding> {
    if !play.findings.is_empty() {
        eprintln!("the answers differ for {api} {request}");
    }
    play.findings
}

/// Subscriptions of a future version are read as the latest known one.
fn is_subscription(mut metadata: Bytes) -> bool {
    metadata.try_get_i16().is_ok_and(|version| {
        let version = version.min(ConsumerProtocolSubscription::VALID.last);
        ConsumerProtocolSubscription::decode_prefix(&mut metadata, version).is_ok()
    })
}

/// Whether an answer has this error in any field.
fn has_error(answer: &Value, error: ErrorCode) -> bool {
    match answer {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| name == "errorCode" && *value == error.number() || has_error(value, error)),
        Value::Array(values) => values.iter().any(|value| has_error(value, error)),
        _ => false,
    }
}

fn alter(random: &mut ChaCha8Rng, body: &mut Vec<u8>) {
    if body.is_empty() {
        return;
    }
    let at = random.random_range(0..body.len());
    match random.random_range(0..5) {
        0 => body[at] ^= 1 << random.random_range(0..8),
        1 => body[at] = random.random(),
        2 => body.truncate(at),
        3 => body.insert(at, random.random()),
        _ => drop(body.remove(at)),
    }
}

/// Sends a request with random fields.
fn random_request(
    stage: &mut Stage<'_>,
    random: &mut ChaCha8Rng,
    api: ApiKey,
    number: usize,
) -> anyhow::Result<Vec<Finding>> {
    let (Some(versions), Some(definition)) = (stage.pair.versions(api), api.api()) else {
        return Ok(Vec::new());
    };
    let version = random.random_range(versions.first..=versions.last);
    let body = fields(random, definition.request.root, version);
    let transactions = body["transactions"].as_array().into_iter().flatten();
    let mut listeners = body["listeners"].as_array().into_iter().flatten();
    if has_duplicates(transactions.filter_map(|transaction| transaction["transactionalId"].as_str()))
        || api == ApiKey::AddRaftVoter && listeners.any(|listener| listener["name"] == "")
    {
        // As for changed requests.
        return Ok(Vec::new());
    }
    let mut play = Play::new(stage, RANDOM, (api, version), number);
    play.timeout = ANSWER_TIMEOUT;
    let answers = play.ask(api, body.clone())?;
    Ok(if has_kafka_failed(api, &answers) { Vec::new() } else { findings_of(play, api, body) })
}

fn fields(random: &mut ChaCha8Rng, schema: &StructSchema, version: i16) -> Value {
    let fields = schema.fields.iter().filter(|field| field.versions.contains(version));
    Value::Object(
        fields
            .map(|field| (field.name.to_owned(), self::field(random, field, version)))
            .collect::<Map<_, _>>(),
    )
}

fn field(random: &mut ChaCha8Rng, field: &Field, version: i16) -> Value {
    // Null records have a script of their own: Apache Kafka never answers them.
    if field.nullable.contains(version) && field.name != "records" && random.random_bool(0.2) {
        return Value::Null;
    }
    match field.name {
        // Timeouts and amounts of work are limited.
        "timeoutMs" => json!(5000),
        name if name.ends_with("Ms") => json!(random.random_range(0..20)),
        "minBytes" => json!(0),
        "maxBytes" | "partitionMaxBytes" => json!(random.random_range(0..1000)),
        "allowAutoTopicCreation" => json!(false),
        "isolationLevel" => json!(random.random_range(0..2)),
        "acks" => json!([1, -1, 2][random.random_range(0..3)]),
        "numPartitions" | "count" => json!(random.random_range(-1..4)),
        _ if random.random_bool(0.3) => default(field, version),
        _ => value(random, field.ty, version),
    }
}

fn value(random: &mut ChaCha8Rng, ty: Type, version: i16) -> Value {
    const NUMBERS: [i64; 9] = [-1, 0, 0, 1, 1, 2, 5, i64::MAX, i64::MIN];
    const TEXTS: [&str; 10] = [
        "",
        "drawn",
        "drawn@",
        "a b",
        "größe",
        "1",
        "__cluster_metadata",
        "retention.ms",
        "consumer",
        "range",
    ];
    let number = NUMBERS[random.random_range(0..NUMBERS.len())];
    match ty {
        Type::Bool => json!(random.random_bool(0.5)),
        Type::Int8 => json!(number.clamp(i8::MIN.into(), i8::MAX.into())),
        Type::Int16 => json!(number.clamp(i16::MIN.into(), i16::MAX.into())),
        Type::Int32 => json!(number.clamp(i32::MIN.into(), i32::MAX.into())),
        Type::Int64 => json!(number),
        Type::String => json!(TEXTS[random.random_range(0..TEXTS.len())]),
        Type::Struct(schema) => fields(random, schema, version),
        Type::Array(element) => {
            let len = random.random_range(0..3);
            (0..len).map(|_| value(random, *element, version)).collect()
        }
        other => request::zero(other, version),
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::APIS;

    use super::*;

    #[test]
    fn all_random_requests_can_be_encoded() {
        let mut random = ChaCha8Rng::seed_from_u64(7);
        for api in APIS {
            for version in api.request.valid.iter() {
                let body = fields(&mut random, api.request.root, version);
                request::encode(api.key, version, 1, &body).unwrap();
            }
        }
    }

    #[test]
    fn seed_determines_requests() {
        let draw = || {
            let mut random = ChaCha8Rng::seed_from_u64(5);
            let mut body = b"a body".to_vec();
            alter(&mut random, &mut body);
            (body, fields(&mut random, ApiKey::Fetch.api().unwrap().request.root, 4))
        };
        assert_eq!(draw(), draw());
    }
}
