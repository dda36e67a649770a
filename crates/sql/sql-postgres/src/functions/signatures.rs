//! Chooses the function or operator for a name and the types of its arguments.
//!
//! A signature such as `substr|substring(text, int, int?) text` has names, parameters and the result. Types have their names in
//! `pg_type`, with `_` for arrays.
//!
//! | written | meaning |
//! | --- | --- |
//! | `int`, `numeric` | any integer, and any exact number, in their own types; as the result, one that fits them |
//! | `any`, `array`, `item` | any value; arrays and their items, which all get one type |
//! | `text?`, `text...` | an argument that may be left out; any number of them |
//! | `$1` | the result has the type of the first argument |
//! | `{key text, value jsonb}` | the result is a record |
//! | `setof text` | the result is rows, which the function returns as a list |
//! | `!text` | the function is called with nulls, too; else a null argument gives null |

use datafusion::arrow::datatypes::DataType;

use super::call::{strict, with_nulls};
use super::nested_text::REMEDY;
use super::types::{common, item_of, list_of, rank, record_of, shown};
use super::{
    Context, Definition, Run, Typed, arrays, format, intervals, json, numbers, patterns, system, texts, times,
};
use crate::cells::JSONB;
use crate::error::{QueryError, Result, code};

const TABLES: [&[Definition]; 10] = [
    super::vectors::FUNCTIONS,
    texts::FUNCTIONS,
    numbers::FUNCTIONS,
    times::FUNCTIONS,
    intervals::FUNCTIONS,
    format::FUNCTIONS,
    patterns::FUNCTIONS,
    json::FUNCTIONS,
    arrays::FUNCTIONS,
    system::FUNCTIONS,
];

/// The cost of a conversion that PostgreSQL makes only with a cast. Fields of JSON often are texts that hold other values.
const LENIENT: u32 = 100;

pub(crate) enum Called {
    Value(Typed),
    /// A list, each of whose items is a row.
    Rows(Typed),
}

impl Context {
    /// Calls a function or an operator that returns a value.
    pub(crate) fn apply(&self, name: &str, arguments: Vec<Typed>) -> Result<Typed> {
        let (Called::Value(value) | Called::Rows(value)) = self.call(name, arguments)?;
        Ok(value)
    }

    pub(crate) fn call(&self, name: &str, arguments: Vec<Typed>) -> Result<Called> {
        let arguments = self.with_arrays(name, arguments);
        if let Some(value) = numbers::arithmetic(self, name, &arguments)? {
            return Ok(Called::Value(value));
        }
        if let Some(value) = self.vector_function(name, &arguments)? {
            return Ok(Called::Value(value));
        }
        if let Some(value) = self.nested_test(name, &arguments)? {
            return Ok(Called::Value(value));
        }

        let named = TABLES.iter().copied().flatten().filter_map(|(signature, run)| {
            let (names, rest) = signature.split_once('(')?;
            // `|` is also in the names of operators.
            let is_named = names == name
                || name.starts_with(char::is_alphabetic) && names.split('|').any(|own| own == name);
            let (parameters, result) = rest.split_once(") ").filter(|_| is_named)?;
            let parameters = spread(parameters, arguments.len())?;
            let costs =
                parameters.iter().zip(&arguments).map(|(parameter, value)| self.cost(value, parameter));
            Some((costs.sum::<Option<u32>>()?, parameters, result, *run))
        });
        let mut named: Vec<_> = named.collect();
        named.sort_by_key(|(cost, ..)| *cost);
        // A literal that is no value of the nearest parameter may be one of the next, as in `now() - '1 hour'`.
        let mut first_error = None;
        for (_, parameters, result, run) in named {
            match self.called(name, &parameters, result, run, arguments.clone()) {
                Err(error) if error.code == code::INVALID_TEXT => first_error = first_error.or(Some(error)),
                called => return called,
            }
        }
        self.of_library(name, arguments).map(Called::Value).map_err(|error| first_error.unwrap_or(error))
    }

    fn called(
        &self,
        name: &str,
        parameters: &[&str],
        result: &str,
        run: Run,
        arguments: Vec<Typed>,
    ) -> Result<Called> {
        let item = self.item_type(name, parameters, &arguments)?;
        let passed = |(parameter, value): (&&str, Typed)| match *parameter {
            "any" => Ok(value),
            "int" if value.data_type.is_integer() => Ok(value),
            "int" => self.cast(value, &DataType::Int64),
            "numeric" => self.numeric(value),
            // A text that is no JSON gives null, so that `_value ->> 'name'` passes over such records.
            "jsonb" if value.data_type == DataType::Utf8 && !value.is_untyped() => Ok(value),
            "text" => self.implicit_text(value, name),
            other => self.cast(value, &self.written_type(other, &item)),
        };
        let arguments = parameters.iter().zip(arguments).map(passed).collect::<Result<Vec<_>>>()?;

        let (is_strict, result) = result.strip_prefix('!').map_or((true, result), |result| (false, result));
        let (is_set, result) = result.strip_prefix("setof ").map_or((false, result), |result| (true, result));
        let data_type = match result {
            "$1" => arguments[0].data_type.clone(),
            "int" => common(&arguments[0].data_type, &arguments[1].data_type).unwrap_or(DataType::Int64),
            "numeric" => numbers::result_type(name, &arguments),
            _ if parameters.first() == Some(&"jsonb") && self.returns_text(result, &arguments) => {
                DataType::Utf8
            }
            other => self.written_type(other, &item),
        };
        let (data_type, context) = (if is_set { list_of(data_type) } else { data_type }, self.clone());
        let value = match is_strict {
            true => strict(name, arguments, data_type, move |a| run(a, &context)),
            false => with_nulls(name, arguments, data_type, move |a| run(a, &context)),
        };
        Ok(if is_set { Called::Rows(value) } else { Called::Value(value) })
    }

