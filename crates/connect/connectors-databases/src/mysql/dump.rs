//! A connection over which the server sends its log.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_connect_core::TaskError;

use super::Product;
use super::binlog::{DecodeError, Decoder, Event, Header};
use super::catalog;
use super::chunk::LogPlace;
use super::gtids::GtidSet;
use super::settings::Settings;
use super::start::REMEDY;
use crate::databases::mysql::{Connection, ConnectionError, literal};

/// Reads the events of the log, one by one.
pub(super) struct Dump {
    connection: Connection,
    decoder: Decoder,
    /// Events that have arrived and are decoded.
    events: VecDeque<(Header, Event)>,
    /// Servers take only positions of 32 bits. For a higher one they send the whole file, which is left out up to here.
    skipped: Option<u64>,
}

/// Why the server does not send the next event.
#[derive(Debug, thiserror::Error)]
pub(super) enum DumpError {
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

/// The server reports this often that it is there, and how far its log is sent. Tables that are read again wait for that.
const HEARTBEAT: Duration = Duration::from_secs(1);
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);

/// The server's number for errors of its log.
const CANNOT_READ: u16 = 1236;
/// MariaDB's number for another reader with our own.
const SAME_ID: u16 = 4052;

/// Where the first event of a file begins.
pub(super) const FILE_START: u64 = 4;

const DUMP: u8 = 0x12;
const DUMP_GTID: u8 = 0x1E;
/// The server stops at the end of its log.
const NON_BLOCK: u16 = 1;
/// MariaDB sends the statements of changed rows only if asked.
const SEND_ANNOTATIONS: u16 = 2;
/// A reader with this number does not end the connection of another.
const VISITOR: u32 = 0;

impl Dump {
    /// Follows the log from behind the transactions in `gtids`, or else from `place`.
    pub(super) async fn follow(
        settings: &Settings,
        place: &LogPlace,
        gtids: Option<&GtidSet>,
    ) -> Result<Self, DumpError> {
        Self::open(settings, settings.server_id, place, gtids.filter(|gtids| !gtids.is_empty())).await
    }

    /// Reads from a place up to where the log ends now, beside the connection that follows it.
    pub(super) async fn visit(settings: &Settings, place: &LogPlace) -> Result<Self, DumpError> {
        Self::open(settings, VISITOR, place, None).await
    }

    /// The first two events name the file, and tell its format.
    async fn open(
        settings: &Settings,
        server_id: u32,
        place: &LogPlace,
        gtids: Option<&GtidSet>,
    ) -> Result<Self, DumpError> {
        let mut connection = catalog::connect(settings).await?;
        connection.query(&session(settings.product, gtids)).await?;
        connection.dump(&command(settings, server_id, place, gtids)).await?;
        let mut dump =
            Self { connection, decoder: Decoder::new(false), events: VecDeque::new(), skipped: None };
        // Only then does the server know that it has the position.
        while !dump.events.iter().any(|(_, event)| *event == Event::Format) {
            if !tokio::time::timeout(OPEN_TIMEOUT, dump.receive()).await.unwrap_or(Ok(false))? {
                return Err(ConnectionError::closed().into());
            }
        }
        if gtids.is_none() && place.position > u32::MAX.into() {
            dump.skipped = Some(place.position);
            let rotate = Event::Rotate { file: place.file.clone(), position: place.position };
            dump.events = [(Header::default(), rotate), (Header::default(), Event::Format)].into();
        }
        Ok(dump)
    }

    /// The next event; none if the server sends no more. A dropped future loses nothing.
    pub(super) async fn next(&mut self) -> Result<Option<(Header, Event)>, DumpError> {
        while self.events.is_empty() && self.receive().await? {}
        Ok(self.events.pop_front())
    }

    /// Receives an event, if another comes; a compressed transaction brings several.
    async fn receive(&mut self) -> Result<bool, DumpError> {
        let Some(bytes) = self.connection.event().await? else { return Ok(false) };
        let (header, event) = self.decoder.decode(&bytes)?;
        if self.skipped.is_some_and(|position| (1..=position).contains(&header.end)) {
            // It shows that the server is there.
            self.events.push_back((Header::default(), Event::Heartbeat));
            return Ok(true);
        }
        self.skipped = None;
        match event {
            Event::Transaction(events) => {
                // They have no place of their own in the file.
                let within = |(inner, event): (Header, Event)| {
                    (Header { end: header.end, length: header.length, ..inner }, event)
                };
                self.events.extend(events.into_iter().map(within));
            }
            event => self.events.push_back((header, event)),
        }
        Ok(true)
    }
}

impl DumpError {
    /// What the server says, if it cannot read its log at the place.
    pub(super) fn unreadable(&self) -> Option<&str> {
        let Self::Connection(ConnectionError::Server(error)) = self else { return None };
        (error.code == CANNOT_READ).then(|| error.message.trim_end_matches('.'))
    }

