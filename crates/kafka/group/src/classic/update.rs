//! An update of one classic group, and what all its steps share.

use ottla_coordinator::{Now, Timers, Token};
use ottla_record::Timestamp;
use ottla_wire::messages::{JoinGroupResponse, SyncGroupResponse};
use ottla_wire::{ErrorCode, KafkaString};

use super::ClassicGroup;
use crate::config::GroupCoordinatorConfig;
use crate::outcome::{Outcome, Reply, Response};
use crate::record::GroupRecord;
use crate::timer::Timer;
use crate::writes::{Completion, Writes};

/// An update of one classic group: the group with everything that the update may change.
pub(crate) struct ClassicUpdate<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a GroupCoordinatorConfig,
    pub(crate) timers: &'a mut Timers<Timer>,
    pub(crate) writes: &'a mut Writes,
    pub(crate) outcome: &'a mut Outcome,
    pub(crate) group: &'a mut ClassicGroup,
}

impl ClassicUpdate<'_> {
    pub(super) fn reply(&mut self, token: Token, response: Response) {
        self.outcome.replies.push(Reply { token, response });
    }

    pub(super) fn reply_join(&mut self, token: Token, response: JoinGroupResponse) {
        self.reply(token, Response::JoinGroup(response));
    }

    pub(super) fn fail_join(&mut self, token: Token, member_id: &KafkaString, error: ErrorCode) {
        self.reply(token, failed_join(member_id, error));
    }

    pub(super) fn fail_sync(&mut self, token: Token, error: ErrorCode) {
        self.reply(token, failed_sync(error));
    }

    /// Appends `records`; `completion` follows once they are committed.
    pub(super) fn write(&mut self, records: Vec<GroupRecord>, completion: Completion) {
        let write = self.writes.begin(records, completion);
        self.outcome.writes.push(write);
    }

    /// Writes that the group has no members.
    pub(super) fn write_empty_generation(&mut self) {
        let record = GroupRecord::group_metadata(self.group, |member| member.assignment.clone());
        self.write(vec![record], Completion::Done);
    }

    /// The deadline in `milliseconds`; a negative number counts as 0.
    pub(super) fn after(&self, milliseconds: i32) -> Timestamp {
        Timestamp(self.now.steady.0.saturating_add(i64::from(milliseconds.max(0))))
    }

    pub(super) fn schedule_join(&mut self, milliseconds: i32) {
        let deadline = self.after(milliseconds);
        self.timers.schedule(Timer::Join(self.group.id.clone()), deadline);
    }

    pub(super) fn cancel_join(&mut self) {
        self.timers.cancel(&Timer::Join(self.group.id.clone()));
    }

    pub(super) fn schedule_sync(&mut self, milliseconds: i32) {
        let deadline = self.after(milliseconds);
        self.timers.schedule(Timer::Sync(self.group.id.clone()), deadline);
    }

    pub(super) fn cancel_sync(&mut self) {
        self.timers.cancel(&Timer::Sync(self.group.id.clone()));
    }

    /// Starts the session of a member, or the time in which an assigned id must be used.
    pub(super) fn schedule_session(&mut self, member_id: &KafkaString, milliseconds: i32) {
        let deadline = self.after(milliseconds);
        self.timers.schedule(Timer::Session(self.group.id.clone(), member_id.clone()), deadline);
    }

    pub(super) fn cancel_session(&mut self, member_id: &KafkaString) {
        self.timers.cancel(&Timer::Session(self.group.id.clone(), member_id.clone()));
    }

    /// Restarts the session of a member after a request.
    pub(crate) fn refresh_session(&mut self, member_id: &str) {
        let Some(member) = self.group.member(member_id) else { return };
        let (id, timeout_ms) = (member.id.clone(), member.session_timeout_ms);
        self.schedule_session(&id, timeout_ms);
    }
}

pub(crate) fn failed_join(member_id: &KafkaString, error: ErrorCode) -> Response {
    Response::JoinGroup(JoinGroupResponse {
        error_code: error.number(),
        member_id: member_id.clone(),
        ..JoinGroupResponse::default()
    })
}

pub(crate) fn failed_sync(error: ErrorCode) -> Response {
    Response::SyncGroup(SyncGroupResponse { error_code: error.number(), ..SyncGroupResponse::default() })
}
