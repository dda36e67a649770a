//! ListTransactions.

use std::collections::BTreeSet;

use ottla_coordinator::{Now, Token};
use ottla_record::Timestamp;
use ottla_wire::api::list_transactions::TransactionState;
use ottla_wire::messages::ListTransactionsRequest;
use ottla_wire::{ErrorCode, KafkaString};
use regex::{Regex, RegexBuilder};

use super::TransactionCoordinator;
use crate::metadata::TransactionMetadata;
use crate::outcome::{Outcome, Response};

/// The most memory for a compiled pattern, in bytes.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// The filters of a ListTransactions request. They are parsed once and used for every coordinator.
#[derive(Debug, Clone)]
pub struct TransactionFilter {
    /// Names of states; none for all.
    states: Option<BTreeSet<KafkaString>>,
    unknown_states: Vec<KafkaString>,
    /// Producer ids; empty for all.
    producer_ids: BTreeSet<i64>,
    /// Shortest duration in milliseconds; none for any.
    duration_ms: Option<i64>,
    /// Must match the whole transactional id.
    pattern: Option<Regex>,
}

impl TransactionFilter {
    /// Parses the filters of a request.
    ///
    /// # Errors
    /// `INVALID_REGULAR_EXPRESSION` if the pattern is malformed or too large, or uses look-around or back-references, which Java
    /// supports and this regex library does not.
    pub fn new(request: &ListTransactionsRequest) -> Result<Self, ErrorCode> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let is_known = |name: &&KafkaString| crate::TransactionState::is_name(name);
        let mut seen = BTreeSet::new();
        let unknown = request.state_filters.iter().filter(|name| !is_known(name) && seen.insert(*name));
        let unknown_states = unknown.cloned().collect();
        let states = (!request.state_filters.is_empty())
            .then(|| request.state_filters.iter().filter(is_known).cloned().collect());
        Ok(Self {
            states,
            unknown_states,
            producer_ids: request.producer_id_filters.iter().copied().collect(),
            duration_ms: Some(request.duration_filter).filter(|duration| *duration >= 0),
            pattern: pattern.map(whole_pattern).transpose()?,
        })
    }

    /// The names in the request that no state has, without duplicates. The response repeats them.
    pub fn unknown_states(&self) -> &[KafkaString] {
        &self.unknown_states
    }

    fn matches(&self, id: &str, metadata: &TransactionMetadata, now: Timestamp) -> bool {
        let state = metadata.state.name();
        let lasted_ms = now.0.saturating_sub(metadata.start_timestamp.0);
        (self.producer_ids.is_empty() || self.producer_ids.contains(&metadata.producer_id.0))
            && self.states.as_ref().is_none_or(|states| states.iter().any(|name| name == state))
            && self.duration_ms.is_none_or(|duration_ms| lasted_ms > duration_ms)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
    }
}

/// Compiles a pattern that must match the whole text.
fn whole_pattern(pattern: &str) -> Result<Regex, ErrorCode> {
    let compile = |pattern: &str| {
        let regex = RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build();
        regex.map_err(|error| {
            tracing::debug!(%error, "invalid transactional id pattern");
            ErrorCode::InvalidRegularExpression
        })
    };
    // Parentheses would make some malformed patterns valid.
    compile(pattern)?;
    compile(&format!(r"\A(?:{pattern})\z"))
}

impl TransactionCoordinator {
    /// Lists the transactions that match the filter. The caller checks which of them the client may see.
    pub fn handle_list_transactions(
        &mut self,
        now: Now,
        filter: &TransactionFilter,
        token: Token,
    ) -> Outcome {
        let matching =
            self.transactions().filter(|(id, metadata)| filter.matches(id, metadata, now.time_of_day));
        let listed = matching.map(|(id, metadata)| TransactionState {
            transactional_id: id.clone(),
            producer_id: metadata.producer_id.0,
            transaction_state: KafkaString::from_static(metadata.state.name()),
            ..TransactionState::default()
        });
        let listed = listed.collect();
        self.reply(token, Response::ListTransactions(listed));
        self.take_outcome()
    }
}
