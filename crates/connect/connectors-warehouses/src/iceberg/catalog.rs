//! The REST API of a catalog.

use std::time::SystemTime;

use ottla_connect_core::{TaskError, Work};
use ottla_connectors_http::http::masking::shown;
use ottla_http::HttpResponse;
use ottla_http::percent::encode;
use serde_json::{Value as Json, json};

use super::metadata::{Members, Metadata, Properties, properties};
use super::schema::elements;
use super::storage::{Access, overlay};
use crate::tables::service::{Purpose, is_busy};

/// The namespace of a table whose name has none.
const DEFAULT_NAMESPACE: &str = "default";

/// Carries requests to a catalog.
pub(super) trait Server: Send + Sync {
    /// Its address, for messages.
    fn name(&self) -> String;

    /// After an error the catalog may have got the request, and after an answer it may have got it twice.
    fn send<'a>(&'a self, method: &'a str, path: &'a str, body: &'a [u8]) -> Work<'a, HttpResponse>;
}

/// A catalog whose configuration is known.
pub(super) struct Catalog {
    server: Box<dyn Server>,
    /// `/v1`, and the catalog's prefix.
    root: String,
    /// Stands between the parts of a namespace in a path.
    separator: String,
    purpose: Purpose,
    access: Access,
}

/// A table as the catalog has it now.
pub(super) struct Loaded {
    pub(super) metadata: Metadata,
    pub(super) access: Access,
}

/// What has become of a change of a table.
pub(super) enum Update {
    Done(Box<Metadata>),
    /// Another change was first, or the outcome is unknown. Only the table itself tells whether it has this one.
    Doubtful(TaskError),
}

/// The parts of a table's namespace, and its own name.
fn parts(table: &str) -> (Vec<&str>, &str) {
    let (namespace, name) = table.rsplit_once('.').unwrap_or((DEFAULT_NAMESPACE, table));
    (namespace.split('.').collect(), name)
}

impl Catalog {
    /// Asks for the configuration. `own` has the settings behind `iceberg.catalog.`.
    pub(super) async fn open(
        server: Box<dyn Server>,
        own: &Properties,
        asks_machine: bool,
        purpose: Purpose,
    ) -> Result<Self, TaskError> {
        let mut catalog = Self {
            server,
            root: "/v1".to_owned(),
            separator: String::new(),
            purpose,
            access: Access::default(),
        };
        let query =
            own.get("warehouse").map(|name| format!("?warehouse={}", encode(name))).unwrap_or_default();
        let action = "to return its configuration";
        let answer = catalog.server.send("GET", &format!("/v1/config{query}"), &[]).await?;
        let config: Json = serde_json::from_slice(&answer.body).unwrap_or_default();
        if answer.status != 200 || !config.is_object() {
            let remedy =
                "; check iceberg.catalog.uri, which must not include /v1, and iceberg.catalog.warehouse";
            return Err(catalog.refusal(
                action,
                &answer,
                if matches!(answer.status, 200..=400 | 404) { remedy } else { "" },
            ));
        }
        let mut all = properties(&config["defaults"]);
        overlay(&mut all, own);
        overlay(&mut all, &properties(&config["overrides"]));
        if let Some(prefix) =
            all.get("prefix").map(|prefix| prefix.trim_matches('/')).filter(|prefix| !prefix.is_empty())
        {
            catalog.root = format!("/v1/{prefix}");
        }
        catalog.separator = all.get("namespace-separator").map_or("%1F", String::as_str).to_owned();
        catalog.access = Access { properties: all, vended: Vec::new(), asks_machine };
        Ok(catalog)
    }

    pub(super) async fn load(&self, table: &str) -> Result<Option<Loaded>, TaskError> {
        let answer = self.send_patiently("GET", &self.table_path(table), &[]).await?;
        match answer.status {
            200 => {}
            404 => return Ok(None),
            _ => return Err(self.refusal(&format!("to load {table}"), &answer, "")),
        }
        let (members, metadata) = read(table, &answer)?;
        let mut access = self.access.clone();
        overlay(&mut access.properties, &properties(&members.json("config")));
        let vended =
            |entry: &Json| Some((entry["prefix"].as_str()?.to_owned(), properties(&entry["config"])));
        access.vended = elements(&members.json("storage-credentials")).filter_map(vended).collect();
        Ok(Some(Loaded { metadata, access }))
    }

