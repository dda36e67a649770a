//! The task: it sends records and waits for the answers.

use std::time::SystemTime;

use bytestring::ByteString;
use ottla_connect_core::Progress;
use ottla_connect_core::{OffsetUse, Refused, Sink, SinkOffsets, TaskContext, TaskError, Work};
use ottla_connect_data::{Bytes, SinkRecord};
use tokio::time::sleep;

use super::parts::Parts;
use super::request::{Framing, content, idempotency_key, joined};
use super::settings::HttpSettings;
use super::verdict::Verdict;

const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

/// Sends records to a URL, one request after another.
pub(super) struct HttpSink {
    settings: HttpSettings,
    /// Whether records behind a refused one are sent.
    leaves_out: bool,
    progress: Progress,
}

impl HttpSink {
    pub(super) fn new(context: &TaskContext) -> Result<Self, TaskError> {
        let settings = HttpSettings::read(&context.settings)?;
        Ok(Self { settings, leaves_out: context.leaves_out, progress: Progress::default() })
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let mut refused = Vec::new();
        let mut open: Vec<(usize, Bytes)> = Vec::with_capacity(records.len());
        for (index, record) in records.iter().enumerate() {
            if self.settings.ignores_nulls && record.record.value.value.is_null() {
                continue;
            }
            match content(&mut self.settings.converter, record) {
                Ok(content) => open.push((index, content)),
                Err(cause) => refused.push(Refused { index, cause }),
            }
            if !refused.is_empty() && !self.leaves_out {
                return Ok(refused);
            }
        }
        let alone = (1, Framing::default());
        let (size, framing) = self.settings.batches.clone().unwrap_or(alone);
        let mut parts = Parts::new(open.len(), size);
        let mut attempts = self.settings.attempts;
        while let Some(part) = parts.current() {
            let part = &open[part];
            let body = joined(part.iter().map(|(_, content)| content), &framing);
            let key = idempotency_key(part.iter().map(|(index, _)| &records[*index]));
            match self.send(&key, &body).await {
                Verdict::Done => {
                    parts.handle_sent();
                    attempts = self.settings.attempts;
                }
                Verdict::Again { cause, after } => sleep(attempts.next(cause, after)?).await,
                Verdict::Refused(cause) => {
                    if let Some(place) = parts.handle_refused() {
                        refused.push(Refused { index: open[place].0, cause });
                        if !self.leaves_out {
                            break;
                        }
                    }
                }
            }
        }
        refused.sort_unstable_by_key(|refused| refused.index);
        Ok(refused)
    }

    /// Sends a request, and once more with a new token if the old one has expired.
    async fn send(&mut self, key: &str, body: &[u8]) -> Verdict {
        let HttpSettings { client, tokens, .. } = &mut self.settings;
        let mut is_renewed = false;
        loop {
            let authorization = match tokens {
                None => None,
                Some(tokens) => match tokens.authorization().await {
                    Ok(authorization) => Some(authorization),
                    Err((cause, after)) => return Verdict::Again { cause, after },
                },
            };
            let mut headers = Vec::new();
            if !client.has_header(IDEMPOTENCY_KEY) {
                headers.push((IDEMPOTENCY_KEY, key));
            }
            headers.extend(authorization.as_deref().map(|value| ("Authorization", value)));
            let answer = client.post("", &headers, body).await;
            let status = answer.as_ref().map_or(0, |answer| answer.status);
            let is_expired = tokens.as_mut().is_some_and(|tokens| tokens.handle_status(status));
            if !is_expired || is_renewed {
                return Verdict::of(&client.url(), &answer, SystemTime::now());
            }
            is_renewed = true;
        }
    }
}

impl Sink for HttpSink {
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

    fn offset_use(&self) -> OffsetUse {
        // They are part of the header Idempotency-Key.
        OffsetUse::Records
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::{Record, TimestampType};

    use super::*;

    #[tokio::test]
    async fn tombstone_is_left_out_or_refused_with_that_remedy() {
        for (behavior, refusals) in [("ignore", 0), ("fail", 1)] {
            let settings = [
                ("http.url", "http://localhost:1"),
                ("http.authorization.type", "none"),
                ("behavior.on.null.values", behavior),
            ];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            let mut sink = HttpSink::new(&TaskContext { settings, ..TaskContext::default() }).unwrap();
            let (timestamp_type, original) = (TimestampType::CreateTime, ("a".into(), 0));
            let tombstone = SinkRecord { record: Record::default(), offset: 0, timestamp_type, original };
            let refused = sink.put(vec![tombstone]).await.unwrap();
            assert_eq!(refused.len(), refusals);
            assert!(refused.iter().all(|refused| refused.cause.contains("behavior.on.null.values=ignore")));
            assert_eq!(sink.flush().await.unwrap(), [(("a".into(), 0), 1)]);
        }
    }
}
