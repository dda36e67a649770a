//! Replaces a table by the result of a query of a fresh one. A table that has had streams can be neither renamed nor copied whole.

use std::time::Duration;

use ottla_connect_core::{TaskError, Work};
use ottla_connect_data::name_uuid;
use ottla_http::percent::encode_form;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::target::BigQuery;
use crate::tables::names::literal;
use crate::tables::{CREATED, DISOWNED, Replacing, Table, protected};

/// After so long the task attends to its other tables, and asks again later.
const JOB_WAIT: Duration = Duration::from_secs(30);
const JOB_POLL: Duration = Duration::from_millis(500);

/// Whether a column, or a part of one, is masked or restricted.
fn has_tags(field: &Value) -> bool {
    !field["policyTags"]["names"][0].is_null()
        || !field["dataPolicies"][0].is_null()
        || field["fields"].as_array().is_some_and(|parts| parts.iter().any(has_tags))
}

impl BigQuery {
    /// The resource of a table.
    pub(super) async fn load(&mut self, name: &str) -> Result<Option<Value>, TaskError> {
        let found = self.rest.call("GET", &self.path(name), None, &[404]).await?;
        self.owners.note(name, found.as_ref().map(|found| found["description"].as_str().unwrap_or_default()));
        Ok(found)
    }

    /// Fails if the account may not run the query.
    pub(super) async fn dry_run(&self, query: &str) -> Result<(), TaskError> {
        let request = json!({"query": query, "useLegacySql": false, "dryRun": true});
        self.rest
            .call("POST", &format!("projects/{}/queries", self.project), Some(&request), &[])
            .await
            .map(drop)
    }

    async fn has_policies(&self, table: &str, resource: &Value) -> Result<bool, TaskError> {
        let listed =
            self.rest.call("GET", &format!("{}/rowAccessPolicies", self.path(table)), None, &[]).await?;
        Ok(has_tags(&resource["schema"]) || !listed.unwrap_or_default()["rowAccessPolicies"][0].is_null())
    }

    /// Runs a query once for each fresh table. The next task finds the job by its id, so none can end after later rows.
    async fn run_once(&self, query: &str, fresh: &Value) -> Result<(), TaskError> {
        let jobs = format!("projects/{}/jobs", self.project);
        let name = name_uuid(format!("{query} {}", fresh["creationTime"]).as_bytes());
        let location = fresh["location"].as_str().unwrap_or_default();

        let mut attempt = 0;
        loop {
            let id = format!("ottla_{name}_{attempt}");
            let job = json!({
                "jobReference": {"projectId": self.project, "jobId": id, "location": location},
                "configuration": {"query": {"query": query, "useLegacySql": false}},
            });
            let is_new = self.rest.call("POST", &jobs, Some(&job), &[409]).await?.is_some();
            match self.job_error(&format!("{jobs}/{id}?location={}", encode_form(location))).await? {
                Value::Null => return Ok(()),
                error if is_new => {
                    return Err(TaskError::retriable(format!(
                        "BigQuery failed to replace the table: {}",
                        error["message"]
                    )));
                }
                _ => attempt += 1,
            }
        }
    }

    /// Waits for the end of a job.
    async fn job_error(&self, path: &str) -> Result<Value, TaskError> {
        let deadline = Instant::now() + JOB_WAIT;
        while Instant::now() < deadline {
            let job = self.rest.call("GET", path, None, &[]).await?.unwrap_or_default();
            if job["status"]["state"] == "DONE" {
                return Ok(job["status"]["errorResult"].clone());
            }
            sleep(JOB_POLL).await;
        }
        Err(TaskError::retriable("BigQuery is still replacing the table with its new snapshot".to_owned()))
    }
}

impl Replacing for BigQuery {
    fn owner(&self, table: &str) -> Option<String> {
        self.owners.topic(table)
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        self.forget_streams(&table.name);
        Box::pin(self.create_table(table, Some(format!("{CREATED}{topic}"))))
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        self.owners.note(table, Some(DISOWNED));
        Box::pin(async move {
            self.rest
                .call("PATCH", &self.path(table), Some(&json!({"description": DISOWNED})), &[])
                .await
                .map(drop)
        })
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            let old = self.load(table).await?;
            let new = self.load(fresh).await?.unwrap_or_default();
            let Some(comment) = self.owners.check_swap(table, fresh)? else { return Ok(false) };

            if let Some(old) = &old
                && self.has_policies(table, old).await?
            {
                return Err(protected(table, fresh));
            }

            let from = self.quoted(fresh);
            let query = |to: String| {
                format!(
                    "CREATE OR REPLACE TABLE {to} LIKE {from} OPTIONS (description = {}) AS SELECT * FROM {from}",
                    literal(&comment)
                )
            };
            // BigQuery replaces no table by one that is clustered or partitioned in another way, as after a change of the key.
            if old.is_some_and(|old| {
                ["clustering", "timePartitioning"].iter().any(|part| old[part] != new[part])
            }) {
                self.dry_run(&query(self.quoted(&format!("{fresh}_trial")))).await?;
                self.rest.call("DELETE", &self.path(table), None, &[404]).await?;
            }
            self.forget_streams(table);
            self.run_once(&query(self.quoted(table)), &new).await?;

            let Some(replaced) = self.load(table).await? else { return Ok(false) };
            if replaced["tableConstraints"] != new["tableConstraints"] {
                self.rest
                    .call(
                        "PATCH",
                        &self.path(table),
                        Some(&json!({"tableConstraints": new["tableConstraints"]})),
                        &[],
                    )
                    .await?;
            }
            self.discard(fresh).await.map(|()| true)
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            self.load(fresh).await?;
            if self.owners.has_fresh(fresh)? {
                self.rest.call("DELETE", &self.path(fresh), None, &[404]).await?;
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_of_a_nested_column_is_found() {
        let schema = |names| json!({"fields": [{"name": "policyTags"}, {"fields": [{"policyTags": {"names": names}}]}]});
        assert!(has_tags(&schema(json!(["personal"]))));
        assert!(!has_tags(&schema(json!([]))));
    }
}
