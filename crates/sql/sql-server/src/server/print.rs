//! `PRINT`: shows the records of a topic, one on each line.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::stream;
use ottla_client::TopicPartition;
use ottla_client::consumer::{Consumer, ConsumerError, ConsumerRecord};
use ottla_sql::parser::ast::Print;
use ottla_sql::types::timestamp_text;
use tokio::sync::mpsc;

use super::engine::Engine;
use super::error::ApiError;
use super::start::topic_size;
use crate::rights::Rights;

const POLL: Duration = Duration::from_millis(200);

/// The maximum number of lines that wait to be sent.
const LINES_MAX: usize = 100;

/// Runs a `PRINT` statement.
pub(super) async fn print(engine: &Engine, rights: &Rights, print: &Print) -> Result<Response, ApiError> {
    let (partitions, _) = topic_size(&engine.clients.admin(rights.caller())?, &print.topic).await?;
    let mut consumer = engine.clients.login(rights.caller()).consumer(&[
        ("allow.auto.create.topics", "false"),
        ("client.id", "ottla-sql-print"),
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", if print.from_beginning { "earliest" } else { "latest" }),
    ])?;
    let partitions = (0..partitions).map(|number| TopicPartition::new(print.topic.as_str(), number));
    consumer.assign(partitions).await.map_err(|error| ApiError::failed(error.to_string()))?;
    let (sender, lines) = mpsc::channel(LINES_MAX);
    let print = print.clone();
    tokio::spawn(async move {
        if let Err(error) = send(&mut consumer, &print, &sender).await {
            let _ = sender.send(format!("{error}\n")).await;
        }
        let _ = consumer.close(POLL).await;
    });
    let body = stream::unfold(lines, |mut lines| async move {
        let line = lines.recv().await?;
        Some((Ok::<_, std::convert::Infallible>(Bytes::from(line)), lines))
    });
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], Body::from_stream(body)).into_response())
}

/// Sends lines until the limit is reached or the client has closed the connection.
async fn send(
    consumer: &mut Consumer,
    print: &Print,
    lines: &mpsc::Sender<String>,
) -> Result<(), ConsumerError> {
    let (mut seen, mut printed) = (0_u64, 0_u64);
    while !lines.is_closed() {
        for record in consumer.poll(POLL).await?.iter() {
            if print.limit.is_some_and(|limit| printed >= limit) {
                return Ok(());
            }
            seen += 1;
            if !(seen - 1).is_multiple_of(print.interval) {
                continue;
            }
            printed += 1;
            if lines.send(line(&record)).await.is_err() {
                return Ok(());
            }
        }
        if print.limit.is_some_and(|limit| printed >= limit) {
            return Ok(());
        }
    }
    Ok(())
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
