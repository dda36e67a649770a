//! Snowflake's two APIs, for SQL and for streaming, with their logins.

use std::time::Duration;

use aws_lc_rs::{digest, rand};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_connect_core::{KeyValues, TaskError};
use ottla_connect_data::name_uuid;
use ottla_connectors_databases::databases::postgres::quoted;
use ottla_connectors_http::cloud::jwt::RsaKey;
use ottla_connectors_http::cloud::oauth::{JWT_GRANT, unix_seconds};
use ottla_connectors_http::http::settings::proxy;
use ottla_http::percent::encode_form;
use ottla_http::{HttpClient, HttpOptions, HttpResponse};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::naming::resolved;
use crate::tables::service::{self, Purpose, answer_or_wait, is_busy, refusal};

const TOKEN_TYPE: &str = "X-Snowflake-Authorization-Token-Type";

/// Tokens last an hour at most.
const TOKEN_SECONDS: u64 = 3000;
const RENEWAL: Duration = Duration::from_secs(1800);

/// After so many seconds Snowflake cancels a statement.
const STATEMENT_SECONDS: u64 = 3600;

/// The code of an error for an object that is missing, or that the role may not see.
const NOT_FOUND: &str = "002003";

/// A user's connection to a schema.
pub(super) struct Client {
    account: HttpClient,
    options: HttpOptions,
    key: RsaKey,
    /// `ACCOUNT.USER`
    subject: String,
    role: String,
    warehouse: Option<String>,
    pub(super) database: String,
    pub(super) schema: String,
    purpose: Purpose,
    jwt: Option<(String, Instant)>,
    streaming: Option<Streaming>,
}

/// The host for streaming, with its token.
struct Streaming {
    http: HttpClient,
    authorization: String,
    since: Instant,
}

/// The result of a statement. All values are text.
#[derive(Debug, Default)]
pub(super) struct Rows {
    names: Vec<String>,
    pub(super) rows: Vec<Vec<Option<String>>>,
}

impl Rows {
    /// A row's value in the column with this name; empty for null.
    pub(super) fn value<'a>(&self, row: &'a [Option<String>], name: &str) -> &'a str {
        let place = self.names.iter().position(|known| known.eq_ignore_ascii_case(name));
        place.and_then(|place| row.get(place)?.as_deref()).unwrap_or_default()
    }
}

impl Client {
    pub(super) fn new(values: &KeyValues<'_>, purpose: Purpose) -> Result<Self, TaskError> {
        let name = values.text("snowflake.url.name");
        let (protocol, host) = name.split_once("://").unwrap_or(("https", name));
        let login =
            values.optional("jvm.proxy.username").map(|user| (user, values.raw("jvm.proxy.password")));
        let options = service::options(values, proxy(values, "jvm.proxy", login)?)?;
        let options = HttpOptions {
            headers: [("User-Agent", "Ottla"), ("Accept", "application/json")]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into(),
            ..options
        };
        let account = values
            .optional("ottla.snowflake.account")
            .or_else(|| host.split(['.', ':']).next())
            .unwrap_or_default();
        let key = RsaKey::read(
            values.text("snowflake.private.key"),
            values.optional("snowflake.private.key.passphrase"),
        );
        Ok(Self {
            account: service::connect(
                "snowflake.url.name",
                &format!("{protocol}://{host}"),
                options.clone(),
            )?,
            options,
            key: key.map_err(|cause| TaskError::Stop(format!("snowflake.private.key: {cause}")))?,
            subject: format!("{account}.{}", values.text("snowflake.user.name")).to_uppercase(),
            role: resolved(values.text("snowflake.role.name")),
            warehouse: values.optional("ottla.snowflake.warehouse").map(resolved),
            database: resolved(values.text("snowflake.database.name")),
            schema: resolved(values.text("snowflake.schema.name")),
            purpose,
            jwt: None,
            streaming: None,
        })
    }

    /// The full name of a table in SQL.
    pub(super) fn table(&self, name: &str) -> String {
        [&*self.database, &self.schema, name].map(quoted).join(".")
    }

