//! Reads PostgreSQL, with a cursor, so that large tables take no memory.

use std::collections::HashMap;

use bytes::{Bytes, BytesMut};
use postgres_protocol::message::frontend;

use super::column::{ColumnForm, ResultColumn};
use super::reader::{Reader, Row, View};
use crate::databases::postgres::{Address, Connection, ConnectionError};
use crate::databases::reader::Reader as ByteReader;
use crate::jdbc::database::{Answer, Failure};
use crate::jdbc::postgres::{connect, literal};

/// Poolers such as PgBouncer refuse these settings at the login, and would pass those of a whole session on to other clients.
const BEGIN: &str = "BEGIN; SET LOCAL bytea_output = hex; SET LOCAL extra_float_digits = 3";

/// The values of `table.types`, with the catalogue's letters for them.
const KINDS: [(&str, &str); 5] = [
    ("TABLE", "'r'"),
    ("PARTITIONED TABLE", "'p'"),
    ("VIEW", "'v', 'm'"),
    ("MATERIALIZED VIEW", "'m'"),
    ("FOREIGN TABLE", "'f'"),
];

struct Session {
    connection: Connection,
    view: View,
}

/// A column as `RowDescription` has it.
#[derive(Debug, PartialEq, Eq)]
struct Description {
    name: String,
    /// The table's number and the column's in it; zeros for expressions.
    origin: (u32, u16),
    kind: u32,
    modifier: u32,
}

pub(super) async fn open(
    address: &Address,
    session: &[(&'static str, String)],
    view: View,
) -> Result<Box<dyn Reader>, Failure> {
    Ok(Box::new(Session { connection: connect(address, session).await?, view }))
}

impl Reader for Session {
    fn tables(&mut self) -> Answer<'_, Vec<(String, String)>> {
        Box::pin(async move {
            let kinds = self.view.kinds(&KINDS);
            let pattern = self.view.pattern.as_deref().unwrap_or("%");
            let sql = format!(
                "SELECT n.nspname, c.relname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace \
                 WHERE c.relkind IN ({kinds}) AND c.relpersistence <> 't' AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_' \
                 AND n.nspname LIKE {} ORDER BY 1, 2",
                literal(pattern)
            );
            let rows = self.connection.query(&sql).await?;
            let text = |row: &Vec<Option<bytestring::ByteString>>, place: usize| {
                row.get(place).cloned().flatten().unwrap_or_default().to_string()
            };
            Ok(rows.iter().map(|row| (text(row, 0), text(row, 1))).collect())
        })
    }

    fn now(&mut self) -> Answer<'_, i64> {
        Box::pin(async move {
            let sql = "SELECT (extract(epoch FROM pg_catalog.now()) * 1000000)::bigint";
            let rows = self.connection.query(sql).await?;
            let time = rows.first().and_then(|row| row.first()?.as_ref()?.parse().ok());
            time.ok_or_else(|| Failure::other("the server did not return its current time"))
        })
    }

    fn select<'a>(&'a mut self, sql: &'a str) -> Answer<'a, Vec<ResultColumn>> {
        Box::pin(async move {
            self.connection.query(BEGIN).await?;
            self.connection.query(&format!("DECLARE ottla_rows NO SCROLL CURSOR FOR {sql}")).await?;
            let descriptions = describe(&mut self.connection).await?;
            let facts = self.facts(&descriptions).await?;
            let column = |description: Description| {
                let (is_required, is_numbered) =
                    facts.origins.get(&description.origin).copied().unwrap_or_default();
                let is_enum = facts.enums.contains(&description.kind);
                ResultColumn {
                    form: if is_enum { Some(ColumnForm::Text) } else { form(&description, &self.view) },
                    name: description.name,
                    is_nullable: !is_required,
                    is_numbered,
                }
            };
            Ok(descriptions.into_iter().map(column).collect())
        })
    }

    fn rows(&mut self, count: usize) -> Answer<'_, Vec<Row>> {
        Box::pin(async move {
            let rows = self.connection.query(&format!("FETCH FORWARD {count} FROM ottla_rows")).await?;
            if rows.is_empty() {
                self.connection.query("COMMIT").await?;
            }
            let bytes = |row: Vec<Option<bytestring::ByteString>>| {
                row.into_iter().map(|value| value.map(|text| text.into_bytes())).collect()
            };
            Ok(rows.into_iter().map(bytes).collect())
        })
    }
}

/// What the catalogue adds.
struct Facts {
    /// Whether a column is NOT NULL, and whether the server numbers it.
    origins: HashMap<(u32, u16), (bool, bool)>,
    enums: Vec<u32>,
}

