//! The task: it sends the commands for records and reads the replies.

use bytestring::ByteString;
use ottla_connect_core::Progress;
use ottla_connect_core::{Refused, Sink, SinkOffsets, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::SinkRecord;
use ottla_debezium::unavailable::FULL_IDENTITY;
use serde_json::json;

use super::connection::{Connection, call, retriable_error};
use super::judge::{Replies, of_transaction, refused};
use super::resp::{Command, Reply};
use super::settings::RedisSettings;

/// How the keys of the offsets begin.
const OFFSETS: &str = "com.redis.kafka.connect.sink.offset.";

/// Writes records to Redis.
pub(super) struct RedisSink {
    settings: RedisSettings,
    /// Whether the task goes on after refused records.
    leaves_out: bool,
    warnings: Warnings,
    connection: Option<Connection>,
    progress: Progress,
    /// The offsets that Redis has.
    stored: SinkOffsets,
}

impl RedisSink {
    pub(super) fn new(context: &TaskContext) -> Result<Self, TaskError> {
        Ok(Self {
            settings: RedisSettings::read(&context.settings)?,
            leaves_out: context.leaves_out,
            warnings: context.warnings.clone(),
            connection: None,
            progress: Progress::default(),
            stored: Vec::new(),
        })
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<Vec<Refused>, TaskError> {
        let mut all_refused = Vec::new();
        // Each command with the place of its record.
        let (mut places, mut commands) = (Vec::new(), Vec::new());
        for (index, record) in records.iter().enumerate() {
            match self.settings.rules.commands(record) {
                Ok(found) => {
                    self.report_lost_fields(record);
                    places.resize(places.len() + found.len(), index);
                    commands.extend(found);
                }
                Err(error) => all_refused.push(Refused { index, cause: error.to_string() }),
            }
        }
        if !all_refused.is_empty() && !self.leaves_out {
            return Ok(all_refused);
        }
        while !commands.is_empty() {
            let Replies { are_executed, replies } = self.execute(&commands).await?;
            let refused = refused(&replies, &places)?;
            if are_executed || refused.is_empty() || !self.leaves_out {
                self.wait_for_replicas().await?;
                all_refused.extend(refused);
                break;
            }
            // The others of the transaction come once more.
            let is_open = |(place, _): &(usize, _)| {
                refused.binary_search_by_key(place, |refused| refused.index).is_err()
            };
            (places, commands) = places.into_iter().zip(commands).filter(is_open).unzip();
            all_refused.extend(refused);
        }
        all_refused.sort_unstable_by_key(|refused| refused.index);
        Ok(all_refused)
    }

    /// The replies to commands, in a transaction if one is wanted.
    async fn execute(&mut self, commands: &[Command]) -> Result<Replies, TaskError> {
        if !self.settings.has_transactions {
            return Ok(Replies { are_executed: true, replies: self.call(commands).await? });
        }
        let [begin, end] = ["MULTI", "EXEC"].map(|word| [Command::of(&[word])]);
        Ok(of_transaction(self.call(&[&begin, commands, &end].concat()).await?))
    }

    async fn wait_for_replicas(&mut self) -> Result<(), TaskError> {
        let Some((needed, time)) = self.settings.replicas else { return Ok(()) };
        let command = Command::of(&["WAIT", &needed.to_string(), &time.to_string()]);
        match &self.call(&[command]).await?[..] {
            [Reply::Integer(found)] if *found >= needed => Ok(()),
            [Reply::Integer(found)] => {
                let cause =
                    format!("only {found} of {needed} replicas acknowledged the records after {time} ms");
                Err(TaskError::retriable(cause))
            }
            other => Err(retriable_error(&self.settings, format!("the reply to WAIT is {other:?}"))),
        }
    }

    async fn call(&mut self, commands: &[Command]) -> Result<Vec<Reply>, TaskError> {
        call(&mut self.connection, &self.settings, commands).await
    }

    /// Stores the offsets as the Java connector does, which reads them when it starts. Redis has the records by now, so a failure
    /// must not keep their offsets from being committed.
    async fn store_offsets(&mut self) -> SinkOffsets {
        let offsets = self.progress.offsets();
        if offsets == self.stored || offsets.is_empty() {
            return offsets;
        }
        match self.call(&[offsets_command(&offsets)]).await.as_deref() {
            Ok([Reply::Error(error)]) => {
                let text = format!(
                    "Redis rejected the write of the offsets that the Java connector reads; allow the user to write {OFFSETS}* before you \
                     set ottla.runtime=java: {error}"
                );
                self.warnings.condition("offsets", text);
            }
            Ok(_) => self.warnings.end_condition("offsets"),
            // The next records show whether Redis is back.
            Err(_) => return offsets,
        }
        self.stored.clone_from(&offsets);
        offsets
    }

    fn report_lost_fields(&self, record: &SinkRecord) {
        for field in self.settings.rules.lost_fields(record) {
            let topic = &record.original.0;
            let text = format!(
                "{topic}: Redis is missing a value of '{field}', since the source does not send large values that an update did not change. \
                 Only redis.type=HASH preserves the value, and only under the same key: {FULL_IDENTITY}"
            );
            self.warnings.incident(format!("unavailable:{topic}:{field}"), text);
        }
    }
}

fn offsets_command(offsets: &SinkOffsets) -> Command {
    let mut parts = vec!["MSET".to_owned()];
    for ((topic, partition), offset) in offsets {
        parts.push(format!("{OFFSETS}{topic}.{partition}"));
        parts.push(json!({"topic": &**topic, "partition": partition, "offset": offset}).to_string());
    }
    Command(parts.into_iter().map(Into::into).collect())
}

impl Sink for RedisSink {
    fn keeps_rows(&mut self) -> bool {
        true
    }

    fn put(&mut self, records: Vec<SinkRecord>) -> Work<'_, Vec<Refused>> {
        Box::pin(async move {
            let refused = self.write(&records).await?;
            self.progress.handle_done(&records);
            Ok(refused)
        })
    }

    fn flush(&mut self) -> Work<'_, SinkOffsets> {
        Box::pin(async { Ok(self.store_offsets().await) })
    }

    fn revoked(&mut self, partitions: &[(ByteString, i32)]) {
        self.progress.forget(partitions);
        self.stored.retain(|(partition, _)| !partitions.contains(partition));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_have_the_form_of_the_java_connector() {
        let command = offsets_command(&vec![(("a.b".into(), 3), 42)]);
        let parts: Vec<_> = command.0.iter().map(|part| String::from_utf8_lossy(part)).collect();
        assert_eq!(
            parts,
            [
                "MSET",
                "com.redis.kafka.connect.sink.offset.a.b.3",
                "{\"topic\":\"a.b\",\"partition\":3,\"offset\":42}"
            ]
        );
    }
}