    fn written_type(&self, written: &str, item: &DataType) -> DataType {
        match written {
            "item" => item.clone(),
            "array" => list_of(item.clone()),
            _ if let Some(fields) = written.strip_prefix('{') => {
                let fields =
                    fields.trim_end_matches('}').split(", ").filter_map(|field| field.split_once(' '));
                record_of(fields.map(|(name, of)| (name, self.written_type(of, item))))
            }
            name => self.type_named(name).unwrap_or(DataType::Null),
        }
    }

    /// The type that the arguments for `item`, and the items of those for `array`, have in common.
    fn item_type(&self, name: &str, parameters: &[&str], arguments: &[Typed]) -> Result<DataType> {
        let typed = parameters.iter().zip(arguments).filter(|(_, value)| !value.is_untyped());
        let mut types = typed.filter_map(|(parameter, value)| match *parameter {
            "item" => Some(&value.data_type),
            "array" => item_of(&value.data_type),
            _ => None,
        });
        let first = types.next().cloned().unwrap_or(DataType::Utf8);
        types.try_fold(first, |all, next| common(&all, next)).ok_or_else(|| missing(name, arguments))
    }

    /// How far a value is from a parameter; `None` if it cannot be passed.
    fn cost(&self, value: &Typed, parameter: &str) -> Option<u32> {
        let from = &value.data_type;
        let is_text = *from == DataType::Utf8;
        let to = match parameter {
            "any" => return Some(3),
            "item" => return Some(if item_of(from).is_some() { LENIENT } else { 3 }),
            _ if value.is_untyped() => {
                return Some(u32::from(parameter != "text"));
            }
            "array" => return item_of(from).map(|_| 0).or_else(|| is_text.then_some(LENIENT)),
            "int" if from.is_integer() => return Some(0),
            "int" => return (is_text || matches!(from, DataType::Decimal128(_, 0))).then_some(LENIENT),
            "numeric" if from.is_decimal() => return Some(0),
            name => self.type_named(name)?,
        };
        let is_preferred = matches!(to, DataType::Float64 | DataType::Timestamp(_, Some(_)));
        match (rank(from), rank(&to)) {
            _ if *from == to => Some(0),
            (Some(low), Some(high)) if low.0 == high.0 && low < high => {
                Some(if is_preferred { 1 } else { 2 })
            }
            _ if *from == DataType::Binary => None,
            _ if to == DataType::Utf8 => Some(LENIENT + 1),
            _ if is_text && to == JSONB => Some(LENIENT),
            _ if is_text && to.is_temporal() => Some(LENIENT + u32::from(!is_preferred)),
            _ => (to.is_nested() && (is_text || item_of(from).is_some())).then_some(LENIENT),
        }
    }
}

/// The parameter for each of this many arguments.
fn spread(parameters: &'static str, count: usize) -> Option<Vec<&'static str>> {
    let parameters: Vec<&str> = parameters.split(", ").filter(|parameter| !parameter.is_empty()).collect();
    let needed = parameters.iter().filter(|parameter| !parameter.ends_with(['?', '.'])).count();
    let rest = parameters.last().filter(|last| last.ends_with('.'));
    let parameter = |index| Some(parameters.get(index).or(rest)?.trim_end_matches(['?', '.']));
    (0..count).map(parameter).collect::<Option<_>>().filter(|_| count >= needed)
}

/// The error for a call with the wrong types.
pub(crate) fn missing(name: &str, arguments: &[Typed]) -> QueryError {
    let shown =
        |value: &Typed| if value.is_untyped() { "unknown".to_owned() } else { shown(&value.data_type) };
    let types: Vec<String> = arguments.iter().map(shown).collect();
    let remedy = if arguments.iter().any(|value| [JSONB, DataType::Utf8].contains(&value.data_type)) {
        "check the name, or cast the arguments; cast a JSON number as in (data->>'n')::numeric"
    } else if ["/", "*", "%", "to_timestamp"].contains(&name)
        && arguments.iter().any(|value| rank(&value.data_type) >= Some((1, 0)))
    {
        &format!(
            "the value is already a timestamp; use extract(epoch from value) to get its seconds. {REMEDY}"
        )
    } else {
        "check the name and the number of arguments, or cast them as in value::numeric or value::text"
    };
    let message = match &types[..] {
        _ if name.starts_with(|first: char| first.is_alphabetic() || first == '_') => {
            format!("function {name}({}) does not exist; {remedy}", types.join(", "))
        }
        [left, right] => format!("operator does not exist: {left} {name} {right}; {remedy}"),
        _ => format!("operator does not exist: {name} {}; {remedy}", types.join(", ")),
    };
    QueryError::new(code::NO_FUNCTION, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    #[test]
    fn each_signature_has_known_types() {
        let context = Context {
            settings: Settings::new("ann").into(),
            now: 0,
            tables: Default::default(),
            is_view: false,
            has_first_view_rules: false,
            notices: Default::default(),
        };
        for (signature, _) in TABLES.iter().copied().flatten() {
            let (parameters, result) =
                signature.split_once('(').unwrap().1.split_once(") ").expect(signature);
            let result = result.trim_start_matches('!').trim_start_matches("setof ");
            for name in parameters.split(", ").map(|name| name.trim_end_matches(['?', '.'])).chain([result]) {
                let is_special = ["", "any", "int", "$1"].contains(&name);
                let data_type = context.written_type(name, &DataType::Utf8);
                assert!(is_special || !data_type.to_string().contains("Null"), "{signature}");
            }
        }
    }
}