impl Session {
    async fn facts(&mut self, columns: &[Description]) -> Result<Facts, Failure> {
        let list = |numbers: &mut dyn Iterator<Item = u32>| {
            numbers.map(|number| number.to_string()).chain(["0".to_owned()]).collect::<Vec<_>>().join(",")
        };
        let tables = list(&mut columns.iter().map(|column| column.origin.0));
        let sql = format!(
            "SELECT a.attrelid, a.attnum, a.attnotnull, a.attidentity <> '' OR coalesce(pg_catalog.pg_get_expr(d.adbin, d.adrelid) LIKE 'nextval(%', false) \
             FROM pg_catalog.pg_attribute a LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum \
             WHERE a.attnum > 0 AND a.attrelid IN ({tables})"
        );
        let mut origins = HashMap::new();
        for row in self.connection.query(&sql).await? {
            let text = |place: usize| row.get(place).and_then(Option::as_deref).unwrap_or_default();
            let origin = (text(0).parse().unwrap_or(0), text(1).parse().unwrap_or(0));
            origins.insert(origin, (text(2) == "t", text(3) == "t"));
        }
        let types = list(&mut columns.iter().map(|column| column.kind));
        let sql = format!("SELECT oid FROM pg_catalog.pg_type WHERE typtype = 'e' AND oid IN ({types})");
        let rows = self.connection.query(&sql).await?;
        let enums = rows.iter().filter_map(|row| row.first()?.as_ref()?.parse().ok()).collect();
        Ok(Facts { origins, enums })
    }
}

/// Asks for the columns of the open cursor.
async fn describe(connection: &mut Connection) -> Result<Vec<Description>, Failure> {
    let mut request = BytesMut::new();
    frontend::describe(b'P', "ottla_rows", &mut request).map_err(ConnectionError::from)?;
    frontend::sync(&mut request);
    connection.send(&request).await?;
    let mut columns = Vec::new();
    loop {
        match connection.message().await? {
            (b'T', body) => columns = descriptions(body)?,
            (b'Z', _) => return Ok(columns),
            _ => {}
        }
    }
}

fn descriptions(body: Bytes) -> Result<Vec<Description>, ConnectionError> {
    let mut reader = ByteReader::new("RowDescription", body);
    let count = reader.u16("number of columns")?;
    let mut columns = Vec::new();
    for _ in 0..count {
        let name = reader.terminated("name")?.to_string();
        let origin = (reader.u32("table")?, reader.u16("column")?);
        let kind = reader.u32("type")?;
        reader.u16("size")?;
        let modifier = reader.u32("modifier")?;
        reader.u16("format")?;
        columns.push(Description { name, origin, kind, modifier });
    }
    Ok(columns)
}

/// The form of a built-in type by its number. JDBC's types decide, so that lists, intervals and addresses are left out.
fn form(column: &Description, view: &View) -> Option<ColumnForm> {
    let modifier = column.modifier.cast_signed();
    Some(match column.kind {
        16 => ColumnForm::Boolean,
        21 => ColumnForm::Int16,
        23 => ColumnForm::Int32,
        20 | 26 => ColumnForm::Int64,
        700 => ColumnForm::Float32,
        701 => ColumnForm::Float64,
        // The modifier has the precision above the scale, which has eleven bits, and is raised by four.
        1700 if modifier >= 4 => {
            let digits = modifier - 4;
            let scale = (digits & 0x7FF ^ 0x400) - 0x400;
            view.numeric.form(Some((u32::try_from(digits >> 16 & 0xFFFF).unwrap_or(0), scale)))
        }
        1700 => view.numeric.form(None),
        1560 if modifier <= 1 => ColumnForm::Boolean,
        1560 if modifier <= 8 => ColumnForm::Bits,
        18 | 19 | 25 | 114 | 142 | 1042 | 1043 | 2950 | 3802 => ColumnForm::Text,
        17 => ColumnForm::HexBytes,
        1082 => ColumnForm::Date,
        1083 | 1266 => ColumnForm::Time,
        1114 => ColumnForm::Timestamp { is_local: true },
        1184 => ColumnForm::Timestamp { is_local: false },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::source::column::NumericMapping;

    #[test]
    fn description_names_columns() {
        let body = b"\0\x01id\0\0\0\x40\x01\0\x02\0\0\0\x17\0\x04\xff\xff\xff\xff\0\0";
        let expected =
            Description { name: "id".to_owned(), origin: (16_385, 2), kind: 23, modifier: u32::MAX };
        assert_eq!(descriptions(Bytes::from_static(body)).unwrap(), [expected]);
        descriptions(Bytes::from_static(&body[..10])).unwrap_err();
    }

    #[test]
    fn numbers_have_their_digits() {
        let view = View { numeric: NumericMapping::None, pattern: None, types: Vec::new() };
        let form = |modifier| {
            let column = Description { name: String::new(), origin: (0, 0), kind: 1700, modifier };
            form(&column, &view)
        };
        assert_eq!(form(655_366), Some(ColumnForm::Decimal { precision: 10, scale: 2 }));
        assert_eq!(form(u32::MAX), Some(ColumnForm::Decimal { precision: 0, scale: 127 }));
    }
}
