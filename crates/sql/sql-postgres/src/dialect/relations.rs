//! Expands the names of declared sources and plain views.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, ident};
use datafusion::sql::sqlparser::ast::{Ident, Query};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::IsOptional;
use ottla_sql_state::views::{Relation, RelationKind, WatermarkRule};

use super::arrival::TimeColumn;
use super::from::RECORD_COLUMNS;
use super::grammar::parse_with;
use super::names::folded;
use super::query::Rows;
use super::scope::{Column, Level, Scope};
use super::{Binder, Known, Records, TableName, plans};
use crate::catalog;
use crate::error::{QueryError, Result, code};
use crate::execution::view_optimizer;
use crate::functions::{Context, Mark, Typed};
use crate::relations::source::{Content, SourceSpec};
use crate::subplan::{Subplan, has_random};
use crate::topics::View;
use crate::topics::sources::SourceFields;
use crate::views::statement::quoted;

/// The column in which a materialized view gets the time that its watermark follows.
pub(crate) const EVENT_TIME: &str = "\0time";

/// Views within views, and all their uses in one query.
const DEPTH_MAX: usize = 64;
const USES_MAX: usize = 1000;

/// Whether a text has this word, which is in lower case.
pub(crate) fn mentions(text: &str, word: &str) -> bool {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .any(|own| own.eq_ignore_ascii_case(word))
}

pub(super) fn value_of(columns: &[Column], name: &str) -> Result<Typed> {
    let found = columns.iter().find(|column| column.name == name).map(|column| column.value.clone());
    found.ok_or_else(|| QueryError::new(code::NO_COLUMN, format!("column \"{name}\" does not exist")))
}

/// The column of the watermark, or else the record's timestamp.
fn declared_time(spec: &SourceSpec, columns: &[Column]) -> Result<Typed> {
    let name = spec.watermark.as_ref().map_or("_time", |(name, _)| name);
    let time = value_of(columns, name)?;
    let wrong = || {
        QueryError::new(
            code::TYPES,
            format!(
                "a watermark requires a timestamp column; add a column such as at AS to_timestamp({name})"
            ),
        )
    };
    matches!(time.data_type, DataType::Timestamp(..)).then_some(time).ok_or_else(wrong)
}

/// The time that the watermark of a source follows, from the fields of its records.
pub(crate) fn event_time(spec: &SourceSpec, fields: &[Field], context: &Context) -> Result<Typed> {
    let nested = SourceFields::of(spec)?.nested;
    let column = |field: &Field| {
        let mark =
            nested.get(field.name()).and_then(Mark::of_members).unwrap_or_else(|| catalog::mark(field));
        Column {
            name: field.name().clone(),
            value: Typed { mark, ..Typed::new(ident(field.name()), field.data_type().clone()) },
        }
    };
    let known = Known::default();
    let mut binder = Binder::new(context, &known);
    let columns = binder.source_columns(spec, fields.iter().map(column).collect())?;
    let time = declared_time(spec, &columns)?;

    // Some functions, such as `coalesce`, run only after the optimiser has rewritten them.
    let input =
        EmptyRelation { produce_one_row: false, schema: Arc::new(Schema::new(fields.to_vec()).try_into()?) };
    let plan = plans::project(LogicalPlan::EmptyRelation(input), vec![time.expr.clone().alias(EVENT_TIME)])?;
    Ok(time.with_expr(view_optimizer(context.zone()).optimize(&plan)?.expressions().swap_remove(0)))
}

/// The rule by which a view finds the late records, for all records at once.
fn late_query(source: &str, column: &str, rule: WatermarkRule) -> String {
    let WatermarkRule { delay, skew_max, lag_max, has_versions, .. } = rule;
    let [source, column] = [source, column].map(quoted);
    let [error, ticks, tick] = [WatermarkRule::CLOCK_ERROR, WatermarkRule::TICKS_APART, rule.tick()];
    let lag = lag_max.map_or_else(|| "NULL".to_owned(), |lag| lag.to_string());
    format!(
        r#"AS WITH times AS (
            SELECT *, (extract(epoch FROM {column}) * 1000000)::int8 AS " time",
                CASE WHEN _time <= now() + interval '{error} microseconds' THEN (extract(epoch FROM _time) * 1000000)::int8 END AS " stamp"
            FROM history({source})
        ), progress AS (
            SELECT *, CASE WHEN " time" <= " stamp" + {skew_max} + {error} THEN least(" time", " stamp" + {skew_max}) END AS " progress" FROM times
        ), arrivals AS (
            SELECT *, max(" stamp") OVER log AS " arrival", max(" progress") OVER log AS " own"
            FROM progress WINDOW log AS (PARTITION BY _partition ORDER BY _offset ROWS UNBOUNDED PRECEDING)
        ), peaks AS (
            SELECT *, max(" progress") OVER (ORDER BY coalesce(" arrival", 0) / {tick} RANGE BETWEEN UNBOUNDED PRECEDING AND {ticks} PRECEDING) AS " others"
            FROM arrivals
        )
        SELECT * FROM peaks WHERE " time" IS NULL AND NOT {has_versions}
            OR " time" < greatest(" own" - {delay}, " others" - {delay}, " arrival" - {lag}::int8)"#
    )
}

