//! How far a source has read, and its form in offsets. No IO.
//!
//! The partition is `{"salesforce.org": ID}`. One offset has the fields of all channels, since an offset without a record can be stored
//! for only one partition.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use ottla_connect_core::TaskError;
use ottla_connect_data::{SourceOffset, Value};

const ORG: &str = "salesforce.org";

/// For so long Salesforce keeps events.
const RETENTION_MS: i64 = 72 * 3_600_000;

/// A place in a channel. The default is its first event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// That of the last event that was read.
    pub(super) replay_id: Option<Bytes>,
    /// Events are skipped until one is as new as this, in milliseconds since 1970. Salesforce names the end of a quiet channel only
    /// after minutes, so a time must stand for the start.
    pub(super) since: Option<i64>,
}

/// How far all rows of an object are read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Load {
    /// The last id; empty at the start.
    pub(super) after: String,
    /// Whether the topic may have rows already, so that deleted ones count.
    pub(super) is_repeated: bool,
}

impl Position {
    pub(super) const fn since(time: i64) -> Self {
        Self { replay_id: None, since: Some(time) }
    }

    /// None if the offset does not have the channel.
    pub(super) fn read(offset: &SourceOffset, channel: &str) -> Result<Option<Self>, TaskError> {
        let Some(text) = offset.get(channel) else { return Ok(None) };
        let replay_id =
            text.as_str().and_then(|text| BASE64_STANDARD.decode(text).ok()).ok_or_else(|| {
                TaskError::Stop(format!(
                    "the offset of {channel} is not a replay id in base64: correct or reset the connector's offsets"
                ))
            })?;
        let since = offset.get(&format!("{channel}:since")).and_then(Value::as_i64);
        Ok(Some(Self { replay_id: (!replay_id.is_empty()).then(|| replay_id.into()), since }))
    }

    pub(super) fn write(&self, channel: &str, offset: &mut SourceOffset) {
        offset.0.push((
            channel.into(),
            BASE64_STANDARD.encode(self.replay_id.as_deref().unwrap_or_default()).into(),
        ));
        offset.0.extend(self.since.map(|since| (format!("{channel}:since").into(), since.into())));
    }

    /// Whether events may be gone, although there is no replay id for Salesforce to refuse.
    pub(super) fn is_outdated(&self, now: i64) -> bool {
        self.replay_id.is_none() && self.since.is_some_and(|since| now.saturating_sub(since) > RETENTION_MS)
    }

    /// Moves behind an event, and returns whether it is wanted.
    pub(super) fn pass(&mut self, replay_id: Bytes, time: Option<i64>) -> bool {
        self.replay_id = Some(replay_id);
        self.since = self.since.filter(|since| time.is_some_and(|time| time < *since));
        self.since.is_none()
    }
}

impl Load {
    pub(super) const AGAIN: Self = Self { after: String::new(), is_repeated: true };

    pub(super) fn read(offset: &SourceOffset, channel: &str) -> Option<Self> {
        [false, true].into_iter().find_map(|is_repeated| {
            let after = offset.get(&Self::field(channel, is_repeated))?.as_str()?.to_owned();
            Some(Self { after, is_repeated })
        })
    }

    pub(super) fn write(&self, channel: &str, offset: &mut SourceOffset) {
        offset.0.push((Self::field(channel, self.is_repeated).into(), self.after.clone().into()));
    }

    fn field(channel: &str, is_repeated: bool) -> String {
        format!("{channel}:{}", if is_repeated { "reloaded" } else { "loaded" })
    }
}

pub(super) fn partition(org_id: &str) -> SourceOffset {
    [(ORG, org_id)].into()
}

/// The stored offset for an org; empty if there is none.
pub(super) fn stored(
    offsets: &[(SourceOffset, SourceOffset)],
    org_id: &str,
) -> Result<SourceOffset, TaskError> {
    if let Some((_, offset)) = offsets.iter().find(|(stored, _)| *stored == partition(org_id)) {
        return Ok(offset.clone());
    }
    // A new start would skip or repeat events without a word.
    match offsets.first().map(|(partition, _)| partition.get(ORG).and_then(Value::as_str)) {
        None => Ok(SourceOffset::default()),
        Some(Some(other)) => Err(TaskError::Stop(format!(
            "the connector's offsets are for the org {other}, but the login belongs to {org_id}: correct the login, or reset the offsets to \
             start over"
        ))),
        Some(None) => Err(TaskError::Stop(
            "the connector has offsets from another class, such as Confluent's own: set ottla.runtime=java to continue with that class, or \
             reset the offsets to start over"
                .to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_has_positions_and_loads_of_several_channels() {
        let positions =
            [("a", Position::since(5)), ("b", Position { replay_id: Some("\0*".into()), since: None })];
        let mut offset = SourceOffset::default();
        positions.iter().for_each(|(channel, position)| position.write(channel, &mut offset));
        Load::AGAIN.write("a", &mut offset);
        for (channel, position) in positions {
            assert_eq!(Position::read(&offset, channel), Ok(Some(position)));
        }
        assert_eq!(Position::read(&offset, "c"), Ok(None));
        assert_eq!([Load::read(&offset, "a"), Load::read(&offset, "b")], [Some(Load::AGAIN), None]);
        assert!(Position::read(&[("a", 42)].into(), "a").is_err());
    }

    #[test]
    fn old_events_are_skipped_only_before_the_first_new_one() {
        let mut position = Position::since(5);
        assert_eq!([4, 5, 3].map(|time| position.pass("x".into(), Some(time))), [false, true, true]);
    }

    #[test]
    fn start_without_a_replay_id_ends_with_the_retention() {
        let mut position = Position::since(0);
        assert!(!position.is_outdated(RETENTION_MS) && position.is_outdated(RETENTION_MS + 1));
        position.pass("x".into(), Some(-1));
        assert!(!position.is_outdated(RETENTION_MS + 1) && !Position::default().is_outdated(i64::MAX));
    }

    #[test]
    fn offsets_of_another_org_or_class_stop_the_task() {
        let offset = SourceOffset::from([("a", "")]);
        let found = |partition| stored(&[(partition, offset.clone())], "00D1");
        assert_eq!(found(partition("00D1")), Ok(offset.clone()));
        assert!(
            matches!(found(partition("00D2")), Err(TaskError::Stop(cause)) if cause.contains("for the org 00D2"))
        );
        assert!(
            matches!(found(SourceOffset::default()), Err(TaskError::Stop(cause)) if cause.contains("another class"))
        );
    }
}
