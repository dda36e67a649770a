//! The binary log of MySQL and MariaDB: events, rows, JSON documents, and the statements that describe tables.

use bytes::Bytes;
use ottla_connectors_databases::mysql::binlog::json::{Document, JsonFormat};
use ottla_connectors_databases::mysql::binlog::{Decoder, Event, TableMap};
use ottla_connectors_databases::mysql::{Definition, GtidSet, Product};

use crate::Target;

pub(super) const TARGET: Target = Target::new("binlog", run, seeds);

/// Two events, of which the first may describe the table of the second. Two bytes have its length. The same bytes
/// also count as a JSON document and its differences.
fn run(input: &[u8]) {
    let _ = Document::new(&Bytes::copy_from_slice(input)).text(JsonFormat::Debezium);
    let text = String::from_utf8_lossy(input);
    let _ = Definition::read(&text);
    for product in [Product::MySql, Product::MariaDb] {
        if let Ok(gtids) = GtidSet::read(&text, product) {
            assert_eq!(GtidSet::read(&gtids.to_string(), product), Ok(gtids));
        }
    }
    let Some(([low, high], rest)) = input.split_first_chunk::<2>() else { return };
    let length = usize::from(u16::from_le_bytes([*low, *high])).min(rest.len());
    let (table, rows) = rest.split_at(length);
    let changed = Document::new(&Bytes::copy_from_slice(table)).changed(&Bytes::copy_from_slice(rows));
    let _ = changed.and_then(|document| document.text(JsonFormat::Server));
    let decode = |event: &[u8]| Decoder::default().decode(&Bytes::copy_from_slice(event));
    let (table, rows) = (decode(table), decode(rows));
    let (Ok((_, Event::Table { body, .. })), Ok((_, Event::Rows(rows)))) = (table, rows) else { return };
    for (product, format) in [(Product::MySql, JsonFormat::Server), (Product::MariaDb, JsonFormat::Debezium)]
    {
        if let Ok(table) = TableMap::decode(&body, product) {
            let _ = rows.rows(&table, format);
        }
    }
}

/// The recorded logs with which the connector is tested: each description of a table with its rows.
const RECORDED: [&str; 2] = [
    include_str!("../../../../crates/connect/connectors-databases/src/mysql/recorded/mariadb.tsv"),
    include_str!("../../../../crates/connect/connectors-databases/src/mysql/recorded/mysql.tsv"),
];
const KIND: usize = 4;
const TABLE_MAP: u8 = 19;
const CHECKSUM_BYTES: usize = 4;

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![
        b"CREATE TABLE `a` (`b` enum('c','d') DEFAULT 'c', PRIMARY KEY (`b`(3))) COMMENT='e'".to_vec(),
        b"e2e3434e-fe4e-11f1-aeb8-02fc00000001:1-5:7,0-1-5".to_vec(),
        b"\x08\0\x02\x01\0\x07\0\x05\x01\0\x01\x04$[1]\x02\x04\0\x02\x07$[last]".to_vec(),
    ];
    for recorded in RECORDED {
        let events = recorded.lines().filter_map(|line| line.strip_prefix("event\t"));
        let events: Vec<_> = events.map(event).collect();
        let pairs = events.windows(2).filter(|pair| pair[0][KIND] == TABLE_MAP);
        let joined = |pair: &[Vec<u8>]| {
            let length = u16::try_from(pair[0].len()).unwrap_or_default();
            [&length.to_le_bytes()[..], &pair[0], &pair[1]].concat()
        };
        seeds.extend(pairs.step_by(3).map(joined));
    }
    seeds
}

/// The bytes of hexadecimal digits, without the checksum.
fn event(digits: &str) -> Vec<u8> {
    let digit =
        |digit: u8| char::from(digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok()).unwrap_or(0);
    let (pairs, _) = digits.as_bytes().as_chunks::<2>();
    let mut bytes: Vec<_> = pairs.iter().map(|[high, low]| digit(*high) << 4 | digit(*low)).collect();
    bytes.truncate(bytes.len().saturating_sub(CHECKSUM_BYTES));
    bytes
}
