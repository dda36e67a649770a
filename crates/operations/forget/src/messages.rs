//! Requests about orders, and their responses.
//!
//! Like those about mirrors they travel in a tagged field of an IncrementalAlterConfigs request without resources. Apache Kafka and
//! earlier releases answer without the field.

use std::collections::BTreeMap;

use ottla_record::{LeaderEpoch, Offset, Timestamp};
use ottla_wire::api::incremental_alter_configs::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{DecodeError, EncodeError, ErrorCode, KafkaString, Message, Struct, Uuid};

use crate::{Entry, Offsets, Order, PartitionId, Run};

/// The version of IncrementalAlterConfigs that has tagged fields.
pub const CARRIER_VERSION: i16 = 1;

/// The tag of the field, far above Kafka's own: "eras".
const TAG: u32 = 0x6572_6173;

/// The tag of the field with the [`Notes`], beside that of the request or the response.
const NOTES_TAG: u32 = TAG + 1;

/// What the commands of orders have not reached or checked. Earlier releases ignore them.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct Notes {
    /// The orders that have some.
    pub orders: Vec<OrderNotes>,
}

/// The notes of one order.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct OrderNotes {
    /// The order.
    pub order_id: Uuid,
    /// Lines for the receipt.
    pub text: KafkaString,
}

impl Notes {
    /// The notes of these orders.
    pub fn new<'a>(notes: impl IntoIterator<Item = (Uuid, &'a str)>) -> Self {
        let of_order = |(order_id, text): (Uuid, &str)| {
            Some(OrderNotes { order_id, text: Entry::of_notes(text)?.value.into() })
        };
        Self { orders: notes.into_iter().filter_map(of_order).collect() }
    }

    /// Those of one order.
    pub fn of(&self, order_id: Uuid) -> &str {
        self.orders.iter().find(|notes| notes.order_id == order_id).map_or("", |notes| notes.text.as_str())
    }

    /// Adds them to the fields of a carrier.
    pub fn attach(&self, fields: &mut UnknownTaggedFields) {
        if let (false, Ok(bytes)) = (self.orders.is_empty(), self.to_bytes(0)) {
            fields.insert(NOTES_TAG, bytes);
        }
    }

    /// The notes in the fields of a carrier.
    pub fn within(fields: &UnknownTaggedFields) -> Self {
        fields.carried(NOTES_TAG).and_then(Result::ok).unwrap_or_default()
    }
}

/// A request of `ottla forget`.
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ErasureRequest {
    /// [`Self::STATUS`], [`Self::STORE`] or [`Self::CHECK`].
    pub action: i8,
    /// The order. A status needs only its id, or zero for all orders.
    pub order: OrderData,
}

/// An [`Order`] in a message.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct OrderData {
    /// Its id.
    pub id: Uuid,
    /// Who gave it. The server fills it in, unless a restore holds its topics.
    pub principal: KafkaString,
    /// When it was stored. The server fills it in likewise.
    pub time_ms: i64,
    /// Its records.
    pub partitions: Vec<PartitionData>,
}

/// The records of an order in one partition.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct PartitionData {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
    /// The records.
    pub runs: Vec<RunData>,
}

/// A [`Run`] in a message.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct RunData {
    /// The leader epoch of the batches.
    pub leader_epoch: i32,
    /// The first offset.
    pub first: i64,
    /// The last offset.
    pub last: i64,
}

/// The response to an [`ErasureRequest`].
#[derive(Clone, Debug, PartialEq, Message)]
#[message(data, valid = "0", flexible = "none")]
pub struct ErasureResponse {
    /// The error of the whole request.
    pub error_code: i16,
    /// Its cause and remedy.
    pub error_message: KafkaString,
    /// The orders that were asked for, as far as this broker knows them. A list has the parts that the caller may describe; one order is whole or absent.
    pub orders: Vec<OrderData>,
    /// For each of these orders, the replicas of this broker.
    pub replicas: Vec<ReplicaReport>,
}

/// How far one replica has come with one order.
#[derive(Clone, Debug, PartialEq, Struct)]
pub struct ReplicaReport {
    /// The order.
    pub order_id: Uuid,
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub partition: i32,
    /// The files of the broker's log directories.
    pub local: Progress,
    /// The partition's remote tier, and the broker's cache of it. Done if there is none.
    pub remote: Progress,
}

/// Whether a part of a replica is done.
#[derive(Clone, Debug, PartialEq, Eq, Struct)]
pub struct Progress {
    /// Whether no file of this part has the records.
    pub is_done: bool,
    /// Whether it cannot go on without an operator.
    pub has_failed: bool,
    /// What it waits for, or why it has failed.
    pub cause: KafkaString,
}

