//! `PRINT`: shows the records of a topic, one on each line.

use std::time::Duration;

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::StreamExt;
use futures_util::stream;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerRecord};
use ottla_client::consumer::{ConsumerRecords, ReaderKind};
use ottla_http::server::paced_body;
use ottla_sql::parser::ast::Print;
use ottla_sql::types::timestamp_text;

use super::engine::Engine;
use super::error::ApiError;
use super::start::topic_size;
use crate::rights::Rights;
use crate::tasks::push_memory::PushPlace;

const POLL: Duration = Duration::from_secs(5);

/// Runs a `PRINT` statement.
pub(super) async fn print(engine: &Engine, rights: &Rights, print: &Print) -> Result<Response, ApiError> {
    let place = engine.push_memory.admit()?;
    let (partitions, _) = topic_size(&engine.clients.admin(rights.caller())?, &print.topic).await?;
    let mut consumer = engine.clients.login(rights.caller()).reader(
        ReaderKind::Client,
        &[
            ("allow.auto.create.topics", "false"),
            ("client.id", "ottla-sql-print"),
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", if print.from_beginning { "earliest" } else { "latest" }),
        ],
    )?;
    let partitions = (0..partitions).map(|number| TopicPartition::new(print.topic.as_str(), number));
    consumer.assign(partitions).await.map_err(|error| ApiError::failed(error.to_string()))?;

    let printer = Box::new(Printer {
        consumer,
        print: print.clone(),
        records: ConsumerRecords::default(),
        seen: 0,
        left: print.limit.unwrap_or(u64::MAX),
        _place: place,
    });
    let parts = stream::unfold(printer, async |mut printer| Some((printer.next().await?, printer)));
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], paced_body(parts.flat_map(stream::iter)))
        .into_response())
}

struct Printer {
    consumer: Consumer,
    print: Print,
    /// The records of the last lines. They count as the memory of these lines until the client has read them.
    records: ConsumerRecords,
    seen: u64,
    /// The lines until the limit.
    left: u64,
    _place: PushPlace,
}

impl Printer {
    /// The next lines; none after the limit or an error.
    async fn next(&mut self) -> Option<Vec<String>> {
        let mut lines = Vec::new();
        while self.left > 0 && lines.is_empty() {
            self.records = ConsumerRecords::default();
            match self.consumer.poll(POLL).await {
                Ok(records) => self.records = records,
                Err(error) => {
                    self.left = 0;
                    return Some(vec![format!("{error}\n")]);
                }
            }

            for record in self.records.iter() {
                if self.left > 0 && self.seen.is_multiple_of(self.print.interval) {
                    self.left -= 1;
                    lines.push(line(&record));
                }
                self.seen += 1;
            }
        }
        (!lines.is_empty()).then_some(lines)
    }
}

fn line(record: &ConsumerRecord<'_>) -> String {
    let text = |bytes: Option<&[u8]>| bytes.map_or_else(|| "<null>".to_owned(), readable);
    let time = timestamp_text(record.timestamp().0).unwrap_or_default();
    let (key, value) = (text(record.key()), text(record.value()));
    format!("rowtime: {time}, key: {key}, value: {value}, partition: {}\n", record.partition())
}

/// Text stays as it is. Other bytes, such as the window start after a key, are escaped.
fn readable(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}
