//! A cluster in memory that checks sequence numbers.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use ottla_record::{Batch, Decompressor, increment_sequence};
use ottla_wire::ErrorCode;
use ottla_wire::api::RequestBody;
use ottla_wire::api::init_producer_id::InitProducerIdResponse;
use ottla_wire::api::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use parking_lot::Mutex;

use crate::testing::{Answer, Asked, Nodes, metadata};

/// The fault of a request.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    Nothing,
    /// The connection closes before records are written.
    Lost,
    /// The connection closes after records are written.
    LostAnswer,
    /// Every partition returns this error.
    Refused(ErrorCode),
    /// There is no response.
    Silence,
}

/// How many batches of a producer a broker remembers for each partition.
const REMEMBERED: usize = 5;

/// The logs of a cluster of two brokers with topic `t`.
#[derive(Default)]
pub(super) struct Brokers {
    pub(super) logs: HashMap<i32, Vec<String>>,
    /// The next sequence number, by partition, producer id and epoch.
    sequences: HashMap<(i32, i64, i16), i32>,
    /// The batches that were written, by partition. The last ones are needed to detect duplicates.
    written: HashMap<i32, Vec<(i64, i16, i32, i64)>>,
    pub(super) faults: VecDeque<Fault>,
    pub(super) batch_bytes_max: usize,
    pub(super) leaders: Vec<i32>,
    pub(super) batches: usize,
    pub(super) epochs: Vec<i16>,
}

impl Brokers {
    pub(super) fn new(leaders: &[i32]) -> Arc<Mutex<Self>> {
        let brokers = Self { leaders: leaders.to_vec(), batch_bytes_max: usize::MAX, ..Self::default() };
        Arc::new(Mutex::new(brokers))
    }

    pub(super) fn answer(&mut self, asked: &Asked) -> Answer {
        let topic = [("t", &*self.leaders)];
        match &asked.body {
            RequestBody::Metadata(request) => {
                let is_asked = request.topics.as_ref().is_none_or(|topics| !topics.is_empty());
                metadata(2, if is_asked { &topic } else { &[] }).into()
            }
            RequestBody::InitProducerId(_) => {
                InitProducerIdResponse { producer_id: 7, ..InitProducerIdResponse::default() }.into()
            }
            RequestBody::Produce(request) => self.produce(i32::from(asked.port) - 9000, request),
            other => panic!("{other:?}"),
        }
    }

    fn produce(&mut self, broker: i32, request: &ProduceRequest) -> Answer {
        let fault = self.faults.pop_front().unwrap_or(Fault::Nothing);
        if fault == Fault::Lost {
            return Answer::Close;
        }
        let mut is_refused = false;
        let mut topic = TopicProduceResponse { name: "t".into(), ..TopicProduceResponse::default() };
        for data in request.topic_data.iter().flat_map(|topic| &topic.partition_data) {
            let bytes = data.records.as_ref().unwrap();
            let result = match fault {
                Fault::Refused(code) => Err(code),
                _ if self.leaders[data.index as usize] != broker => Err(ErrorCode::NotLeaderOrFollower),
                _ => self.append(data.index, bytes),
            };
            let mut response =
                PartitionProduceResponse { index: data.index, ..PartitionProduceResponse::default() };
            is_refused |= result.is_err();
            match result {
                Ok(base_offset) => response.base_offset = base_offset,
                Err(code) => response.error_code = code.number(),
            }
            topic.partition_responses.push(response);
        }
        if request.acks == 0 {
            return if is_refused { Answer::Close } else { Answer::Nothing };
        }
        match fault {
            Fault::LostAnswer => Answer::Close,
            Fault::Silence => Answer::Nothing,
            _ => ProduceResponse { responses: vec![topic], ..ProduceResponse::default() }.into(),
        }
    }

    fn append(&mut self, partition: i32, bytes: &[u8]) -> Result<i64, ErrorCode> {
        let batch = Batch::parse(bytes).unwrap();
        batch.verify().unwrap();
        if bytes.len() > self.batch_bytes_max {
            return Err(ErrorCode::MessageTooLarge);
        }
        let (id, epoch, first) = (batch.producer_id.0, batch.producer_epoch, batch.base_sequence);
        let written = self.written.entry(partition).or_default();
        if id >= 0 {
            if written.iter().any(|(i, e, ..)| *i == id && *e > epoch) {
                return Err(ErrorCode::InvalidProducerEpoch);
            }
            let own = written.iter().rev().filter(|(i, e, ..)| (*i, *e) == (id, epoch));
            if let Some(twice) = own.take(REMEMBERED).find(|(_, _, f, _)| *f == first) {
                return Ok(twice.3);
            }
            let next = self.sequences.entry((partition, id, epoch)).or_default();
            if *next != first {
                return Err(ErrorCode::OutOfOrderSequenceNumber);
            }
            *next = increment_sequence(first, batch.records_count);
            self.epochs.push(epoch);
        }
        let log = self.logs.entry(partition).or_default();
        let offset = log.len() as i64;
        written.push((id, epoch, first, offset));
        for record in batch.records(&mut Decompressor::with_limit(1 << 24)).unwrap() {
            log.push(String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
        }
        self.batches += 1;
        Ok(offset)
    }
}

/// Both brokers, as nodes that clients can connect to.
pub(super) fn nodes(brokers: &Arc<Mutex<Brokers>>) -> Nodes {
    let brokers = Arc::clone(brokers);
    Nodes::new(move |asked| brokers.lock().answer(asked))
}
