//! Reads MySQL and MariaDB, row by row.

use bytes::{Buf, Bytes};

use super::column::{ColumnForm, ResultColumn};
use super::reader::{Reader, Row, View};
use crate::databases::mysql::{
    Address, Connection, ConnectionError, OK, Product, QUERY, is_end, read_packed,
};
use crate::jdbc::database::{Answer, Failure};
use crate::jdbc::mysql::{quoted, text_literal};

struct Session {
    connection: Connection,
    /// Whose driver the URL names: they disagree about single bits.
    driver: Product,
    view: View,
}

pub(super) async fn open(
    address: &Address,
    database: Option<&str>,
    driver: Product,
    view: View,
) -> Result<Box<dyn Reader>, Failure> {
    let mut connection = Connection::open(address).await?;
    if let Some(database) = database {
        connection.query(&format!("USE {}", quoted(database))).await?;
    }
    Ok(Box::new(Session { connection, driver, view }))
}

impl Reader for Session {
    fn tables(&mut self) -> Answer<'_, Vec<(String, String)>> {
        Box::pin(async move {
            let kinds = self.view.kinds(&[("TABLE", "'BASE TABLE', 'SYSTEM VERSIONED'"), ("VIEW", "'VIEW'")]);
            let database = match &self.view.pattern {
                Some(pattern) => format!("LIKE {}", text_literal(pattern)),
                None => "= DATABASE()".to_owned(),
            };
            let sql = format!(
                "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
                 WHERE TABLE_TYPE IN ({kinds}) AND TABLE_SCHEMA {database} ORDER BY 1, 2"
            );
            let rows = self.connection.query(&sql).await?;
            let text = |row: &Row, place: usize| {
                String::from_utf8_lossy(row.get(place).and_then(Option::as_deref).unwrap_or_default())
                    .into_owned()
            };
            Ok(rows.iter().map(|row| (text(row, 0), text(row, 1))).collect())
        })
    }

    fn now(&mut self) -> Answer<'_, i64> {
        Box::pin(async move {
            let sql = "SELECT CAST(UNIX_TIMESTAMP(NOW(6)) * 1000000 AS SIGNED)";
            let rows = self.connection.query(sql).await?;
            let text = rows.first().and_then(|row| str::from_utf8(row.first()?.as_deref()?).ok());
            text.and_then(|text| text.parse().ok())
                .ok_or_else(|| Failure::other("the server did not return its current time"))
        })
    }

    fn select<'a>(&'a mut self, sql: &'a str) -> Answer<'a, Vec<ResultColumn>> {
        Box::pin(async move {
            let columns = describe(&mut self.connection, sql).await?;
            let columns = columns.into_iter().map(|column| column_of(column, self.driver));
            Ok(columns.collect::<Result<_, _>>()?)
        })
    }

    fn rows(&mut self, count: usize) -> Answer<'_, Vec<Row>> {
        Box::pin(async move {
            let mut rows = Vec::new();
            while rows.len() < count
                && let Some(row) = self.connection.row().await?
            {
                rows.push(row);
            }
            Ok(rows)
        })
    }
}

/// Begins a statement, and returns the descriptions of its columns. Its rows follow.
async fn describe(connection: &mut Connection, sql: &str) -> Result<Vec<Bytes>, ConnectionError> {
    connection.command(QUERY, sql.as_bytes()).await?;
    let mut answer = connection.answer().await?;
    let mut columns = Vec::new();
    if answer.first() == Some(&OK) {
        return Ok(columns);
    }
    let count = read_packed(&mut answer)?.unwrap_or_default();
    loop {
        let packet = connection.answer().await?;
        if is_end(&packet) {
            connection.columns = usize::try_from(count).unwrap_or_default();
            return Ok(columns);
        }
        columns.push(packet);
    }
}

const NOT_NULL: u16 = 1;
const UNSIGNED: u16 = 32;
const AUTO_INCREMENT: u16 = 512;
/// The character set of bytes.
const BINARY: u16 = 63;