    fn jwt(&mut self) -> String {
        self.jwt.take_if(|(_, since)| since.elapsed() > RENEWAL);
        let sign = || {
            let fingerprint = STANDARD.encode(digest::digest(&digest::SHA256, self.key.public_der()));
            let (subject, now) = (&self.subject, unix_seconds());
            let scope = format!("session:role:{}", self.role);
            let claims = json!({"iss": format!("{subject}.SHA256:{fingerprint}"), "sub": subject, "scp": scope, "iat": now, "exp": now + TOKEN_SECONDS});
            (self.key.jwt(&claims), Instant::now())
        };
        self.jwt.get_or_insert_with(sign).0.clone()
    }

    /// Sends a request to the account's host. `retry` is added to the path of a repeat.
    async fn send(
        &mut self,
        method: &str,
        (path, retry): (&str, &str),
        content_type: &str,
        body: &str,
    ) -> Result<HttpResponse, TaskError> {
        let (mut attempts, mut full_path) = (self.purpose.attempts(), path.to_owned());
        loop {
            let authorization = format!("Bearer {}", self.jwt());
            let headers = [
                ("Authorization", &*authorization),
                (TOKEN_TYPE, "KEYPAIR_JWT"),
                ("Content-Type", content_type),
            ];
            let answer = self.account.send(method, &full_path, &headers, body.as_bytes()).await;
            match answer_or_wait(&self.account, answer, is_busy, &mut attempts).await? {
                Some(answer) if matches!(answer.status, 401 | 403) => {
                    self.jwt = None;
                    let remedy = format!(
                        "check that the user {} has the public key of snowflake.private.key, and the role {}",
                        self.subject, self.role
                    );
                    return Err(self
                        .purpose
                        .refusal(format!("{}; {remedy}", refusal(&self.account, &answer))));
                }
                Some(answer) => return Ok(answer),
                None => full_path = format!("{path}{retry}"),
            }
        }
    }

    /// Runs a statement that can be repeated.
    pub(super) async fn run(&mut self, statement: &str) -> Result<Rows, TaskError> {
        self.try_run(statement).await?.map_err(|cause| self.purpose.refusal(cause))
    }

    /// The same. The inner error says that an object is missing.
    pub(super) async fn try_run(&mut self, statement: &str) -> Result<Result<Rows, String>, TaskError> {
        let mut request = json!({"statement": statement, "timeout": STATEMENT_SECONDS, "role": self.role, "database": self.database, "schema": self.schema});
        if let Some(warehouse) = &self.warehouse {
            request["warehouse"] = warehouse.clone().into();
        }
        let mut id = [0; 16];
        rand::fill(&mut id)
            .map_err(|_| TaskError::retriable("the system's random number generator failed".to_owned()))?;
        let path = format!("/api/v2/statements?requestId={}", name_uuid(&id));
        let mut answer =
            self.send("POST", (&path, "&retry=true"), "application/json", &request.to_string()).await?;
        let mut pause = Duration::from_millis(50);
        loop {
            let mut body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            match (answer.status, body["statementHandle"].as_str(), body["message"].as_str()) {
                (200, ..) => {
                    return Ok(Ok(rows(&mut body)
                        .ok_or_else(|| TaskError::retriable(refusal(&self.account, &answer)))?));
                }
                (202, Some(handle), _) => {
                    sleep(pause).await;
                    pause = (pause * 2).min(Duration::from_secs(2));
                    answer = self
                        .send(
                            "GET",
                            (&format!("/api/v2/statements/{}", encode_form(handle)), ""),
                            "application/json",
                            "",
                        )
                        .await?;
                }
                (_, _, Some(message)) => {
                    let verb = statement.split(' ').next().unwrap_or_default();
                    let hint = if message.contains("No active warehouse") {
                        "; set ottla.snowflake.warehouse"
                    } else {
                        ""
                    };
                    let cause = format!("Snowflake refuses {verb}: {}{hint}", message.replace('\n', " "));
                    return if body["code"] == NOT_FOUND {
                        Ok(Err(cause))
                    } else {
                        Err(self.purpose.refusal(cause))
                    };
                }
                _ => return Err(TaskError::retriable(refusal(&self.account, &answer))),
            }
        }
    }

