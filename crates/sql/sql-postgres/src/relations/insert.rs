//! Writes the rows of an `INSERT` to the topic of a source, with the login of the session.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use futures_util::TryStreamExt;
use ottla_client::producer::ProducerRecord;
use ottla_json::members::{member, text_of};

use super::source::SourceSpec;
use super::statement::Insert;
use crate::answer::AnswerColumn;
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::planning::{Planner, Started};
use crate::statement::Question;
use crate::topics::CLIENT_ID;
use crate::views::json::ObjectWriter;

/// All rows are computed before the first is written, so that a failing query writes none.
const BYTES_MAX: usize = 128 << 20;

/// A key and a value.
type Record = (Option<String>, String);

/// The key of a record is the text of its one key column, as most producers write it, or an object of several.
fn records(spec: &SourceSpec, columns: &[AnswerColumn], rows: &RecordBatch) -> Result<Vec<Record>> {
    let all = || columns.iter().map(|column| &column.name).zip(rows.columns());
    let named = |name: &String| all().find(|(own, _)| *own == name);
    let lacks_value = |name| named(name).is_none_or(|(_, values)| values.logical_null_count() > 0);
    if let Some(column) = spec.columns.iter().find(|column| column.is_required && lacks_value(&column.name)) {
        return Err(QueryError::new(
            code::NOT_NULL,
            format!("null value in column \"{}\" violates not-null constraint", column.name),
        ));
    }

    let writers = [ObjectWriter::new(spec.key.iter().filter_map(named))?, ObjectWriter::new(all())?];
    let record = |row| {
        let [key, value] = writers.each_ref().map(|writer| {
            let mut text = String::new();
            writer.write(&mut text, row);
            text
        });
        let key = match &spec.key[..] {
            [] => None,
            [name] => member(&key, name)
                .and_then(|json| if json.starts_with('"') { text_of(json) } else { Some(json.into()) })
                .map(String::from),
            _ => Some(key),
        };
        (key, value)
    };
    Ok((0..rows.num_rows()).map(record).collect())
}

impl Planner {
    /// Gives the binder the target, and returns its topic.
    pub(crate) async fn insert_target(&mut self, name: &str) -> Result<(String, SourceSpec)> {
        let Some(relation) = self.moment.relation(name).await?.filter(|relation| relation.topic().is_some())
        else {
            let message = format!(
                "cannot execute INSERT: {name} is not a declared source; CREATE SOURCE declares the columns of a topic, and ottla produce \
                 writes any records"
            );
            return Err(QueryError::new(code::READ_ONLY, message));
        };

        let spec = SourceSpec::parse(&relation.text)?;
        if spec.has_changes || spec.has_schemas {
            return Err(QueryError::new(
                code::UNSUPPORTED,
                format!("INSERT supports only plain JSON, but {name} has another format; use ottla produce"),
            ));
        }
        let topic = relation.inputs[0].clone();
        if self.moment.views(false).await?.iter().any(|view| view.0["name"] == *topic) {
            return Err(QueryError::new(
                code::READ_ONLY,
                format!("cannot execute INSERT: only the materialized view {topic} can write to its topic"),
            ));
        }

        self.known.relations = vec![relation];
        Ok((topic, spec))
    }

    /// The answer has the number of rows, or with `is_trial` their records.
    pub(super) async fn insert(
        &mut self,
        insert: &Insert,
        parameters: &[Parameter],
        is_trial: bool,
    ) -> Result<Started> {
        let (topic, spec) = self.insert_target(&insert.table).await?;
        if insert.text == Insert::of_records(&insert.table) && !is_trial {
            let record = |[key, value]: &[Parameter; 2]| Some((key.text.clone(), value.text.clone()?));
            return Box::pin(
                self.produce(&topic, &Vec::from_iter(parameters.as_chunks().0.iter().filter_map(record))),
            )
            .await;
        }

        let Started { columns, first, mut rest, .. } =
            Box::pin(self.start_query(&Question::new(&insert.text)?, parameters)).await?;

        let mut first = first.into_iter();
        let mut all = Vec::new();
        let mut bytes = 0;
        while let Some(rows) = match (first.next(), &mut rest) {
            (None, Some(rest)) => rest.try_next().await?,
            (rows, _) => rows,
        } {
            all.extend(
                records(&spec, &columns, &rows)?
                    .into_iter()
                    .inspect(|(_, value)| bytes += value.len() + size_of::<Record>()),
            );
            if bytes > BYTES_MAX {
                return Err(QueryError::new(
                    code::LIMIT,
                    format!(
                        "the INSERT exceeds the maximum of {} MiB of rows; split it, or use a materialized view",
                        BYTES_MAX >> 20
                    ),
                ));
            }
        }

        if !is_trial {
            return Box::pin(self.produce(&topic, &all)).await;
        }

        let (keys, values): (Vec<_>, Vec<_>) = all.into_iter().unzip();
        let columns: [(_, ArrayRef); 2] =
            [("key", Arc::new(StringArray::from(keys))), ("value", Arc::new(StringArray::from(values)))];
        Ok(Started::of(RecordBatch::try_from_iter(columns)?))
    }

    async fn produce(&self, topic: &str, records: &[Record]) -> Result<Started> {
        // A producer would create a deleted topic again.
        self.cluster.describe(topic).await?;
        let producer = self
            .cluster
            .source
            .login
            .producer(&[CLIENT_ID])
            .map_err(|error| QueryError::new(code::CONNECTION, error.to_string()))?;

        let mut deliveries = Vec::new();
        let mut failure = None;
        for (key, value) in records {
            let record = ProducerRecord {
                topic,
                key: key.as_deref().map(str::as_bytes),
                value: Some(value.as_bytes()),
                ..ProducerRecord::default()
            };
            let Ok(delivery) = producer.send(&record).await.map_err(|error| failure = Some(error)) else {
                break;
            };
            deliveries.push(delivery);
        }
        producer.flush().await;

        let mut written = 0;
        for delivery in deliveries {
            match delivery.done().await {
                Ok(_) => written += 1,
                Err(error) => _ = failure.get_or_insert(error),
            }
        }

        let count: ArrayRef = Arc::new(Int64Array::from(vec![written]));
        failure.map_or(Ok(Started::of(RecordBatch::try_from_iter([("rows", count)])?)), |error| {
            Err(QueryError::new(
                code::INVALID,
                format!("{topic} has acknowledged only {written} of {} rows: {error}", records.len()),
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_the_text_of_one_column_or_an_object() {
        let columns: [(_, ArrayRef); 2] =
            [("a", Arc::new(StringArray::from(vec!["x\"y"]))), ("b", Arc::new(Int64Array::from(vec![7])))];
        let Started { columns, first, .. } = Started::of(RecordBatch::try_from_iter(columns).unwrap());
        let key = |key: &str| {
            let spec = SourceSpec::parse(&format!("(a text, b bigint, c int, primary key ({key}))")).unwrap();
            records(&spec, &columns, &first[0])
                .map_or_else(|error| error.code.to_owned(), |mut all| all.remove(0).0.unwrap())
        };
        assert_eq!(["a", "b", "b, a", "c"].map(key), ["x\"y", "7", r#"{"b":7,"a":"x\"y"}"#, code::NOT_NULL]);
    }
}