impl Progress {
    /// No file has the records.
    pub fn done() -> Self {
        Self { is_done: true, ..Self::default() }
    }

    /// It will go on by itself.
    pub fn waiting(cause: impl std::fmt::Display) -> Self {
        Self { cause: format!("{:.1000}", cause.to_string()).into(), ..Self::default() }
    }

    /// It needs an operator.
    pub fn failed(cause: impl std::fmt::Display) -> Self {
        Self { has_failed: true, ..Self::waiting(cause) }
    }
}

impl ReplicaReport {
    /// Whether both parts are done.
    pub fn is_done(&self) -> bool {
        self.local.is_done && self.remote.is_done
    }
}

impl From<&Order> for OrderData {
    fn from(order: &Order) -> Self {
        let run =
            |run: Run| RunData { leader_epoch: run.leader_epoch.0, first: run.first.0, last: run.last.0 };
        let partition = |(id, offsets): (&PartitionId, &Offsets)| PartitionData {
            topic_id: id.topic_id,
            partition: id.partition,
            runs: offsets.stored_runs().map(run).collect(),
        };
        Self {
            id: order.id,
            principal: order.principal.as_str().into(),
            time_ms: order.time.0,
            partitions: order.partitions.iter().map(partition).collect(),
        }
    }
}

impl From<&OrderData> for Order {
    fn from(data: &OrderData) -> Self {
        let mut runs = BTreeMap::<PartitionId, Vec<Run>>::new();
        for part in &data.partitions {
            let id = PartitionId { topic_id: part.topic_id, partition: part.partition };
            runs.entry(id).or_default().extend(part.runs.iter().map(|run| Run {
                leader_epoch: LeaderEpoch(run.leader_epoch),
                first: Offset(run.first),
                last: Offset(run.last),
            }));
        }
        let partitions = runs.into_iter().map(|(id, runs)| (id, Offsets::from_iter(runs))).collect();
        Self { id: data.id, principal: data.principal.to_string(), time: Timestamp(data.time_ms), partitions }
    }
}

impl ErasureRequest {
    /// The broker that gets it answers with orders, and with the state of its replicas.
    pub const STATUS: i8 = 0;
    /// The controller stores the order, and answers with it.
    pub const STORE: i8 = 1;
    /// As [`Self::STORE`], but nothing is stored.
    pub const CHECK: i8 = 2;

    /// Asks for the status of one order, or of all.
    pub fn status(id: Option<Uuid>) -> Self {
        Self {
            action: Self::STATUS,
            order: OrderData { id: id.unwrap_or(Uuid::ZERO), ..OrderData::default() },
        }
    }

    /// The request of Kafka's protocol that carries this one.
    ///
    /// # Errors
    ///
    /// If a text is longer than 32,767 bytes.
    pub fn wrap(&self) -> Result<IncrementalAlterConfigsRequest, EncodeError> {
        let unknown_tagged_fields = UnknownTaggedFields::carrying(TAG, self)?;
        Ok(IncrementalAlterConfigsRequest { unknown_tagged_fields, ..Default::default() })
    }

    /// The request in a request of Kafka's protocol, if there is one.
    pub fn within(carrier: &IncrementalAlterConfigsRequest) -> Option<Result<Self, DecodeError>> {
        carrier.unknown_tagged_fields.carried(TAG)
    }
}

impl ErasureResponse {
    /// A refusal.
    pub fn error(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        let error_message = format!("{:.4000}", message.to_string()).into();
        Self { error_code: code.number(), error_message, ..Self::default() }
    }

    /// Its orders.
    ///
    /// # Errors
    ///
    /// With the message of a refusal.
    pub fn into_orders(self) -> Result<Vec<Order>, String> {
        match self.error_code {
            0 => Ok(self.orders.iter().map(Order::from).collect()),
            _ => Err(self.error_message.to_string()),
        }
    }

    /// The response of Kafka's protocol that carries this one.
    pub fn wrap(&self) -> IncrementalAlterConfigsResponse {
        let field = |response: &Self| UnknownTaggedFields::carrying(TAG, response);
        let fields = field(self).or_else(|error| field(&Self::error(ErrorCode::UnknownServerError, error)));
        IncrementalAlterConfigsResponse {
            unknown_tagged_fields: fields.unwrap_or_default(),
            ..Default::default()
        }
    }

    /// The response in a response of Kafka's protocol. `None` if the node does not know orders.
    pub fn within(carrier: &IncrementalAlterConfigsResponse) -> Option<Self> {
        let response = carrier.unknown_tagged_fields.carried(TAG)?;
        Some(response.unwrap_or_else(|error| Self::error(ErrorCode::UnsupportedVersion, error)))
    }
}