    /// What it means for the task.
    pub(super) fn for_task(self, settings: &Settings) -> TaskError {
        match self {
            Self::Connection(ConnectionError::Server(server))
                if matches!(server.code, CANNOT_READ | SAME_ID) =>
            {
                let problem = server.message.trim_end_matches('.');
                let remedy = if problem.contains("server_id") {
                    format!(
                        "another replication client uses the server ID {}: set a unique database.server.id for each connector",
                        settings.server_id
                    )
                } else {
                    REMEDY.to_owned()
                };
                TaskError::Stop(format!("the server cannot send its binlog: {problem}: {remedy}"))
            }
            Self::Connection(error) => catalog::refused(error, settings),
            // The network may have damaged it.
            Self::Decode(error) if error.field == "checksum" => ConnectionError::from(error).into(),
            Self::Decode(error) => TaskError::Stop(format!(
                "a binlog event cannot be read: {error}; reset the connector's offsets to read the tables again"
            )),
        }
    }
}

/// What the server must know of us before it sends its log. The names with `source` are those of MySQL from 8.4 on.
fn session(product: Product, gtids: Option<&GtidSet>) -> String {
    let heartbeat = HEARTBEAT.as_nanos();
    let mut statement = format!(
        "SET @master_binlog_checksum=@@global.binlog_checksum, @source_binlog_checksum=@@global.binlog_checksum, \
         @master_heartbeat_period={heartbeat}, @source_heartbeat_period={heartbeat}"
    );
    if product == Product::MariaDb {
        statement.push_str(", @mariadb_slave_capability=4");
        if let Some(gtids) = gtids {
            let state = literal(&gtids.to_string());
            statement.push_str(&format!(
                ", @slave_connect_state={state}, @slave_gtid_strict_mode=0, @slave_gtid_ignore_duplicates=0"
            ));
        }
    }
    statement
}

fn command(settings: &Settings, server_id: u32, place: &LogPlace, gtids: Option<&GtidSet>) -> Vec<u8> {
    let product = settings.product;
    let mut bytes = Vec::new();
    match gtids {
        Some(gtids) if product == Product::MySql => {
            let gtids = gtids.encode();
            bytes.push(DUMP_GTID);
            bytes.extend_from_slice(&0_u16.to_le_bytes());
            bytes.extend_from_slice(&server_id.to_le_bytes());
            // The transactions alone count, not a file.
            bytes.extend_from_slice(&0_u32.to_le_bytes());
            bytes.extend_from_slice(&4_u64.to_le_bytes());
            bytes.extend_from_slice(&u32::try_from(gtids.len()).unwrap_or_default().to_le_bytes());
            bytes.extend_from_slice(&gtids);
        }
        _ => {
            let (file, position) = if gtids.is_some() { ("", 4) } else { (&*place.file, place.position) };
            let asks = product == Product::MariaDb && settings.has_queries;
            let flags =
                if asks { SEND_ANNOTATIONS } else { 0 } | if server_id == VISITOR { NON_BLOCK } else { 0 };
            bytes.push(DUMP);
            bytes.extend_from_slice(&u32::try_from(position).unwrap_or(4).to_le_bytes());
            bytes.extend_from_slice(&flags.to_le_bytes());
            bytes.extend_from_slice(&server_id.to_le_bytes());
            bytes.extend_from_slice(file.as_bytes());
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    #[test]
    fn gtids_replace_file_and_position() {
        let place = LogPlace { file: "bin.000002".into(), position: 300 };
        let command = |product, gtids| command(&test_settings(product, &[]), 7, &place, gtids);
        let by_file = b"\x12\x2C\x01\0\0\0\0\x07\0\0\0bin.000002";
        assert_eq!(command(Product::MySql, None), by_file);
        let gtids = GtidSet::read("0-1-5", Product::MariaDb).unwrap();
        assert_eq!(command(Product::MariaDb, Some(&gtids)), b"\x12\x04\0\0\0\0\0\x07\0\0\0");
        assert!(session(Product::MariaDb, Some(&gtids)).contains("@slave_connect_state='0-1-5'"));
        let gtids = GtidSet::read("e2e3434e-fe4e-11f1-aeb8-02fc00000001:1-5", Product::MySql).unwrap();
        let bytes = command(Product::MySql, Some(&gtids));
        assert_eq!((bytes[0], bytes.len(), bytes[19]), (DUMP_GTID, 23 + 48, 48));
    }

    #[test]
    fn position_beyond_4_gib_asks_for_the_whole_file() {
        let place = LogPlace { file: "bin.000002".into(), position: 1 << 32 };
        let bytes = command(&test_settings(Product::MySql, &[]), VISITOR, &place, None);
        assert_eq!(bytes, b"\x12\x04\0\0\0\x01\0\0\0\0\0bin.000002");
    }
}
