//! Parses what follows the name in `CREATE SOURCE` and `CREATE TABLE`.

use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, Expr, Ident};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use ottla_sql_state::views::WatermarkRule;

use crate::dialect::{self, RECORD_COLUMNS};
use crate::error::{QueryError, Result, code};
use crate::times::SECOND;
use crate::views::statement::microseconds;

const OPTIONS: &str = "topic, partitions, idle_timeout, max_clock_skew and max_lag";
const FORMAT: &str = "write FORMAT PLAIN | UPSERT | DEBEZIUM ENCODE JSON | AVRO | PROTOBUF";
const WATERMARK: &str =
    "write WATERMARK FOR t AS t - INTERVAL '5 seconds'; a source can have only one watermark";

const IDLE_TIMEOUT: i64 = 10 * SECOND;

/// Structs within each other.
const DEPTH_MAX: usize = 32;

#[derive(Debug, Default, PartialEq)]
pub(crate) struct SourceSpec {
    pub(crate) columns: Vec<SourceColumn>,
    pub(crate) key: Vec<String>,
    pub(crate) watermark: Option<(String, WatermarkRule)>,
    pub(crate) topic: Option<String>,
    pub(crate) partitions: Option<i32>,
    /// Whether the values are Debezium's change events.
    pub(crate) has_changes: bool,
    /// Whether they have schemas in the registry.
    pub(crate) has_schemas: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) struct SourceColumn {
    pub(crate) name: String,
    pub(crate) content: Content,
    pub(crate) is_required: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Content {
    Field(FieldType),
    Generated(Box<Expr>, Option<DataType>),
}

#[derive(Debug, PartialEq)]
pub(crate) enum FieldType {
    Plain(DataType),
    Struct(Vec<(String, Self)>),
}

fn invalid(message: impl Into<String>) -> QueryError {
    QueryError::new(code::SYNTAX, message.into())
}

/// A name such as `cardId` keeps its spelling, as that of a field does.
fn spelling(name: Ident) -> String {
    if name.quote_style.is_none() && name.value == name.value.to_uppercase() {
        name.value.to_lowercase()
    } else {
        name.value
    }
}

/// Takes these words if all of them are next.
fn skips(parser: &mut Parser<'_>, words: &str) -> bool {
    let is_next = words
        .split(' ')
        .enumerate()
        .all(|(index, word)| parser.peek_nth_token_ref(index).to_string().eq_ignore_ascii_case(word));
    if is_next {
        words.split(' ').for_each(|_| parser.advance_token());
    }
    is_next
}

/// A token such as `>>` ends several structs. `closed` counts those that it has ended in advance.
fn field_type(parser: &mut Parser<'_>, depth: usize, closed: &mut usize) -> Result<FieldType> {
    if depth == DEPTH_MAX || !skips(parser, "struct <") {
        return Ok(FieldType::Plain(parser.parse_data_type()?));
    }

    let mut fields = Vec::new();
    while *closed == 0 {
        fields.push((spelling(parser.parse_identifier()?), field_type(parser, depth + 1, closed)?));
        if *closed == 0 && !skips(parser, ",") {
            let end = parser.next_token().to_string();
            let is_end = end.len() <= depth + 1 && end.chars().all(|mark| mark == '>');
            *closed = is_end.then_some(end.len()).ok_or_else(|| invalid("write STRUCT<name type, …>"))?;
        }
    }
    *closed -= 1;
    Ok(if *closed == 0 && skips(parser, "[ ]") {
        FieldType::Plain(DataType::JSONB)
    } else {
        FieldType::Struct(fields)
    })
}

fn watermark(parser: &mut Parser<'_>) -> Option<(String, WatermarkRule)> {
    let column = parser.parse_identifier().ok()?;
    skips(parser, "as").then_some(())?;
    let (time, delay) = match parser.parse_expr().ok()? {
        Expr::BinaryOp { left, op: BinaryOperator::Minus, right } => {
            (*left, microseconds(&right.to_string().strip_prefix("INTERVAL ")?.replace('\'', ""))?)
        }
        time => (time, 0),
    };

    let rule =
        WatermarkRule { delay, idle_timeout: IDLE_TIMEOUT, skew_max: 0, lag_max: None, has_versions: false };
    matches!(time, Expr::Identifier(name) if name.value.eq_ignore_ascii_case(&column.value))
        .then_some((column.value, rule))
}

impl SourceSpec {
    /// Whether it differs from an older definition only in further columns.
    pub(super) fn extends(mut self, older: &Self) -> bool {
        self.columns.retain(|column| older.columns.iter().any(|known| known.name == column.name));
        self == *older
    }

    pub(crate) fn parse(text: &str) -> Result<Self> {
        dialect::parse_with(text, |parser| {
            let mut spec = Self::default();
            parser.expect_token(&Token::LParen)?;
            spec.read_list(parser, Self::read_element)?;

            let only_appends = skips(parser, "append only");
            if skips(parser, "with (") {
                spec.read_list(parser, Self::read_option)?;
            }
            if skips(parser, "format") {
                spec.read_format(parser)?;
            }
            if only_appends && !spec.key.is_empty() {
                return Err(invalid(
                    "APPEND ONLY cannot be used with a PRIMARY KEY, because a record would replace the row with the same key",
                ));
            }
            spec.watermark.iter_mut().for_each(|(_, rule)| rule.has_versions = !spec.key.is_empty());
            spec.resolve_names().map(|()| spec)
        })
    }

    fn read_list(
        &mut self,
        parser: &mut Parser<'_>,
        read: fn(&mut Self, &mut Parser<'_>) -> Result<()>,
    ) -> Result<()> {
        read(self, parser)?;
        while skips(parser, ",") {
            read(self, parser)?;
        }
        Ok(parser.expect_token(&Token::RParen).map(drop)?)
    }

    fn set_key(&mut self, parser: &mut Parser<'_>, key: Vec<String>) -> Result<()> {
        skips(parser, "not enforced");
        std::mem::replace(&mut self.key, key)
            .is_empty()
            .then_some(())
            .ok_or_else(|| invalid("multiple primary keys are not allowed"))
    }

    fn read_element(&mut self, parser: &mut Parser<'_>) -> Result<()> {
        if skips(parser, "watermark for") {
            self.watermark = Some(
                watermark(parser).filter(|_| self.watermark.is_none()).ok_or_else(|| invalid(WATERMARK))?,
            );
            return Ok(());
        }
        if skips(parser, "primary key (") {
            let names = parser.parse_comma_separated(|parser| parser.parse_identifier().map(spelling))?;
            parser.expect_token(&Token::RParen)?;
            return self.set_key(parser, names);
        }

        let name = spelling(parser.parse_identifier()?);
        let content = match (!skips(parser, "as")).then(|| field_type(parser, 0, &mut 0)).transpose()? {
            None => Content::Generated(parser.parse_expr()?.into(), None),
            Some(FieldType::Plain(data_type))
                if skips(parser, "as") || skips(parser, "generated always as") =>
            {
                Content::Generated(parser.parse_expr()?.into(), Some(data_type))
            }
            Some(field) => Content::Field(field),
        };

        let mut is_required = false;
        while !matches!(parser.peek_token_ref().token, Token::Comma | Token::RParen | Token::EOF) {
            if skips(parser, "not null") {
                is_required = true;
            } else if skips(parser, "primary key") {
                self.set_key(parser, vec![name.clone()])?;
            } else if !skips(parser, "null") && !skips(parser, "stored") {
                return Err(invalid(format!(
                    "the column {name} may have the constraints NOT NULL and PRIMARY KEY, but not {}",
                    parser.peek_token_ref()
                )));
            }
        }
        self.columns.push(SourceColumn { name, content, is_required });
        Ok(())
    }

    fn read_option(&mut self, parser: &mut Parser<'_>) -> Result<()> {
        let name = parser.parse_object_name(false)?.to_string().replace('\'', "").to_lowercase();
        parser.expect_token(&Token::Eq)?;
        let value = match parser.next_token().token {
            Token::SingleQuotedString(text) => text,
            other => other.to_string(),
        };

        match (&*name, &mut self.watermark, microseconds(&value)) {
            ("connector", ..) if value == "kafka" => {}
            ("scan.startup.mode", ..) if value == "earliest" => {}
            ("topic", ..) => self.topic = Some(value),
            ("partitions", ..) if let Ok(count @ 1..) = value.parse() => self.partitions = Some(count),
            ("idle_timeout", Some((_, rule)), Some(period @ SECOND..)) => rule.idle_timeout = period,
            ("max_clock_skew", Some((_, rule)), Some(period)) => rule.skew_max = period,
            ("max_lag", Some((_, rule)), Some(period @ SECOND..)) => rule.lag_max = Some(period),
            ("idle_timeout" | "max_clock_skew" | "max_lag", ..) => {
                return Err(invalid(format!(
                    "{name} requires a WATERMARK, and an interval of at least '1 second'"
                )));
            }
            _ => {
                return Err(invalid(format!(
                    "{name} = '{value}' is not supported: a source reads a topic of this cluster, and its options are {OPTIONS}"
                )));
            }
        }
        Ok(())
    }

    fn read_format(&mut self, parser: &mut Parser<'_>) -> Result<()> {
        let words = [(); 3].map(|()| parser.next_token().to_string().to_lowercase());
        let [format @ ("plain" | "upsert" | "debezium"), "encode", encoding @ ("json" | "avro" | "protobuf")] =
            words.each_ref().map(String::as_str)
        else {
            return Err(invalid(FORMAT));
        };
        if format != "plain" && self.key.is_empty() {
            return Err(invalid(format!("FORMAT {} needs a PRIMARY KEY", format.to_uppercase())));
        }

        self.has_changes = format == "debezium";
        self.has_schemas = encoding != "json";
        Ok(())
    }

    /// Gives the key and the watermark the spelling of their columns.
    fn resolve_names(&mut self) -> Result<()> {
        let mut names = std::collections::BTreeSet::from(RECORD_COLUMNS.map(str::to_owned));
        if let Some(SourceColumn { name, .. }) =
            self.columns.iter().find(|column| !names.insert(column.name.to_lowercase()))
        {
            return Err(QueryError::new(
                code::DUPLICATE_COLUMN,
                format!("column \"{name}\" specified more than once, or conflicts with a system column"),
            ));
        }

        let time = self.watermark.iter_mut().map(|(name, _)| name).filter(|name| *name != "_time");
        for name in self.key.iter_mut().chain(time) {
            let column = self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
            name.clone_from(
                &column
                    .ok_or_else(|| {
                        QueryError::new(code::NO_COLUMN, format!("column \"{name}\" does not exist"))
                    })?
                    .name,
            );
        }
        for column in self.columns.iter_mut().filter(|column| self.key.contains(&column.name)) {
            if matches!(column.content, Content::Generated(..)) {
                return Err(invalid(format!(
                    "{} is generated, so it cannot be in the PRIMARY KEY",
                    column.name
                )));
            }
            column.is_required = true;
        }
        Ok(())
    }

    /// The columns that records have.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&String, &FieldType)> {
        self.columns.iter().filter_map(|column| {
            if let Content::Field(field) = &column.content { Some((&column.name, field)) } else { None }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declaration_has_columns_key_and_watermark() {
        let spec = SourceSpec::parse(
            "(cardId text, DATA struct<a struct<b struct<c int>>>, at as data.a, primary key (cardid), \
             watermark for at as at - interval '15' seconds) with (connector = 'kafka', topic = 'a-b', max_lag = '1 minute') \
             format debezium encode avro",
        )
        .unwrap();

        assert_eq!(Vec::from_iter(spec.fields().map(|(name, _)| name)), ["cardId", "data"]);
        assert_eq!(
            (&*spec.key[0], spec.topic.as_deref(), spec.has_changes, spec.has_schemas),
            ("cardId", Some("a-b"), true, true)
        );
        assert_eq!(
            spec.watermark.map(|(_, rule)| (rule.delay, rule.lag_max)),
            Some((15 * SECOND, Some(60 * SECOND)))
        );
    }

    #[test]
    fn refusal_names_the_cause() {
        for (text, cause) in [
            ("(a int, A text)", "more than once"),
            ("(a int default 1)", "but not default"),
            ("(a struct<b int>>)", "STRUCT<"),
            ("(a timestamp, watermark for a as a + interval '1 second')", "WATERMARK FOR"),
            ("(a int) with (properties.bootstrap.server = 'x')", "this cluster"),
            ("(a int) format upsert encode json", "PRIMARY KEY"),
        ] {
            assert!(SourceSpec::parse(text).unwrap_err().message.contains(cause), "{text}");
        }
    }

    #[test]
    fn only_further_columns_extend_a_source() {
        let older = SourceSpec::parse("(a int, b as a + 1)").unwrap();
        let texts = [
            "(c text, a int, b as a + 1)",
            "(a int8, b as a + 1)",
            "(a int)",
            "(a int, b as a + 1, c int primary key)",
        ];
        assert_eq!(
            texts.map(|text| SourceSpec::parse(text).unwrap().extends(&older)),
            [true, false, false, false]
        );
    }
}
