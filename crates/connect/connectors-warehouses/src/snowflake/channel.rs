//! A channel of Snowpipe Streaming: the rows of one partition, in order.

use std::time::Duration;

use ottla_connect_core::{TaskError, Warnings};
use ottla_connectors_databases::databases::postgres::quoted;
use ottla_http::percent::encode_form;
use serde_json::{Value, json};

use super::client::Client;

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// How often, and how long each time, opening waits for rows of an earlier writer. Then it drops them.
const OPENINGS: (u32, Duration) = (20, Duration::from_millis(500));

/// An open channel. Opening it has ended the earlier writer.
#[derive(Debug)]
pub(super) struct Channel {
    pub(super) name: String,
    /// The path of the table's own pipe.
    pipe: String,
    continuation: String,
    /// The offset of the last row that the table has.
    pub(super) committed: Option<i64>,
    /// That of the last row that Snowflake has taken.
    pub(super) sent: Option<i64>,
    /// How many rows Snowflake has skipped.
    pub(super) errors: u64,
}

/// Lines of JSON for one request.
pub(super) struct Lines {
    pub(super) compressed: Vec<u8>,
    pub(super) length: usize,
}

/// What happens when Snowflake skips rows.
pub(super) struct Skips {
    pub(super) warnings: Warnings,
    /// Whether the task goes on.
    pub(super) are_tolerated: bool,
}

impl Channel {
    pub(super) async fn open(client: &mut Client, table: &str, name: &str) -> Result<Self, TaskError> {
        let part = |name: &str| {
            encoded(&if name.contains(char::is_lowercase) { quoted(name) } else { name.to_owned() })
        };
        let pipe = format!(
            "/databases/{}/schemas/{}/pipes/{}",
            part(&client.database),
            part(&client.schema),
            part(&format!("{table}-STREAMING"))
        );
        let path = format!("/v2/streaming{pipe}/channels/{}", encoded(name));
        let mut waits = OPENINGS.0;
        let answer = loop {
            let request = json!({"fail_on_uncommitted_rows": waits > 0}).to_string();
            match client.stream("PUT", &path, &[JSON], request.as_bytes()).await? {
                Ok(answer) => break answer,
                Err((409, _)) if waits > 0 => waits -= 1,
                Err((_, cause)) => {
                    return Err(TaskError::retriable(format!(
                        "cannot open the channel {name} of {table}: {cause}"
                    )));
                }
            }
            tokio::time::sleep(OPENINGS.1).await;
        };
        let (committed, errors) = read_status(name, &answer["channel_status"])?;
        Ok(Self {
            name: name.to_owned(),
            pipe,
            continuation: continuation(&answer)?,
            committed,
            sent: committed,
            errors,
        })
    }

    /// Sends compressed lines of JSON. `last` becomes the channel's token; without it the token stays.
    pub(super) async fn send(
        &mut self,
        client: &mut Client,
        lines: &Lines,
        last: Option<i64>,
    ) -> Result<(), TaskError> {
        let mut path = format!(
            "/v2/streaming/data{}/channels/{}/rows?continuationToken={}",
            self.pipe,
            encoded(&self.name),
            encoded(&self.continuation)
        );
        let (first, last) = (self.sent.map_or(0, |sent| sent + 1), last.or(self.sent));
        path.extend(last.map(|last| format!("&startOffsetToken={}&endOffsetToken={last}", first.min(last))));
        let length = lines.length.to_string();
        let headers = [
            ("Content-Type", "application/x-ndjson"),
            ("Content-Encoding", "zstd"),
            ("X-Snowflake-Uncompressed-Content-Length", &length),
        ];
        // A repeat of rows that have arrived has a stale token. The next start then goes on behind those that are committed.
        let answer = client.stream("POST", &path, &headers, &lines.compressed).await?;
        let answer = answer.map_err(|(_, cause)| {
            TaskError::retriable(format!("the channel {} does not accept rows: {cause}", self.name))
        })?;
        (self.continuation, self.sent) = (continuation(&answer)?, last);
        Ok(())
    }

    pub(super) fn is_committed(&self) -> bool {
        self.committed >= self.sent
    }
}

/// Asks what Snowflake has committed of channels of one table.
pub(super) async fn poll(
    client: &mut Client,
    table: &str,
    channels: Vec<&mut Channel>,
    skips: &Skips,
) -> Result<(), TaskError> {
    let Some(first) = channels.first() else { return Ok(()) };
    let path = format!("/v2/streaming{}:bulk-channel-status", first.pipe);
    let request = json!({"channel_names": channels.iter().map(|channel| &channel.name).collect::<Vec<_>>()});
    let answer = client.stream("POST", &path, &[JSON], request.to_string().as_bytes()).await?;
    let answer = answer.map_err(|(_, cause)| {
        TaskError::retriable(format!("cannot get the status of the channels of {table}: {cause}"))
    })?;
    for channel in channels {
        let status = &answer["channel_statuses"][&channel.name];
        let (committed, errors) = read_status(&channel.name, status)?;
        if errors > channel.errors {
            let cause = status["last_error_message"].as_str().unwrap_or("no cause was reported");
            let text = format!(
                "Snowflake has skipped {errors} rows of the channel {} for {table}, which are missing from the table: {cause}",
                channel.name
            );
            skips.warnings.incident(format!("skipped:{table}:{}", channel.name), &text);
            if !skips.are_tolerated {
                return Err(TaskError::Stop(format!(
                    "{text}; SELECT * FROM ERROR_TABLE({table}) shows them, and a restart continues after them"
                )));
            }
        }
        if committed > channel.sent {
            return Err(TaskError::retriable(format!(
                "another writer is using the channel {}: connectors that write to the same table must have different names",
                channel.name
            )));
        }
        (channel.committed, channel.errors) = (committed, errors);
    }
    Ok(())
}

/// The committed offset, and the number of skipped rows.
fn read_status(name: &str, status: &Value) -> Result<(Option<i64>, u64), TaskError> {
    let code = status["channel_status_code"].as_str().unwrap_or("missing");
    if !["SUCCESS", "ACTIVE"].contains(&code) {
        return Err(TaskError::retriable(format!(
            "the channel {name} must be reopened: its status is {code}"
        )));
    }
    let token = status["last_committed_offset_token"].as_str().filter(|token| !token.is_empty());
    let offset = token.map(|token| {
        token.parse().map_err(|_| {
            TaskError::Stop(format!(
                "the channel {name} has the token '{token}', which is not an offset: use a different connector name"
            ))
        })
    });
    let errors = ["rows_errors", "rows_error_count"].iter().find_map(|name| status[name].as_u64());
    Ok((offset.transpose()?, errors.unwrap_or_default()))
}

fn continuation(answer: &Value) -> Result<String, TaskError> {
    let token = answer["next_continuation_token"].as_str().map(str::to_owned);
    token
        .ok_or_else(|| TaskError::retriable("Snowflake's response has no next_continuation_token".to_owned()))
}

fn encoded(name: &str) -> String {
    encode_form(name).replace('+', "%20")
}
