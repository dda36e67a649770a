//! Warns of divisions and keys that differ from those of release 4a38489d, which guessed `BIGINT` where today's guess is `DECIMAL`.

use super::{Catalogue, Source};
use crate::formats::{Format, Spelling};
use crate::parser::ast::{CreateAs, Query};
use crate::parser::expression::{Expr, ExprKind, Operator};
use crate::types::SqlType;

const LEGACY_GUESS: &str = "Release 4a38489d inferred BIGINT, as do streams and tables that are created with stream-types in ottla.legacy";

/// Functions whose result is a whole number if their arguments are.
const KEEP_WHOLE: [&str; 10] = [
    "ABS",
    "COALESCE",
    "EARLIEST_BY_OFFSET",
    "GREATEST",
    "IFNULL",
    "LATEST_BY_OFFSET",
    "LEAST",
    "MAX",
    "MIN",
    "SUM",
];

/// What the numbers of an expression are. Of several operands, the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Numbers {
    Integers,
    /// Decimals that were guessed from whole numbers.
    Guessed,
    Others,
}

/// The warning for the first such division of a query.
pub fn division_warning(catalogue: &Catalogue, query: &Query) -> Option<String> {
    let sources = sources_of(catalogue, query);

    let mut division = None;
    for expression in query.clone().expressions_mut() {
        expression.walk(&mut |part| {
            if matches!(part.kind, ExprKind::Binary(Operator::Divide, ..))
                && numbers(part, &sources) == Numbers::Guessed
            {
                division.get_or_insert_with(|| part.to_string());
            }
        });
    }

    Some(format!(
        "{} keeps its fraction, since inferred whole numbers are DECIMAL. Cast the column to BIGINT or DOUBLE to choose the kind of \
         division. {LEGACY_GUESS}",
        division?
    ))
}

/// The warning for a result whose key is JSON only because its one column is such a decimal.
pub fn key_format_warning(catalogue: &Catalogue, create: &CreateAs) -> Option<String> {
    let query = &create.query;
    let sources = sources_of(catalogue, query);
    let [key] = query.partition_by.as_deref().unwrap_or(&query.group_by) else { return None };

    let has_format =
        create.properties.iter().any(|(name, _)| ["KEY_FORMAT", "FORMAT"].contains(&name.text.as_str()))
            || !matches!(sources.first()?.key.format, Format::Kafka | Format::None);
    (!has_format && numbers(key, &sources) == Numbers::Guessed).then(|| format!(
        "the key {key} is written as JSON, since inferred whole numbers are DECIMAL. Set KEY_FORMAT='JSON' to confirm that, or cast it to \
         BIGINT for eight bytes. {LEGACY_GUESS}"
    ))
}

fn sources_of<'a>(catalogue: &'a Catalogue, query: &Query) -> Vec<&'a Source> {
    query.sources().iter().filter_map(|name| Some(&**catalogue.sources.get(&name.text)?)).collect()
}

fn numbers(expression: &Expr, sources: &[&Source]) -> Numbers {
    let of = |operand: &Expr| numbers(operand, sources);
    match &expression.kind {
        ExprKind::Integer(_) | ExprKind::Cast(_, SqlType::Integer | SqlType::Bigint) => Numbers::Integers,
        ExprKind::Negate(operand) => of(operand),
        ExprKind::Binary(_, left, right) => of(left).max(of(right)),
        ExprKind::Call { name, .. } if name == "COUNT" => Numbers::Integers,
        ExprKind::Call { name, arguments } if KEEP_WHOLE.contains(&name.as_str()) => {
            arguments.iter().map(of).max().unwrap_or(Numbers::Others)
        }
        _ => match member(expression, sources) {
            Some((SqlType::Integer | SqlType::Bigint, _)) => Numbers::Integers,
            Some((SqlType::Numeric, spelling)) if spelling.is_none_or(|spelling| spelling.was_whole) => {
                Numbers::Guessed
            }
            _ => Numbers::Others,
        },
    }
}

/// The type and the spelling of a guessed column, or of a part of one. The result of a query does not know what its numbers were.
fn member<'a>(expression: &Expr, sources: &[&'a Source]) -> Option<(&'a SqlType, Option<&'a Spelling>)> {
    match &expression.kind {
        ExprKind::Column { name, .. } => sources.iter().find_map(|source| {
            let column = source.value.columns.iter().find(|column| column.name == *name)?;
            let spelling =
                if source.is_result { None } else { Some(source.value.spelling.as_ref()?.field(name)) };
            Some((&column.sql_type, spelling))
        }),
        ExprKind::Field(of, name) => {
            let (SqlType::Struct(fields), spelling) = member(of, sources)? else { return None };
            Some((
                &fields.iter().find(|(field, _)| field == name)?.1,
                spelling.map(|spelling| spelling.field(name)),
            ))
        }
        ExprKind::Index(of, _) => {
            let (SqlType::Array(item), spelling) = member(of, sources)? else { return None };
            Some((item, spelling))
        }
        _ => None,
    }
}
