//! Mirrors of other clusters: the commands of `ottla mirror`, and what brokers report of the source.

mod access;
mod phases;
mod rules;
mod topics;

use ottla_mirror::messages::{Action, MirrorRequest, MirrorResponse};
use ottla_mirror::rules::Rules;
use ottla_mirror::{Entry, FEATURE, Link, Part, Phase, Settings, check_name};
use ottla_wire::metadata::producer_ids::ProducerIdsRecord;
use ottla_wire::{ErrorCode, KafkaString};

use super::Controller;
use super::error::ApiError;
use crate::features::MetadataVersion;
use crate::image::mirror_record;
use crate::outcome::{Outcome, VersionedRecord};

/// The producer ids of a cluster with a mirror begin at a random multiple of this, so that they differ from those in the copied batches.
/// No cluster gives out as many.
const PRODUCER_ID_RANGE: i64 = 1 << 40;

/// The records of one request, which are written together.
struct Change<'a> {
    name: &'a str,
    /// The mirror before the request.
    link: &'a Link,
    version: MetadataVersion,
    records: Vec<VersionedRecord>,
    warnings: Vec<KafkaString>,
}

impl Change<'_> {
    fn set(&mut self, entry: Entry) {
        self.records.push(mirror_record(self.name, entry));
    }

    fn warn(&mut self, text: &str) {
        self.warnings.push(format!("{text:.1000}").into());
    }
}

fn refused(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

impl Controller {
    /// Decides a request about a mirror. Repeating one does no harm.
    pub(super) fn handle_mirror(&mut self, request: &MirrorRequest) -> Outcome<MirrorResponse> {
        self.change_mirror(request).unwrap_or_else(|error| {
            Outcome::unchanged(MirrorResponse::error(error.code, error.message.unwrap_or_default()))
        })
    }

    fn change_mirror(&mut self, request: &MirrorRequest) -> Result<Outcome<MirrorResponse>, ApiError> {
        let (version, name) = (self.metadata_version()?, request.name.as_str());
        check_name(name).map_err(refused)?;
        let unknown =
            || ApiError::new(ErrorCode::UnsupportedVersion, "the controller does not support this command");
        let action = Action::from_id(request.action).ok_or_else(unknown)?;
        let link = match self.image.mirrors().link(name) {
            Some(link) => link.clone(),
            None if action == Action::Start => Default::default(),
            None => {
                return Err(ApiError::new(ErrorCode::ResourceNotFound, format!("there is no mirror {name}")));
            }
        };
        let mut change = Change { name, link: &link, version, records: Vec::new(), warnings: Vec::new() };
        if !matches!(action, Action::SyncTopics | Action::SyncAcls | Action::SyncRules) {
            change.set(link.next_generation());
        }
        if request.bytes_per_second >= 0 {
            change.set(Entry::throttle(request.bytes_per_second));
        }
        match action {
            Action::Status | Action::Survey | Action::FindCommits => return Err(unknown()),
            Action::Start => self.start_mirror(&mut change, &request.settings())?,
            Action::Pause => change.set(Entry::paused(true)),
            Action::Resume => {
                change.set(Entry::paused(false));
                self.move_topics(&mut change, request, Phase::Stopped, Phase::Following)?;
            }
            Action::Throttle | Action::Refresh => {}
            Action::SyncTopics => self.sync_topics(&mut change, &request.topics),
            Action::RestoreTopics if link.is_restore() => self.sync_topics(&mut change, &request.topics),
            Action::RestoreTopics => return Err(refused(format!("the mirror {name} is not a restore"))),
            Action::SyncAcls => self.sync_acls(&mut change, &request.acls)?,
            Action::SyncRules => self.sync_rules(&mut change, &Rules::of_pairs(&request.settings)),
            Action::AddUsers => self.add_users(&mut change, &request.users)?,
            Action::Cut => self.accept_cuts(&mut change, &request.cuts)?,
            Action::CopyAnew => self.copy_anew(&mut change, &request.topics)?,
            Action::Stop => self.move_topics(&mut change, request, Phase::Following, Phase::Stopped)?,
            Action::EndTransactions => {
                request.transactions.iter().for_each(|transaction| change.set(Entry::commit(transaction)));
                self.move_topics(&mut change, request, Phase::Stopped, Phase::Ending)?;
            }
            Action::Open => self.open_topics(&mut change, request)?,
        }
        let response = MirrorResponse {
            generation: link.generation() + 1,
            warnings: change.warnings,
            ..MirrorResponse::default()
        };
        Ok(Outcome::atomic(change.records, response))
    }

    fn start_mirror(&mut self, change: &mut Change<'_>, settings: &Settings) -> Result<(), ApiError> {
        settings.check().map_err(refused)?;
        self.check_supported(change.version, FEATURE, 1).map_err(|reason| {
            let remedy = "all nodes must run a release of Ottla that supports mirrors, because other nodes would \
             accept writes to mirrored topics";
            ApiError::new(ErrorCode::UnsupportedVersion, format!("{remedy}: {reason}"))
        })?;
        let (name, former) = (change.name, change.link.settings());
        let is_new = change.link.generation() == 0;
        if !is_new && former.cluster_id != settings.cluster_id {
            return Err(refused(format!(
                "the mirror {name} already exists with a different source cluster, at {}; choose another \
                 mirror name",
                former.source()
            )));
        }
        change.link.change_settings(settings).into_iter().for_each(|entry| change.set(entry));
        if is_new {
            // The ids of ordinary ACLs are random, and Kafka reserves small ones.
            change.set(Entry::acl_mark(self.random_number() | 1 << 62));
            self.move_producer_ids(change);
        }
        Ok(())
    }

    fn random_number(&mut self) -> u64 {
        u128::from_be_bytes((self.random)()) as u64
    }

    fn move_producer_ids(&mut self, change: &mut Change<'_>) {
        let next = self.image.next_producer_id();
        if next >= PRODUCER_ID_RANGE {
            return;
        }
        let range = 1 + (self.random_number() % (1 << 22)).cast_signed();
        let record = ProducerIdsRecord {
            broker_id: -1,
            broker_epoch: -1,
            next_producer_id: range * PRODUCER_ID_RANGE,
            ..ProducerIdsRecord::default()
        };
        change.records.push(VersionedRecord::new(record, 0));
        change.set(Entry::early_producers(next.max(0)));
    }

    /// Refuses a client's change of a topic that a mirror would undo, or that would make it differ from its source.
    pub(super) fn check_not_mirrored(&self, topic: &str, part: Option<Part>) -> Result<(), ApiError> {
        let mirror =
            self.image.topics().topic_id(topic).and_then(|id| self.image.mirrors().of_topic(topic, id));
        let is_copied = |link: &Link| part.is_none_or(|part| link.settings().copies(part));
        let Some((name, link, _)) = mirror.filter(|(_, link, _)| is_copied(link)) else { return Ok(()) };
        let source = link.source();
        let message = match link.is_restore() {
            true => format!("{topic} is being restored from {source}; see ottla mirror status {name}"),
            false => {
                format!(
                    "{topic} follows {source}; change it on the source cluster, or on this cluster after \
                 ottla mirror promote {name}"
                )
            }
        };
        Err(ApiError::new(ErrorCode::PolicyViolation, message))
    }
}
