//! OpenSearch as a target of the table writer.

use std::time::Duration;

use ottla_connect_core::{KeyValues, TaskContext, TaskError, Work};
use ottla_connect_data::SinkRecord;
use ottla_http::{Authorization, HttpClient, Proxy};
use serde_json::Value;

use super::{KEYS, requests};
use crate::tables::names::plain;
use crate::tables::service::{self, Purpose, answer_or_wait, is_busy, refusal};
use crate::tables::warehouse::Warehouse;
use crate::tables::{
    Abilities, Alteration, Batch, Cell, Column, DISOWNED, Outcome, Owners, Partition, Replacing, Table,
    TableSettings, Target, Type, documents,
};

/// No document may have these fields.
const METADATA: [&str; 13] = [
    "_data_stream_timestamp",
    "_doc_count",
    "_feature",
    "_field_names",
    "_id",
    "_ignored",
    "_index",
    "_nested_path",
    "_routing",
    "_seq_no",
    "_source",
    "_type",
    "_version",
];

pub(super) struct OpenSearch {
    http: HttpClient,
    purpose: Purpose,
    pub(super) owners: Owners,
    /// See [`Replacing::take_stale`].
    pub(super) stale: Vec<Partition>,
}

impl Warehouse for OpenSearch {
    const WITHOUT_EFFECT: &[&str] = &[];

    async fn open(context: &TaskContext, purpose: Purpose) -> Result<(Self, TableSettings), TaskError> {
        let values = KeyValues::new(KEYS, &context.settings)?;
        let mut options = service::options(&values, Proxy::Environment)?;
        let password = values.raw("connection.password");
        options.headers.extend(
            values
                .optional("connection.username")
                .map(|user| Authorization::Basic { user, password }.header()),
        );

        let http = service::connect("connection.url", values.text("connection.url"), options)?;
        let target = Self { http, purpose, owners: Owners::default(), stale: Vec::new() };
        if target.call("GET", "", "").await?.is_none_or(|about| about["version"]["number"].is_null()) {
            return Err(purpose.refusal("connection.url is not the address of OpenSearch".to_owned()));
        }
        Ok((target, TableSettings::default().with_keys(&values)))
    }
}

impl OpenSearch {
    /// Returns none if GET finds nothing.
    pub(super) async fn call(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Option<Value>, TaskError> {
        let path = format!("/{path}");
        let mut attempts = self.purpose.attempts();
        loop {
            let answer =
                self.http.send(method, &path, &[("Content-Type", "application/json")], body.as_bytes()).await;
            let Some(answer) = answer_or_wait(&self.http, answer, is_busy, &mut attempts).await? else {
                continue;
            };
            return match (answer.status, serde_json::from_slice(&answer.body)) {
                (200, Ok(body)) => Ok(Some(body)),
                (404, Ok(_)) if method == "GET" => Ok(None),
                _ => Err(self.purpose.refusal(refusal(&self.http, &answer))),
            };
        }
    }

    async fn write_one(&mut self, table: &Table, batch: &Batch) -> Result<Outcome, TaskError> {
        if batch.truncates {
            self.truncate(&table.name).await?;
        }
        if batch.rows.is_empty() {
            return Ok(Outcome::Stored);
        }

        // The server would create a missing index by itself, and the earlier rows would stay lost.
        let path =
            format!("{}/_bulk?require_alias=true&filter_path=items.*.status,items.*.error", table.name);
        let lines = requests::bulk(table, batch);
        let mut attempts = self.purpose.attempts();
        loop {
            // A deletion with a version does so despite require_alias.
            if batch.rows.iter().any(|row| row.is_deletion) && self.load(&table.name).await?.is_none() {
                return Err(TaskError::retriable(format!("the index {} is missing", table.name)));
            }
            let answer = self.call("POST", &path, &lines).await?.unwrap_or_default();
            self.stale.extend(requests::has_conflicts(&answer).then(|| batch.partition.clone()));
            match requests::outcome(batch, &answer) {
                Ok(outcome) => return Ok(outcome),
                Err(cause) => tokio::time::sleep(attempts.next(cause, Duration::ZERO)?).await,
            }
        }
    }
}

impl Target for OpenSearch {
    fn abilities(&self) -> Abilities {
        Abilities {
            name: "OpenSearch",
            announces: true,
            keeps_unavailable: false,
            streams: false,
            ignores_case: false,
            has_raw_text: false,
            batch_bytes: 4 << 20,
            joins_batches: false,
        }
    }

    fn route(&mut self, record: &SinkRecord) -> Result<Vec<String>, String> {
        match plain(&record.record.topic).trim_start_matches('_') {
            "" => {
                Err("the topic name must contain a letter or a digit to be used as an index name".to_owned())
            }
            name => Ok(vec![name.to_ascii_lowercase()]),
        }
    }

    fn column_name(&self, field: &str) -> String {
        if METADATA.contains(&field) { format!("{field}_") } else { field.replace('.', "_") }
    }

    fn stored_type(&self, wanted: Type) -> Type {
        documents::stored_type(wanted)
    }

    fn can_widen(&self, _: &Column, _: &Type) -> bool {
        false
    }

    fn check(&self, _: &Column, _: &Cell) -> Result<(), String> {
        Ok(())
    }

    fn adopt<'a>(&'a mut self, _: &'a Table) -> Work<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn replacing(&mut self) -> Option<&mut dyn Replacing> {
        Some(self)
    }

    fn describe<'a>(&'a mut self, name: &'a str) -> Work<'a, Option<Table>> {
        Box::pin(async move { Ok(self.load(name).await?.map(|index| index.definition.table)) })
    }

    fn create<'a>(&'a mut self, table: &'a Table) -> Work<'a, ()> {
        Box::pin(self.create_index(table, DISOWNED.to_owned()))
    }

    fn alter<'a>(&'a mut self, table: &'a Table, alterations: &'a [Alteration]) -> Work<'a, ()> {
        Box::pin(self.redefine(&table.name, |definition| definition.alter(alterations)))
    }

    fn write<'a>(&'a mut self, table: &'a Table, batches: &'a [&'a Batch]) -> Work<'a, Vec<Outcome>> {
        Box::pin(async move {
            let mut outcomes = Vec::new();
            for batch in batches {
                outcomes.push(self.write_one(table, batch).await?);
            }
            Ok(outcomes)
        })
    }
}
