//! Activation of the controller, and its periodic work.

use std::collections::BTreeMap;

use ottla_record::Timestamp;
use ottla_wire::KafkaString;
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::abort_transaction::AbortTransactionRecord;
use ottla_wire::metadata::begin_transaction::BeginTransactionRecord;
use ottla_wire::metadata::end_transaction::EndTransactionRecord;
use ottla_wire::metadata::feature_level::FeatureLevelRecord;
use ottla_wire::metadata::no_op::NoOpRecord;

use super::sessions::Sessions;
use super::slow_brokers::SlowBrokers;
use super::survivors::Survivors;
use super::timers::{Timer, Timers};
use super::{ActivationError, Active, Controller, configs, earlier};
use crate::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, METADATA_VERSION, MetadataVersion};
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Activates the controller. Returns the records to append first: those of a new cluster, or the abort of a
    /// transaction that the previous controller has left open.
    ///
    /// # Errors
    /// If the log cannot be continued. Then the controller is not active.
    pub fn activate(&mut self, now: Timestamp) -> Result<Outcome<()>, ActivationError> {
        let outcome = match self.image.features().metadata_version() {
            Some(version) => self.go_on(version)?,
            None => self.bootstrap()?,
        };
        let session_ms = self.options.config.keys.kraft.broker_session_timeout_ms.into();
        self.active = Some(Active {
            sessions: Sessions::new(now, session_ms, self.image.cluster()),
            slow_brokers: SlowBrokers::default(),
            survivors: Survivors::new(self.image.cluster()),
            timers: Timers::new(now, &self.options.config),
            refused: BTreeMap::new(),
        });
        Ok(outcome)
    }

    /// The records of a new cluster, as a transaction, since SCRAM credentials may exceed one batch.
    fn bootstrap(&self) -> Result<Outcome<()>, ActivationError> {
        let level = self.bootstrap_level(METADATA_VERSION).ok_or(ActivationError::NoMetadataVersion)?;
        let version =
            MetadataVersion::from_level(level).ok_or(ActivationError::UnknownMetadataVersion(level))?;
        let mut records = self.abort(version)?;
        if version.has_transactions() {
            let begin = BeginTransactionRecord {
                name: Some(KafkaString::from_static("Bootstrap records")),
                ..BeginTransactionRecord::default()
            };
            records.push(VersionedRecord::new(begin, 0));
        }
        records.extend_from_slice(&self.options.bootstrap);
        if self.bootstrap_level(ELIGIBLE_LEADER_REPLICAS_VERSION).is_some_and(|level| level > 0) {
            records.push(self.cluster_min_isr_record());
        }
        if !version.has_transactions() {
            return Ok(Outcome::atomic(records, ()));
        }
        records.push(VersionedRecord::new(EndTransactionRecord::default(), 0));
        Ok(Outcome::splittable(records, ()))
    }

    /// The last level of a feature in the bootstrap records.
    fn bootstrap_level(&self, name: &str) -> Option<i16> {
        let level = |record: &VersionedRecord| match &record.record {
            MetadataRecord::FeatureLevel(FeatureLevelRecord { name: of, feature_level, .. })
                if of.as_str() == name =>
            {
                Some(*feature_level)
            }
            _ => None,
        };
        self.options.bootstrap.iter().rev().find_map(level)
    }

    fn go_on(&self, version: MetadataVersion) -> Result<Outcome<()>, ActivationError> {
        Ok(Outcome::atomic(self.abort(version)?, ()))
    }

    /// Aborts a transaction that the previous controller has left open.
    fn abort(&self, version: MetadataVersion) -> Result<Vec<VersionedRecord>, ActivationError> {
        let Some((begin, _)) = &self.transaction else { return Ok(Vec::new()) };
        if !version.has_transactions() {
            return Err(ActivationError::UnexpectedTransaction(*begin));
        }
        let abort = AbortTransactionRecord {
            reason: Some(KafkaString::from_static("Controller failover")),
            ..AbortTransactionRecord::default()
        };
        Ok(vec![VersionedRecord::new(abort, 0)])
    }

    /// With eligible leader replicas, `min.insync.replicas` must be the same for all brokers.
    pub(super) fn cluster_min_isr_record(&self) -> VersionedRecord {
        let value = self.options.config.topic_defaults.min_insync_replicas.to_string();
        configs::record(&crate::image::ConfigResource::ALL_BROKERS, configs::MIN_ISR, Some(value.as_str()))
    }

    /// When to call [`handle_timeout`](Self::handle_timeout); `None` while not active.
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let active = self.active.as_ref()?;
        let cluster = self.image.cluster();
        let fence = active.sessions.next_to_fence(cluster).map(|(due, _)| due);
        let give_up = active.sessions.next_to_give_up(cluster).map(|(due, _)| due);
        earlier(active.timers.next(), earlier(fence, give_up))
    }

    /// Does one piece of work that is due: fences a silent broker, elects leaders, removes expired tokens, or appends a
    /// no-op record. Call it again after the records were replayed, as long as [`poll_timeout`](Self::poll_timeout) is
    /// in the past.
    pub fn handle_timeout(&mut self, now: Timestamp) -> Outcome<()> {
        let Ok(version) = self.metadata_version() else { return Outcome::unchanged(()) };
        self.expire_slow_brokers(now);
        let Some(active) = &mut self.active else { return Outcome::unchanged(()) };
        // One broker at a time, so that the next one is fenced with the new leaders of the first one's partitions in
        // view.
        if let Some((due, broker)) = active.sessions.next_to_fence(self.image.cluster())
            && due <= now
        {
            tracing::info!(broker, "fencing a broker that missed its heartbeats or refuses connections");
            let mut records = Vec::new();
            self.fence(version, broker, &mut records);
            return Outcome::splittable(records, ());
        }
        if let Some((due, broker)) = active.sessions.next_to_give_up(self.image.cluster())
            && due <= now
        {
            active.sessions.give_up(broker);
            let mut records = Vec::new();
            self.give_up(version, broker, &mut records);
            return Outcome::splittable(records, ());
        }
        let records = match active.timers.take_due(now) {
            None => Vec::new(),
            Some(Timer::NoOp) => vec![VersionedRecord::new(NoOpRecord::default(), 0)],
            Some(timer @ Timer::ExpireTokens) => {
                self.at_most(now, timer, |controller, max| controller.remove_expired_tokens(now, max))
            }
            Some(timer @ Timer::ElectUnclean) => {
                self.at_most(now, timer, |controller, max| controller.elect_unclean_leaders(version, max))
            }
            Some(timer @ Timer::ElectPreferred) => {
                self.at_most(now, timer, |controller, max| controller.elect_preferred_leaders(version, max))
            }
        };
        Outcome::splittable(records, ())
    }

    fn at_most(
        &mut self,
        now: Timestamp,
        timer: Timer,
        work: impl FnOnce(&Self, usize) -> Vec<VersionedRecord>,
    ) -> Vec<VersionedRecord> {
        let records = work(self, RECORDS_AT_ONCE_MAX);
        if records.len() >= RECORDS_AT_ONCE_MAX
            && let Some(active) = &mut self.active
        {
            active.timers.soon_again(now, timer);
        }
        records
    }
}

/// Maximum number of elections, or of removed tokens, in one piece of periodic work.
const RECORDS_AT_ONCE_MAX: usize = 1000;