    /// Finds the host for streaming, and gets a token for it.
    pub(super) async fn log_in_for_streaming(&mut self) -> Result<(), TaskError> {
        let answer = self.send("GET", ("/v2/streaming/hostname", ""), "application/json", "").await?;
        // Certificates have no underscores.
        let host = self.text_of(&answer, &["hostname"])?.replace('_', "-");
        let form = format!("grant_type={}&scope={}", encode_form(JWT_GRANT), encode_form(&host));
        let answer =
            self.send("POST", ("/oauth/token", ""), "application/x-www-form-urlencoded", &form).await?;
        let authorization = format!("Bearer {}", self.text_of(&answer, &["token", "access_token"])?);
        let protocol = if self.account.url().starts_with("http:") { "http" } else { "https" };
        let http = service::connect(
            "the host for streaming",
            &format!("{protocol}://{host}"),
            self.options.clone(),
        )?;
        self.streaming = Some(Streaming { http, authorization, since: Instant::now() });
        Ok(())
    }

    /// An answer that is bare text, or JSON with one of these members.
    fn text_of(&self, answer: &HttpResponse, names: &[&str]) -> Result<String, TaskError> {
        let text = match serde_json::from_slice(&answer.body) {
            Ok(Value::Object(members)) => {
                names.iter().find_map(|name| members.get(*name)?.as_str()).map(str::to_owned)
            }
            _ => str::from_utf8(&answer.body).ok().map(|text| text.trim().trim_matches('"').to_owned()),
        };
        let text = text
            .filter(|text| answer.status == 200 && !text.is_empty() && !text.contains(char::is_whitespace));
        // A success may hold a token.
        let unread = "Snowflake's response to the streaming login has an unknown format";
        text.ok_or_else(|| {
            TaskError::retriable(if answer.status == 200 {
                unread.to_owned()
            } else {
                refusal(&self.account, answer)
            })
        })
    }

    /// Sends a request of the streaming API. The inner error has the status and the cause of a refusal.
    pub(super) async fn stream(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Result<Value, (u16, String)>, TaskError> {
        let mut attempts = self.purpose.attempts();
        loop {
            let Some(Streaming { http, authorization, .. }) =
                self.streaming.as_ref().filter(|known| known.since.elapsed() < RENEWAL)
            else {
                self.log_in_for_streaming().await?;
                continue;
            };
            let headers = [headers, &[("Authorization", authorization), (TOKEN_TYPE, "OAUTH")]].concat();
            let answer = http.send(method, path, &headers, body).await;
            let is_expired = answer.as_ref().is_ok_and(|answer| answer.status == 401);
            match answer_or_wait(http, answer, |answer| is_expired || is_busy(answer), &mut attempts).await? {
                Some(answer) => {
                    let body = serde_json::from_slice::<Value>(&answer.body).ok();
                    let body = body.filter(|body| {
                        answer.status == 200 && body["status_code"].as_i64().unwrap_or_default() == 0
                    });
                    return Ok(body.ok_or_else(|| (answer.status, refusal(http, &answer))));
                }
                None if is_expired => self.streaming = None,
                None => {}
            }
        }
    }
}

/// The statements here have so few rows that the first part of a result has them all.
fn rows(body: &mut Value) -> Option<Rows> {
    let columns = body["resultSetMetaData"]["rowType"].as_array()?;
    let names = columns.iter().map(|column| column["name"].as_str().unwrap_or_default().to_owned()).collect();
    let rows: Vec<_> = serde_json::from_value(body["data"].take()).ok()?;
    let is_whole =
        body["resultSetMetaData"]["numRows"].as_u64().is_none_or(|count| count == rows.len() as u64);
    is_whole.then_some(Rows { names, rows })
}
