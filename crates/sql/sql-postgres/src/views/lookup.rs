//! The cached plans of a session's key lookups. They need neither the planner nor the process for queries.
//!
//! The SQL server checks the caller's permissions and the view's build each time. After any failure, the query runs as usual.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, Int64Array, StringArray};
use datafusion::arrow::datatypes::DataType;
use ottla_service::{Caller, ServiceClient};
use ottla_sql_state::views::{FoundRow, LocalViews, RowKey, Shape};
use pgwire::api::Type;
use serde_json::{Value, json};

use super::access::record_key;
use super::client::{post, texts};
use super::compile::context_of;
use super::delta::batch;
use super::json::{Fields, fields_named, fields_of, read_objects};
use super::table::schema;
use crate::answer::{Answer, AnswerColumn};
use crate::dialect::Parameter;
use crate::settings::TypeRules;
use crate::statement::Question;

const PLANS_MAX: usize = 64;

/// A longer row needs the node's room for such rows, in case its client stalls.
const ROW_BYTES_MAX: usize = 64 << 10;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The plans of a session, by their texts.
#[derive(Default)]
pub(crate) struct Lookups {
    server: Option<Arc<ViewServer>>,
    plans: HashMap<Arc<str>, Arc<Lookup>>,
}

pub(crate) struct Lookup {
    server: Arc<ViewServer>,
    view: String,
    build: String,
    tasks: i32,
    key: Fields,
    /// The index of the parameter for each column of the key.
    parameters: Vec<usize>,
    /// Each selected column once.
    fields: Fields,
    columns: Vec<AnswerColumn>,
    type_rules: TypeRules,
}

/// The node's SQL server, for one caller.
pub(crate) struct ViewServer {
    pub(crate) client: ServiceClient,
    pub(crate) local: LocalViews,
    pub(crate) caller: Caller,
}

impl ViewServer {
    async fn row(&self, key: RowKey<'_>) -> Option<FoundRow> {
        if let Some(found) = self.local.row(&self.caller, key) {
            return Some(found);
        }

        let request = json!({ "name": key.view, "plannedFor": key.build, "keys": [[key.task, key.key]], "warnings": true });
        let response = post(Some(&self.client), "rows", request, TIMEOUT).await.ok()?;
        Some(FoundRow { row: texts(response.get("rows")?).pop(), warnings: texts(&response["warnings"]) })
    }
}

impl Lookups {
    pub(crate) fn new(server: Option<ViewServer>) -> Self {
        Self { server: server.map(Arc::new), plans: HashMap::new() }
    }

    pub(crate) fn get(&self, question: &Question, type_rules: TypeRules) -> Option<Arc<Lookup>> {
        self.plans.get(&question.text).filter(|lookup| lookup.type_rules == type_rules).cloned()
    }

    /// Keeps the plan that has come with an answer, in place of an earlier one.
    pub(crate) fn learn(&mut self, question: &Question, answer: &Answer, type_rules: TypeRules) {
        self.plans.remove(&question.text);
        if let Some(lookup) = self.server.as_ref().and_then(|server| Lookup::new(server, answer, type_rules))
        {
            if self.plans.len() == PLANS_MAX {
                self.plans.extract_if(|_, _| true).next();
            }
            self.plans.insert(Arc::clone(&question.text), Arc::new(lookup));
        }
    }
}

impl Lookup {
    fn new(server: &Arc<ViewServer>, answer: &Answer, type_rules: TypeRules) -> Option<Self> {
        let (view, build, tasks, shape, parameters, names): (_, _, _, Value, _, Vec<String>) =
            serde_json::from_value(answer.lookup.clone()?).ok()?;
        if (1..names.len()).any(|index| names[..index].contains(&names[index])) {
            return None;
        }

        let shape = Shape::from_json(&shape)?;
        // The connection prints instants in its own zone.
        let all = fields_of(&shape, &context_of(&json!({ "zone": "UTC" })).ok()?).ok()?;
        let key = fields_named(&all, &shape.key?)?;
        let fields = fields_named(&all, &names)?;
        Some(Self {
            server: Arc::clone(server),
            view,
            build,
            tasks,
            key,
            parameters,
            fields,
            columns: answer.columns.clone(),
            type_rules,
        })
    }

    /// `None` if the query must run as usual.
    pub(crate) async fn run(&self, parameters: &[Parameter]) -> Option<Answer> {
        let values = self
            .key
            .iter()
            .zip(&self.parameters)
            .map(|((_, data_type), index)| key_value(parameters.get(*index)?, data_type));
        let (task, key) = record_key(&self.key, &values.collect::<Option<Vec<_>>>()?, self.tasks)?;

        let FoundRow { row, warnings } =
            self.server.row(RowKey { view: &self.view, build: &self.build, task, key: &key }).await?;
        if row.as_ref().is_some_and(|row| row.len() > ROW_BYTES_MAX) {
            return None;
        }

        let rows = row.as_deref().into_iter().map(Some);
        let count = rows.len();
        let (columns, 0) = read_objects(rows, &self.fields).ok()? else { return None };
        let mut answer = Answer::of_batch(&batch(&schema(&self.fields), columns, count).ok()?).ok()?;
        answer.columns.clone_from(&self.columns);
        warnings.into_iter().for_each(|warning| answer.notices.add(warning));
        Some(answer)
    }
}

/// The value of a parameter for a column, if that takes none of the planner's casts.
fn key_value(parameter: &Parameter, column: &DataType) -> Option<ArrayRef> {
    let text = parameter.text.as_deref().filter(|text| !text.contains('\0'))?;
    let is_text = [Type::TEXT, Type::VARCHAR].contains(&parameter.postgres_type);
    if *column == DataType::Utf8 {
        return is_text.then(|| Arc::new(StringArray::from(vec![text])) as ArrayRef);
    }

    let column_bytes = column.primitive_width().filter(|_| column.is_signed_integer())?;
    let bytes = match parameter.postgres_type {
        Type::INT2 => 2,
        Type::INT4 => 4,
        Type::INT8 => 8,
        _ => is_text.then_some(column_bytes)?,
    };
    // All integer types have the same keys.
    let number = text.parse::<i64>().ok().filter(|number| matches!(number >> (8 * bytes - 1), 0 | -1))?;
    Some(Arc::new(Int64Array::from(vec![number])))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(postgres_type: Type, text: &str, column: DataType) -> Option<String> {
        let value = key_value(&Parameter { postgres_type, text: Some(text.to_owned()) }, &column)?;
        Some(record_key(&[("k".to_owned(), column)], &[value], 1)?.1)
    }

    #[test]
    fn parameter_that_needs_a_cast_is_left_to_the_planner() {
        assert_eq!(key(Type::INT2, "-07", DataType::Int64).unwrap(), r#"{"k":-7}"#);
        assert_eq!(key(Type::VARCHAR, "a\"", DataType::Utf8).unwrap(), r#"{"k":"a\""}"#);

        assert_eq!(key(Type::INT4, "7", DataType::Utf8), None);
        assert_eq!(key(Type::FLOAT8, "7", DataType::Int64), None);
        assert_eq!(key(Type::TEXT, "32768", DataType::Int16), None);
        assert_eq!(key(Type::TEXT, "7", DataType::Date32), None);
    }
}
