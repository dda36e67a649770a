//! Chooses the signature of a function that matches the arguments.

use std::collections::BTreeMap;

use crate::parser::Signature;
use crate::types::SqlType;

/// A signature that matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Match {
    /// The type to which each argument is cast.
    pub(crate) parameters: Vec<SqlType>,
    pub(crate) result: SqlType,
}

/// The signature that needs the fewest casts of the arguments. `None` is the type of a null.
pub(crate) fn find(signatures: &[&str], arguments: &[Option<SqlType>]) -> Option<Match> {
    let fits = signatures.iter().filter_map(|text| fit(&Signature::parse(text).ok()?, arguments));
    fits.min_by_key(|(casts, _)| *casts).map(|(_, found)| found)
}

/// The type that holds the values of both types, if there is one.
pub(crate) fn common_type(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    match (left, right) {
        _ if left == right => Some(left.clone()),
        (SqlType::Double, other) | (other, SqlType::Double) if other.is_number() => Some(SqlType::Double),
        (SqlType::Numeric, other) | (other, SqlType::Numeric) if other.is_number() => Some(SqlType::Numeric),
        (SqlType::Decimal { .. }, _) | (_, SqlType::Decimal { .. }) => {
            let ((p1, s1), (p2, s2)) = (left.as_decimal()?, right.as_decimal()?);
            let scale = s1.max(s2);
            Some(SqlType::Decimal { precision: scale + (p1 - s1).max(p2 - s2), scale })
        }
        _ if left.is_number() && right.is_number() => Some(SqlType::Bigint),
        (SqlType::Array(left), SqlType::Array(right)) => {
            Some(SqlType::Array(Box::new(common_type(left, right)?)))
        }
        (SqlType::Map(key, left), SqlType::Map(other, right)) if key == other => {
            Some(SqlType::Map(key.clone(), Box::new(common_type(left, right)?)))
        }
        _ => None,
    }
}

type Bindings = BTreeMap<String, SqlType>;

fn fit(signature: &Signature, arguments: &[Option<SqlType>]) -> Option<(u32, Match)> {
    let (given, declared) = (arguments.len(), signature.parameters.len());
    let is_right_number = if signature.is_variadic { given + 1 >= declared } else { given == declared };
    if !is_right_number {
        return None;
    }
    let parameter = |index: usize| &signature.parameters[index.min(declared - 1)];
    let (mut bindings, mut casts) = (Bindings::new(), u32::from(signature.is_variadic));
    for (index, argument) in arguments.iter().enumerate() {
        if let Some(argument) = argument {
            casts += bind(parameter(index), argument, &mut bindings)?;
        }
    }
    let parameters = (0..given).map(|index| resolve(parameter(index), &bindings)).collect();
    Some((casts, Match { parameters, result: resolve(&signature.result, &bindings) }))
}

/// The cost of casting an argument to the parameter; `None` if there is no such cast.
fn bind(parameter: &SqlType, argument: &SqlType, bindings: &mut Bindings) -> Option<u32> {
    match (parameter, argument) {
        (SqlType::Named(name), _) => {
            let is_decimal = matches!(argument, SqlType::Decimal { .. } | SqlType::Numeric);
            if name == "N" && !argument.is_number() || name == "D" && !is_decimal {
                return None;
            }
            let bound = match bindings.get(name) {
                // Text is cast to a date or time if another argument is one.
                Some(bound) if bound.is_time() && *argument == SqlType::Varchar => bound.clone(),
                Some(SqlType::Varchar) if argument.is_time() => argument.clone(),
                Some(bound) => common_type(bound, argument)?,
                None => argument.clone(),
            };
            bindings.insert(name.clone(), bound);
            Some(0)
        }
        (SqlType::Array(parameter), SqlType::Array(argument)) => bind(parameter, argument, bindings),
        (SqlType::Map(key, value), SqlType::Map(other_key, other_value)) => {
            Some(bind(key, other_key, bindings)? + bind(value, other_value, bindings)?)
        }
        _ if parameter == argument => Some(0),
        (SqlType::Double, _) if argument.is_number() => Some(3),
        (SqlType::Decimal { .. }, SqlType::Integer | SqlType::Bigint | SqlType::Decimal { .. }) => Some(2),
        (SqlType::Bigint, SqlType::Integer) => Some(1),
        (SqlType::Bigint, SqlType::Numeric) => Some(4),
        (SqlType::Integer, SqlType::Numeric) => Some(5),
        (time, SqlType::Varchar) if time.is_time() => Some(4),
        _ => None,
    }
}

fn resolve(declared: &SqlType, bindings: &Bindings) -> SqlType {
    match declared {
        SqlType::Named(name) if name == "WHOLE" => match bindings.get("D") {
            Some(SqlType::Decimal { precision, scale }) => {
                SqlType::Decimal { precision: (precision - scale).max(1), scale: 0 }
            }
            Some(SqlType::Numeric) => SqlType::Numeric,
            _ => SqlType::Bigint,
        },
        SqlType::Named(name) => bindings.get(name).cloned().unwrap_or(SqlType::Varchar),
        SqlType::Array(item) => SqlType::Array(Box::new(resolve(item, bindings))),
        SqlType::Map(key, value) => {
            SqlType::Map(Box::new(resolve(key, bindings)), Box::new(resolve(value, bindings)))
        }
        SqlType::Struct(fields) => {
            let field = |(name, field): &(String, SqlType)| (name.clone(), resolve(field, bindings));
            SqlType::Struct(fields.iter().map(field).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chooses_signature_with_fewest_casts() {
        let signatures = ["(DOUBLE) DOUBLE", "(BIGINT) BIGINT", "(ARRAY<T>, T) BOOLEAN", "(N, N...) N"];
        let result = |arguments: &[SqlType]| {
            let arguments: Vec<_> = arguments.iter().cloned().map(Some).collect();
            find(&signatures, &arguments).map(|found| found.result)
        };
        assert_eq!(result(&[SqlType::Integer]), Some(SqlType::Bigint));
        assert_eq!(
            result(&[SqlType::Decimal { precision: 4, scale: 2 }]),
            Some(SqlType::Decimal { precision: 4, scale: 2 })
        );
        assert_eq!(result(&[SqlType::Integer, SqlType::Double]), Some(SqlType::Double));
        let texts = SqlType::Array(Box::new(SqlType::Varchar));
        assert_eq!(result(&[texts.clone(), SqlType::Varchar]), Some(SqlType::Boolean));
        assert_eq!(result(&[texts, SqlType::Integer]), None);
        assert_eq!(result(&[SqlType::Varchar]), None);
    }
}
