//! The task of the sink: it publishes the records of a poll, and waits for the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use bytestring::ByteString;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use ottla_connect_core::Progress;
use ottla_connect_core::{KeyValues, Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use prost::Message as _;

use super::api::{self, MESSAGES_MAX, PublishRequest, PublishResponse};
use super::client::{Client, Failure, TOPIC};
use super::message::MessageForm;
use super::{inspect, keys};
use crate::cloud::grpc::Code;
use crate::http::parts::Parts;

/// So many requests are in flight. Google's servers take 100 on a connection.
const REQUESTS_MAX: usize = 64;

const REQUEST_BYTES_MAX: usize = 9_500_000;

/// The encoded messages of one request, each with the place of its record.
type Batch = Vec<(usize, Bytes)>;

pub(super) struct PubSubSink {
    client: Client,
    form: MessageForm,
    limits: Limits,
    deadline: Duration,
    /// Whether records behind a refused one are published.
    leaves_out: bool,
    warnings: Warnings,
    progress: Progress,
}

/// Of one request.
#[derive(Debug, Clone, Copy)]
struct Limits {
    messages: usize,
    bytes: usize,
}

impl PubSubSink {
    pub(super) async fn start(context: &TaskContext) -> Result<Self, TaskError> {
        let sink = Self::new(context)?;
        inspect::topic(&sink.client, &context.warnings).await?;
        Ok(sink)
    }

    fn new(context: &TaskContext) -> Result<Self, TaskError> {
        let values = KeyValues::new(keys::SINK.keys, &context.settings)?;
        Ok(Self {
            client: Client::new(&values, TOPIC)?,
            form: MessageForm::read(&values, context.warnings.clone()),
            limits: Limits {
                messages: values.number::<usize>("maxBufferSize").min(MESSAGES_MAX),
                bytes: values.number::<usize>("maxBufferBytes").min(REQUEST_BYTES_MAX),
            },
            deadline: Duration::from_millis(values.number("maxRequestTimeoutMs")),
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            progress: Progress::default(),
        })
    }

    async fn write(&self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let (mut refused, mut messages) = (Vec::new(), Vec::with_capacity(records.len()));
        for (index, record) in records.iter().enumerate() {
            match self.form.message(record) {
                Ok(None) => {}
                Ok(Some(message)) => {
                    messages.push((index, message.encode_to_vec().into(), message.ordering_key))
                }
                Err(cause) => refused.push(Refused { index, cause }),
            }
            if !self.leaves_out && !refused.is_empty() {
                break;
            }
        }
        let mut running = FuturesUnordered::new();
        for lane in lanes(messages, self.limits) {
            if running.len() == REQUESTS_MAX {
                refused.extend(running.next().await.transpose()?.into_iter().flatten());
            }
            running.push(self.publish(lane));
        }
        while let Some(of_lane) = running.next().await {
            refused.extend(of_lane?);
        }
        refused.sort_unstable_by_key(|refused| refused.index);
        Ok(refused)
    }

    /// Publishes one batch after the other. A refused one is halved until the refused message is found.
    async fn publish(&self, lane: Vec<Batch>) -> Result<Vec<Refused>, TaskError> {
        let mut refused = Vec::new();
        for batch in lane {
            let mut parts = Parts::new(batch.len(), batch.len());
            while let Some(part) = parts.current() {
                match self.send(&batch[part]).await {
                    Ok(()) => parts.handle_sent(),
                    Err(failure @ Failure { code: Some(Code::InvalidArgument), .. }) => {
                        let Some(place) = parts.handle_refused() else { continue };
                        refused.push(Refused { index: batch[place].0, cause: failure.cause().to_owned() });
                        if !self.leaves_out {
                            return Ok(refused);
                        }
                    }
                    Err(failure) => return Err(failure.into()),
                }
            }
        }
        Ok(refused)
    }

    async fn send(&self, part: &[(usize, Bytes)]) -> Result<(), Failure> {
        let messages = part.iter().map(|(_, message)| message.clone()).collect();
        let request = PublishRequest { topic: self.client.resource.clone(), messages };
        let answer: PublishResponse = self.client.call(api::PUBLISH, &request, self.deadline).await?;
        if answer.message_ids.len() != part.len() {
            let cause = format!(
                "{}: the response acknowledges only {} of {} messages",
                request.topic,
                answer.message_ids.len(),
                part.len()
            );
            return Err(Failure { code: None, error: TaskError::retriable(cause) });
        }
        self.warnings.end_condition(inspect::DENIED);
        Ok(())
    }
}

/// Divides messages with their ordering keys into lanes that may be published at the same time. Pub/Sub takes only one ordering key in
/// a request, and keeps the order only of requests that follow each other.
fn lanes(messages: Vec<(usize, Bytes, String)>, limits: Limits) -> Vec<Vec<Batch>> {
    // Each with the bytes of its last batch.
    let mut by_key: BTreeMap<String, (Vec<Batch>, usize)> = BTreeMap::new();
    for (index, message, key) in messages {
        let (batches, bytes) = by_key.entry(key).or_default();
        *bytes += message.len();
        match batches.last_mut() {
            Some(last) if last.len() < limits.messages && *bytes <= limits.bytes => {
                last.push((index, message))
            }
            _ => {
                *bytes = message.len();
                batches.push(vec![(index, message)]);
            }
        }
    }
    let (unordered, _) = by_key.remove("").unwrap_or_default();
    unordered
        .into_iter()
        .map(|batch| vec![batch])
        .chain(by_key.into_values().map(|(batches, _)| batches))
        .collect()
}

impl Sink for PubSubSink {
    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let refused = self.write(&records).await?;
            self.progress.handle_done(&records);
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(self.progress.offsets()) })
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordering_key_has_one_lane_and_other_batches_their_own() {
        let messages = [("", 1), ("a", 1), ("", 1), ("b", 20), ("a", 1), ("", 1), ("a", 1), ("b", 1)];
        let messages = messages
            .iter()
            .enumerate()
            .map(|(index, (key, bytes))| (index, vec![0; *bytes].into(), (*key).to_owned()));
        let places = |batch: &Batch| batch.iter().map(|(index, _)| *index).collect::<Vec<_>>();
        let found = lanes(messages.collect(), Limits { messages: 2, bytes: 10 });
        let found: Vec<Vec<_>> = found.iter().map(|lane| lane.iter().map(places).collect()).collect();
        assert_eq!(format!("{found:?}"), "[[[0, 2]], [[5]], [[1, 4], [6]], [[3], [7]]]");
    }
}
