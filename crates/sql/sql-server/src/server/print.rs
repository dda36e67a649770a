//! `PRINT`: shows the records of a topic, one on each line.

use std::time::Duration;

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecord, ReaderKind};
use ottla_http::server::{holding, paced_body};
use ottla_sql::parser::ast::Print;
use ottla_sql::types::timestamp_text;

use super::engine::Engine;
use super::error::ApiError;
use super::start::topic_size;
use crate::rights::Rights;
use crate::tasks::push_memory::PushPlace;
use crate::tasks::source_watch::{self, SourceError, SourceWatch};

const POLL: Duration = Duration::from_secs(5);

/// Runs a `PRINT` statement.
pub(super) async fn print(engine: &Engine, rights: &Rights, print: &Print) -> Result<Response, ApiError> {
    let place = engine.push_memory.admit()?;
    let (partitions, _) = topic_size(&engine.clients.admin(rights.caller())?, &print.topic).await?;
    let settings = [&source_watch::SETTINGS[..], &[("client.id", "ottla-sql-print")]].concat();
    let mut consumer = engine.clients.login(rights.caller()).reader(ReaderKind::Client, &settings)?;
    let sources = assign(&mut consumer, print, partitions)
        .await
        .map_err(|error| ApiError::failed(error.to_string()))?;

    let printer = Box::new(Printer {
        consumer,
        print: print.clone(),
        sources,
        seen: 0,
        left: print.limit.unwrap_or(u64::MAX),
        _place: place,
    });
    let parts = stream::unfold(printer, async |mut printer| Some((printer.next().await?, printer)));
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], paced_body(parts.flat_map(stream::iter)))
        .into_response())
}

async fn assign(
    consumer: &mut Consumer,
    print: &Print,
    partitions: i32,
) -> Result<SourceWatch, ConsumerError> {
    let partitions: Vec<_> =
        (0..partitions).map(|number| TopicPartition::new(print.topic.as_str(), number)).collect();
    consumer.assign(partitions.clone()).await?;
    if !print.from_beginning {
        consumer.seek_to_end(&partitions)?;
    }

    let mut sources = SourceWatch::default();
    sources.add(consumer, &print.topic, false).await?;
    Ok(sources)
}

struct Printer {
    consumer: Consumer,
    print: Print,
    sources: SourceWatch,
    seen: u64,
    /// The lines until the limit.
    left: u64,
    _place: PushPlace,
}

impl Printer {
    /// The lines of the next poll; `None` after the limit or an error.
    async fn next(&mut self) -> Option<Vec<Bytes>> {
        if self.left == 0 {
            return None;
        }
        let lines = self.poll().await;
        Some(lines.unwrap_or_else(|error| {
            self.left = 0;
            vec![format!("{error}\n").into()]
        }))
    }

    async fn poll(&mut self) -> Result<Vec<Bytes>, SourceError> {
        let records = self.consumer.poll(POLL).await?;
        let warnings = self.sources.check(&mut self.consumer).await?;
        let mut lines: Vec<Bytes> =
            warnings.iter().map(|warning| format!("Warning: {warning}\n").into()).collect();

        for record in records.iter() {
            if self.left > 0 && self.seen.is_multiple_of(self.print.interval) {
                self.left -= 1;
                lines.push(holding(line(&record), records.charge().cloned()));
            }
            self.seen += 1;
        }
        Ok(lines)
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
