//! Which model has made the vectors of a column. Those of two models have a distance if their sizes are equal, but it means nothing.

use super::{Catalogue, Source};
use crate::functions::{DISTANCE, vector_type};
use crate::parser::ast::{Query, Relation, SelectItem};
use crate::parser::expression::{Expr, ExprKind};
use crate::parser::{Result, StatementError};

/// A column of a query's result that has embeddings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VectorColumn {
    pub name: String,
    /// The name of the model in statements.
    pub model: String,
    /// The [space](crate::models::Definition::vector_space) that the model had.
    pub space: String,
}

fn relations(query: &Query) -> impl Iterator<Item = &Relation> {
    std::iter::once(&query.from).chain(query.joins.iter().map(|join| &join.right))
}

fn columns_of<'a>(catalogue: &'a Catalogue, relation: &Relation) -> &'a [VectorColumn] {
    catalogue.vector_columns.get(&relation.name.text).map_or(&[], Vec::as_slice)
}

/// The origin of the vectors of an expression, if it is known.
fn origin(catalogue: &Catalogue, query: &Query, expression: &Expr) -> Option<VectorColumn> {
    match &expression.kind {
        ExprKind::Column { source, name } => relations(query)
            .filter(|relation| source.as_ref().is_none_or(|source| source == relation.alias()))
            .find_map(|relation| columns_of(catalogue, relation).iter().find(|column| column.name == *name))
            .cloned(),
        ExprKind::Call { name, arguments } => match (name.as_str(), &arguments.first()?.kind) {
            ("AI_EMBEDDING", ExprKind::Text(model)) => {
                let model = catalogue.model(model)?;
                Some(VectorColumn {
                    name: String::new(),
                    model: model.name.clone(),
                    space: model.vector_space(),
                })
            }
            ("LATEST_BY_OFFSET" | "EARLIEST_BY_OFFSET" | "AS_VALUE", _) => {
                origin(catalogue, query, &arguments[0])
            }
            _ => None,
        },
        _ => None,
    }
}

/// The columns of the result of a query that a model has filled, in this query or an earlier one.
pub fn vector_columns(catalogue: &Catalogue, query: &Query, result: &Source) -> Vec<VectorColumn> {
    let mut found = Vec::new();
    for item in &query.select {
        match item {
            SelectItem::One { expression, alias } => {
                let column = origin(catalogue, query, expression);
                found.extend(
                    column
                        .map(|column| VectorColumn { name: alias.clone().unwrap_or(column.name), ..column }),
                );
            }
            SelectItem::All { source, .. } => {
                let is_selected =
                    |relation: &&Relation| source.as_ref().is_none_or(|source| source == relation.alias());
                for relation in relations(query).filter(is_selected) {
                    let prefix =
                        if query.joins.is_empty() { String::new() } else { format!("{}_", relation.alias()) };
                    let renamed = |column: &VectorColumn| VectorColumn {
                        name: format!("{prefix}{}", column.name),
                        ..column.clone()
                    };
                    found.extend(columns_of(catalogue, relation).iter().map(renamed));
                }
            }
            SelectItem::Fields(_) => {}
        }
    }
    found.retain(|found| {
        result
            .value
            .columns
            .iter()
            .any(|column| column.name == found.name && column.sql_type == vector_type())
    });
    found
}

/// Refuses a distance between the vectors of different models.
pub fn check_vector_spaces(catalogue: &Catalogue, query: &Query) -> Result<()> {
    let mut error = None;
    for expression in query.clone().expressions_mut() {
        expression.walk(&mut |part| {
            if let ExprKind::Call { name, arguments } = &part.kind
                && let (DISTANCE, [one, other, ..]) = (name.as_str(), &arguments[..])
                && let [Some(first), Some(second)] = [one, other].map(|side| origin(catalogue, query, side))
                && first.space != second.space
            {
                let message = format!(
                    "vectors of two models cannot be compared: {one} is from {} ({}), and {other} from {} ({}). Use the same model for both",
                    first.model, first.space, second.model, second.space
                );
                error.get_or_insert_with(|| StatementError::new(part.at(), message));
            }
        });
    }
    error.map_or(Ok(()), Err)
}

/// Refuses a query that would add the vectors of another model to a column.
pub fn check_same_models(catalogue: &Catalogue, query: &Query, result: &Source, at: usize) -> Result<()> {
    let old = catalogue.vector_columns.get(&result.name).map_or(&[][..], Vec::as_slice);
    for new in vector_columns(catalogue, query, result) {
        if let Some(old) = old.iter().find(|old| old.name == new.name && old.space != new.space) {
            let message = format!(
                "{}.{} has vectors of {} ({}), which cannot be compared with those of {} ({}): write them to a new stream",
                result.name, old.name, old.model, old.space, new.model, new.space
            );
            return Err(StatementError::new(at, message));
        }
    }
    Ok(())
}