    /// Creates a table and its namespace, unless they exist. `request` lacks the name.
    pub(super) async fn create(&self, table: &str, mut request: Json) -> Result<(), TaskError> {
        let (namespace, name) = parts(table);
        request["name"] = name.into();
        let (path, request) = (self.tables_path(&namespace), request.to_string());
        let mut answer = self.send_patiently("POST", &path, request.as_bytes()).await?;
        if answer.status == 404 {
            for length in 1..=namespace.len() {
                let body = json!({ "namespace": namespace[..length], "properties": {} }).to_string();
                let answer = self
                    .send_patiently("POST", &format!("{}/namespaces", self.root), body.as_bytes())
                    .await?;
                // The outer ones may exist, and not be ours to create.
                if !matches!(answer.status, 200..300 | 409) && length == namespace.len() {
                    return Err(self.refusal(
                        &format!("to create the namespace {}", namespace.join(".")),
                        &answer,
                        "",
                    ));
                }
            }
            answer = self.send_patiently("POST", &path, request.as_bytes()).await?;
        }
        match answer.status {
            200..300 | 409 => Ok(()),
            _ => Err(self.refusal(&format!("to create {table}"), &answer, "")),
        }
    }

    /// Changes a table if it meets the requirements.
    pub(super) async fn update(
        &self,
        table: &str,
        requirements: Vec<Json>,
        updates: Vec<Json>,
    ) -> Result<Update, TaskError> {
        let (namespace, name) = parts(table);
        let identifier = json!({ "namespace": namespace, "name": name });
        let body =
            json!({ "identifier": identifier, "requirements": requirements, "updates": updates }).to_string();
        let answer = match self.server.send("POST", &self.table_path(table), body.as_bytes()).await {
            Err(error @ TaskError::Again { .. }) => return Ok(Update::Doubtful(error)),
            other => other?,
        };
        let refusal = || self.refusal(&format!("to change {table}"), &answer, "");
        match answer.status {
            200..300 => Ok(read(table, &answer)
                .map_or_else(|_| Update::Doubtful(refusal()), |(_, done)| Update::Done(done.into()))),
            status if status == 409 || is_busy(&answer) => Ok(Update::Doubtful(refusal())),
            _ => Err(refusal()),
        }
    }

    /// For requests that bear a repeat. A task that ends loses the rows that wait, and what it knows about keys.
    async fn send_patiently(&self, method: &str, path: &str, body: &[u8]) -> Result<HttpResponse, TaskError> {
        let mut attempts = self.purpose.attempts();
        loop {
            let error = match self.server.send(method, path, body).await {
                Ok(answer) if is_busy(&answer) => self.refusal("a request", &answer, ""),
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let TaskError::Again { cause, after } = error else { return Err(error) };
            tokio::time::sleep(attempts.next(cause, after)?).await;
        }
    }

    fn tables_path(&self, namespace: &[&str]) -> String {
        let namespace: Vec<_> = namespace.iter().map(|part| encode(part)).collect();
        format!("{}/namespaces/{}/tables", self.root, namespace.join(&self.separator))
    }

    fn table_path(&self, table: &str) -> String {
        let (namespace, name) = parts(table);
        format!("{}/{}", self.tables_path(&namespace), encode(name))
    }

    /// Administrators can mend rights and names while the task waits.
    fn refusal(&self, action: &str, answer: &HttpResponse, remedy: &str) -> TaskError {
        let json: Json = serde_json::from_slice(&answer.body).unwrap_or_default();
        let message = json["error"]["message"].as_str().map_or(&*answer.body, str::as_bytes);
        let remedy = match answer.status {
            401 | 419 => "; check iceberg.catalog.token, .credential or .rest.auth.type",
            403 => "; grant this permission to the catalog user",
            _ => remedy,
        };
        let (server, status) = (self.server.name(), answer.status);
        let cause = format!(
            "the catalog at {server} refuses {action} with status {status}{}{remedy}",
            shown("", message)
        );
        match status {
            400..=404 | 419 => self.purpose.refusal(cause),
            _ => TaskError::Again { cause, after: answer.wait(SystemTime::now()) },
        }
    }
}

fn read<'a>(table: &str, answer: &'a HttpResponse) -> Result<(Members<'a>, Metadata), TaskError> {
    let members = Members::parse(&answer.body)
        .map_err(|cause| TaskError::retriable(format!("the catalog's response for {table}: {cause}")))?;
    let metadata = Metadata::parse(members.text("metadata"));
    Ok((members, metadata.map_err(|cause| TaskError::Stop(format!("cannot write to {table}: {cause}")))?))
}
