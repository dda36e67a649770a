//! The rows of an `INSERT`, with the names and types of their source's columns.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{Insert, SetExpr};

use super::Binder;
use super::names::last_name;
use super::query::Rows;
use super::scope::{Column, Level, Scope};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::functions::call::strict;
use crate::functions::{Typed, intervals};
use crate::relations::source::{Content, FieldType, SourceSpec};
use crate::statement::refusal;
use crate::times::SECOND;
use crate::topics::sources::SourceFields;

/// Records have these two types in other forms than PostgreSQL's.
fn as_in_records(value: Typed) -> Typed {
    match value.data_type {
        DataType::Binary => strict("base64", vec![value], DataType::Utf8, |a| {
            Ok(Cell::Text(BASE64_STANDARD.encode(a[0].bytes()).into()))
        }),
        DataType::Interval(_) => strict("iso_interval", vec![value], DataType::Utf8, |a| {
            let [months, days, micros] = intervals::parts(&a[0]);
            let sign = if micros < 0 { "-" } else { "" };
            Ok(Cell::Text(
                format!(
                    "P{months}M{days}DT{sign}{}.{:06}S",
                    (micros / SECOND).abs(),
                    (micros % SECOND).abs()
                )
                .into(),
            ))
        }),
        _ => value,
    }
}

/// The numbers after the type of a column, if that is `vector`.
fn vector_size(spec: &SourceSpec, column: &str) -> Option<Vec<u32>> {
    let Content::Field(FieldType::Plain(written)) =
        &spec.columns.iter().find(|own| own.name == column)?.content
    else {
        return None;
    };
    let (name, numbers, _) = super::type_parts(written);
    (name == "vector").then_some(numbers)
}

impl Binder<'_> {
    /// The planner has made the target the first known relation.
    pub(super) fn inserted(&mut self, insert: &Insert) -> Result<Rows> {
        let target = self.known.relations.first().ok_or_else(|| refusal("insert"))?;
        let (Some(query), None, None) = (&insert.source, &insert.on, &insert.returning) else {
            return Err(QueryError::new(
                code::UNSUPPORTED,
                "INSERT supports only VALUES or a query, without ON CONFLICT or RETURNING; a new row always replaces the row with the same PRIMARY KEY",
            ));
        };

        let spec = SourceSpec::parse(&target.text)?;
        let mut targets = SourceFields::of(&spec)?.types(self.context);
        if !insert.columns.is_empty() {
            let take = |name: String| {
                let index = targets.iter().position(|(own, _)| own.eq_ignore_ascii_case(&name));
                let missing = || {
                    QueryError::new(
                        code::NO_COLUMN,
                        format!(
                            "column \"{name}\" of {} does not exist, is generated, or is specified twice",
                            target.name
                        ),
                    )
                };
                Ok(targets.remove(index.ok_or_else(missing)?))
            };
            targets = insert.columns.iter().map(last_name).map(take).collect::<Result<_>>()?;
        }

        let mut rows = match &*query.body {
            SetExpr::Values(values)
                if query.with.is_none() && query.limit_clause.is_none() && query.fetch.is_none() =>
            {
                let types = Vec::from_iter(targets.iter().map(|(name, data_type)| {
                    vector_size(&spec, name).map_or_else(|| data_type.clone(), |_| DataType::Utf8)
                }));
                self.within(Level::of_clause(Scope::default(), "VALUES"), |binder| {
                    binder.values(values, &types)
                })?
            }
            _ => self.query(query)?,
        };
        if !(insert.columns.len()..=targets.len()).contains(&rows.columns.len()) {
            return Err(QueryError::new(
                code::SYNTAX,
                format!("INSERT has {} expressions for {} target columns", rows.columns.len(), targets.len()),
            ));
        }

        for (column, (name, data_type)) in rows.columns.iter_mut().zip(targets) {
            if let Some(size) = vector_size(&spec, &name) {
                column.value = self.context.sized_vector(column.value.clone(), size.first().copied())?;
            }
            *column =
                Column { name, value: as_in_records(self.context.cast(column.value.clone(), &data_type)?) };
        }
        Ok(rows)
    }
}
