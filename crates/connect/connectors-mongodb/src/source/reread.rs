//! Reads a collection again while changes go on, in chunks by `_id`.
//!
//! A chunk is sent at once. It may be newer than the stream, whose changes have whole documents and so end at the same state.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytestring::ByteString;
use mongodb::bson::{RawDocument, RawDocumentBuf, Timestamp, rawdoc};
use ottla_connect_core::TaskError;
use ottla_connect_data::SourceRecord;
use ottla_debezium::anew::Stage;
use ottla_debezium::batch::Step;
use ottla_debezium::clock::now;
use ottla_debezium::window::{ChunkEvent, ChunkRow, OpenChunk};
use ottla_debezium::{Requests, add_mark};

use super::event::Events;
use super::position::Position;
use super::server::Server;

/// So many documents a chunk has at most. The server ends its answer at 16 MB.
const DOCUMENTS_MAX: i32 = 512;

/// Where reading goes on behind a document: its `_id` as a document, in base64.
pub(super) fn place_of(document: &RawDocument) -> Vec<ByteString> {
    let id = document.get("_id").ok().flatten().map(|id| rawdoc! {"_id": mongodb::bson::RawBson::from(id)});
    id.map(|id| STANDARD.encode(id.as_bytes()).into()).into_iter().collect()
}

/// A time of the cluster as a text that sorts like it.
pub(super) fn time_text(time: Timestamp) -> String {
    format!("{:010}.{:010}", time.time, time.increment)
}

/// The records of the next chunk; none if no collection is to be read.
pub(super) async fn next_chunk(
    server: &Server,
    events: &mut Events,
    position: &Position,
    requests: &mut Requests,
) -> Result<Option<Step>, TaskError> {
    let Some(name) = requests.due().map(|table| table.name.clone()) else { return Ok(None) };
    if requests.copy().is_some_and(|(_, stage)| stage == Stage::Opening) {
        requests.open_copy();
    }
    let is_closing = requests.copy().is_some_and(|(_, stage)| stage == Stage::Closing);
    if requests.progress().is_none() && !is_closing {
        requests.begin_table(Vec::new());
    }
    let (database, collection) = name.split_once('.').unwrap_or_default();
    let namespace = (database.to_owned(), collection.to_owned());
    let last = requests.progress().and_then(|progress| progress.last.clone());
    let start =
        last.iter().flatten().find_map(|text| RawDocumentBuf::from_bytes(STANDARD.decode(text).ok()?).ok());
    let limit = if is_closing { 1 } else { DOCUMENTS_MAX };
    let (documents, is_last) = server.chunk(&namespace, start, limit, position.time).await?;
    if is_last
        && !is_closing
        && requests.sends_new_rows()
        && let (_, Some(present)) = server.present().await?
    {
        requests.set_ahead(&name, time_text(present));
    }

    let bytes = documents.iter().map(|document| document.as_bytes().len()).sum();
    let row = |row: RawDocumentBuf| ChunkRow { key: place_of(&row), place: place_of(&row), row };
    // The server begins at the last document, if that is still there.
    let rows = documents.into_iter().map(row).filter(|row| Some(&row.place) != last.as_ref()).collect();
    let Some(mut chunk) = OpenChunk::new(Arc::new(()), requests, rows, is_last).close(requests) else {
        return Ok(Some((bytes, Vec::new())));
    };

    let mut records: Vec<SourceRecord> = Vec::new();
    while let Some(event) = chunk.next_event(requests) {
        let mark = match event {
            ChunkEvent::Row(_) => requests.mark(|| name.to_string(), "r"),
            ChunkEvent::Empty => requests.mark_empty(Vec::new()),
        };
        let offset = Arc::new(position.write_with(requests));
        let record = match event {
            ChunkEvent::Row(document) => {
                events.read((&namespace, &document), "incremental", offset, now()).map_err(TaskError::Stop)?
            }
            ChunkEvent::Empty => events.truncate(&namespace, offset, now()),
        };
        if let Some(mut record) = record {
            add_mark(&mut record, mark);
            chunk.marker.mark(&mut record);
            records.push(record);
        }
    }
    Ok(Some((bytes, records)))
}