impl TableName {
    /// The records that the plain name of a source stands for.
    pub(crate) fn of_source(name: &str, spec: &SourceSpec) -> Self {
        Self::Source(
            name.to_owned(),
            Records::Of(if spec.key.is_empty() { View::Named } else { View::Latest }),
        )
    }
}

impl<'a> Binder<'a> {
    pub(super) fn relation(&self, name: &str) -> Option<&'a Relation> {
        self.known.relations.iter().find(|relation| relation.name == name)
    }

    /// The source with this name, for a clause that needs one.
    pub(super) fn source(&mut self, name: &str, clause: &str) -> Result<SourceSpec> {
        // The planner looks a name up when it is scanned.
        if self.relation(name).is_none() {
            self.scan(TableName::Topic(name.to_owned(), View::Named))?;
        }
        let missing = || {
            QueryError::new(
                code::INVALID,
                format!("{clause} requires a declared source, but {name} is not one; see CREATE SOURCE"),
            )
        };
        SourceSpec::parse(
            &self.relation(name).filter(|relation| relation.topic().is_some()).ok_or_else(missing)?.text,
        )
    }

    pub(super) fn expand(&mut self, relation: &Relation, view: View) -> Result<Rows> {
        let name = &relation.name;
        if relation.kind == RelationKind::View {
            return match view {
                View::Named => self.view_rows(name, &relation.text),
                _ => Err(QueryError::new(
                    code::INVALID,
                    format!("{name} is a plain view, so it does not support latest() or history()"),
                )),
            };
        }

        let spec = SourceSpec::parse(&relation.text)?;
        let table = if view == View::Named {
            TableName::of_source(name, &spec)
        } else {
            TableName::Source(name.clone(), Records::Of(view))
        };
        let rows = self.source_rows(table, &spec)?;
        Ok(self.without_record_columns(rows))
    }

    /// `late(source)`
    pub(super) fn late_rows(&mut self, name: &str) -> Result<Rows> {
        let spec = self.source(name, "late()")?;
        let Some((column, rule)) = &spec.watermark else {
            return Err(QueryError::new(
                code::INVALID,
                format!("{name} has no WATERMARK, so none of its records is late"),
            ));
        };

        let mut rows = if self.context.is_view {
            self.source_rows(TableName::Source(name.to_owned(), Records::Late), &spec)?
        } else {
            self.note_input(name);
            self.view_rows(
                "late()",
                &format!("{} -- {}", late_query(name, column, *rule), RECORD_COLUMNS.join(" ")),
            )?
        };
        rows.columns.truncate(spec.columns.len() + RECORD_COLUMNS.len());
        Ok(self.without_record_columns(rows))
    }

    pub(super) fn note_input(&mut self, name: &str) {
        if self.texts.len() == 2 {
            self.inputs.insert(name.to_owned());
        }
    }

    /// `*` has `_key` and the like only if its query names them.
    pub(super) fn without_record_columns(&self, mut rows: Rows) -> Rows {
        let text = self.texts.last().map_or("", |(_, text)| text);
        rows.columns.retain(|column| {
            !RECORD_COLUMNS.contains(&&*column.name)
                || mentions(text, &column.name)
                || column.name == "_time" && mentions(text, "proctime")
        });
        rows
    }

    pub(super) fn source_rows(&mut self, table: TableName, spec: &SourceSpec) -> Result<Rows> {
        let records = self.scan(table)?;
        let columns = self.source_columns(spec, records.columns)?;
        let keys = self.keys.pop_if(|(_, all)| all.contains(&columns[columns.len() - 1].value.expr));
        let rows = self.projected(records.plan, columns, Vec::new())?;
        self.note_keys(&rows.columns, &Vec::from_iter(keys.map(|_| spec.key.clone())));

        for (declared, column) in spec.columns.iter().zip(&rows.columns) {
            let is_proctime = matches!(&declared.content, Content::Generated(expr, _) if super::time_windows::unwrapped(expr, "proctime").is_some());
            if is_proctime || spec.watermark.as_ref().is_some_and(|(name, _)| *name == declared.name) {
                let offset = value_of(&rows.columns, "_offset")?.expr;
                self.arrivals.push(TimeColumn { time: column.value.expr.clone(), offset, is_proctime });
            }
        }
        Ok(rows)
    }

    /// The declared columns, and then those of all topics.
    fn source_columns(&mut self, spec: &SourceSpec, mut known: Vec<Column>) -> Result<Vec<Column>> {
        let mut time = known.pop_if(|column| column.name == EVENT_TIME).map(|column| column.value);
        let mut time_for =
            |name: &str| time.take_if(|_| spec.watermark.as_ref().is_some_and(|(column, _)| column == name));
        for Column { name, value } in &mut known {
            *value = time_for(name).unwrap_or_else(|| self.context.as_array(value.clone()));
        }

        for column in &spec.columns {
            let Content::Generated(expr, data_type) = &column.content else { continue };
            let level = Level::of_clause(Scope::of("", known.clone(), None)?, "a generated column");
            let mut value = self.detached(|binder| binder.within(level, |binder| binder.expr(expr)))?;
            if let Some(data_type) = data_type {
                value = self.cast(value, data_type, false)?;
            }

            let text = expr.to_string();
            let reads_clock = ["now", "current_timestamp", "current_date", "localtimestamp"]
                .iter()
                .any(|word| mentions(&text, word));
            if reads_clock
                || has_random(&value.expr)
                || plans::contains(&value.expr, &|part: &Expr| Subplan::of(part).is_some())
            {
                let message = format!(
                    "the generated column {} must depend only on its own record; use proctime() for the record's timestamp",
                    column.name
                );
                return Err(QueryError::new(code::INVALID, message));
            }
            known.push(Column { name: column.name.clone(), value: time_for(&column.name).unwrap_or(value) });
        }

        let names = spec.columns.iter().map(|column| &*column.name).chain(RECORD_COLUMNS);
        names.map(|name| Ok(Column { name: name.to_owned(), value: value_of(&known, name)? })).collect()
    }

    /// When a version begins. A deletion has its record's timestamp.
    pub(super) fn version_time(&self, spec: &SourceSpec, columns: &[Column]) -> Result<Typed> {
        let time = declared_time(spec, columns)?;
        // The reader of a view has filled that in.
        if self.context.is_view || spec.watermark.is_none() {
            return Ok(time);
        }

        let mut timestamp = value_of(columns, "_time")?;
        if timestamp.data_type != time.data_type {
            timestamp = self.context.apply("timezone", vec![Typed::constant("UTC"), timestamp])?;
        }
        self.coalesce(vec![time, timestamp])
    }

    /// Binds a stored text, which must not see the names and parameters of the query around it.
    fn detached<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        use std::mem::take;
        let outer = (
            take(&mut self.levels),
            take(&mut self.captures),
            take(&mut self.common_tables),
            take(&mut self.parameters),
        );
        let bound = bind(self);
        (self.levels, self.captures, self.common_tables, self.parameters) = outer;
        bound
    }

    fn view_rows(&mut self, name: &str, text: &str) -> Result<Rows> {
        self.view_uses += 1;
        if self.texts.iter().any(|(outer, _)| outer == name) {
            return Err(QueryError::new(
                code::INVALID,
                format!("the view {name} cannot read itself, or a view that reads it"),
            ));
        }
        if self.texts.len() > DEPTH_MAX || self.view_uses > USES_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the query exceeds the maximum of {USES_MAX} references to plain views, or of {DEPTH_MAX} nested views"
                ),
            ));
        }

        let (names, query): (Vec<Ident>, Box<Query>) = parse_with(text, |parser| {
            let names = parser.parse_parenthesized_column_list(IsOptional::Optional, false)?;
            parser.expect_keyword(Keyword::AS)?;
            Ok((names, parser.parse_query()?))
        })?;
        self.texts.push((name.to_owned(), text.to_owned()));
        let mut rows = self.detached(|binder| binder.query(&query))?;
        self.texts.pop();

        if names.len() > rows.columns.len() {
            return Err(QueryError::new(
                code::SYNTAX,
                "the view specifies more column names than its query has columns",
            ));
        }
        rows.columns.iter_mut().zip(&names).for_each(|(column, name)| column.name = folded(name));
        Ok(rows)
    }
}