/// Reads the description of a column: catalogue, database, table and its alias, name and its alias, then fields of fixed length.
fn column_of(mut packet: Bytes, driver: Product) -> Result<ResultColumn, ConnectionError> {
    let broken = || ConnectionError::Protocol("a column definition is incomplete".to_owned());
    let mut texts = Vec::with_capacity(6);
    for _ in 0..6 {
        let length = usize::try_from(read_packed(&mut packet)?.unwrap_or_default()).unwrap_or(usize::MAX);
        if length > packet.len() {
            return Err(broken());
        }
        texts.push(packet.split_to(length));
    }
    if packet.len() < 11 {
        return Err(broken());
    }
    packet.advance(1);
    let (charset, length) = (packet.get_u16_le(), packet.get_u32_le());
    let (kind, flags, decimals) = (packet.get_u8(), packet.get_u16_le(), packet.get_u8());
    Ok(ResultColumn {
        name: String::from_utf8_lossy(&texts[4]).into_owned(),
        form: form(kind, flags & UNSIGNED != 0, charset == BINARY, length, decimals, driver),
        is_nullable: flags & NOT_NULL == 0,
        is_numbered: flags & AUTO_INCREMENT != 0,
    })
}

fn form(
    kind: u8,
    is_unsigned: bool,
    is_binary: bool,
    length: u32,
    decimals: u8,
    driver: Product,
) -> Option<ColumnForm> {
    let single_bit = if driver == Product::MariaDb { ColumnForm::Boolean } else { ColumnForm::BitsInByte };
    Some(match kind {
        0 | 246 => {
            let others = u32::from(!is_unsigned) + u32::from(decimals > 0);
            ColumnForm::Decimal { precision: length.saturating_sub(others), scale: decimals.into() }
        }
        1 if length == 1 && driver == Product::MariaDb => ColumnForm::Boolean,
        1 if is_unsigned => ColumnForm::Int16,
        1 => ColumnForm::Int8,
        2 if is_unsigned => ColumnForm::Int32,
        2 => ColumnForm::Int16,
        3 | 9 if is_unsigned => ColumnForm::Int64,
        3 | 9 => ColumnForm::Int32,
        8 => ColumnForm::Int64,
        4 => ColumnForm::Float32,
        5 => ColumnForm::Float64,
        7 => ColumnForm::Timestamp { is_local: false },
        12 => ColumnForm::Timestamp { is_local: true },
        10 => ColumnForm::Date,
        11 => ColumnForm::Time,
        13 => ColumnForm::Year,
        16 if length == 1 => single_bit,
        16 if length <= 8 => ColumnForm::BitsInByte,
        16 | 242 | 255 => ColumnForm::Bytes,
        245 => ColumnForm::Text,
        15 | 247..=254 if is_binary => ColumnForm::Bytes,
        15 | 247..=254 => ColumnForm::Text,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_has_name_type_and_flags() {
        let packet = b"\x03def\x01d\x01t\x01t\x02id\x02id\x0c\x3f\0\x0b\0\0\0\x03\x03\x42\0\0\0";
        let column = column_of(Bytes::from_static(packet), Product::MySql).unwrap();
        let form = Some(ColumnForm::Int32);
        let expected = ResultColumn { name: "id".to_owned(), form, is_nullable: false, is_numbered: true };
        assert_eq!(column, expected);
        for length in 0..packet.len() - 3 {
            column_of(Bytes::from_static(&packet[..length]), Product::MySql).unwrap_err();
        }
    }

    #[test]
    fn types_are_those_of_the_driver() {
        for (kind, is_unsigned, length, decimals, driver, expected) in [
            (1, false, 1, 0, Product::MariaDb, ColumnForm::Boolean),
            (1, false, 1, 0, Product::MySql, ColumnForm::Int8),
            (1, true, 3, 0, Product::MySql, ColumnForm::Int16),
            (246, false, 7, 2, Product::MySql, ColumnForm::Decimal { precision: 5, scale: 2 }),
            (246, true, 20, 0, Product::MySql, ColumnForm::Decimal { precision: 20, scale: 0 }),
            (16, true, 1, 0, Product::MariaDb, ColumnForm::Boolean),
            (16, true, 1, 0, Product::MySql, ColumnForm::BitsInByte),
        ] {
            assert_eq!(form(kind, is_unsigned, true, length, decimals, driver), Some(expected), "{kind}");
        }
    }
}
