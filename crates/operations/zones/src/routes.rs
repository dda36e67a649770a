//! Keeps the batches of a connection in order while leaders change and requests are lost.
//!
//! A client that loses its leader loses all later requests on that connection with it. Its connection to an entry stays, so the entry must
//! refuse them.

use std::collections::{BTreeMap, VecDeque};

use ottla_record::BatchHeader;

use crate::PartitionId;

/// Longer than a request waits for its buffer and for a store that is slow.
const PATIENCE_MIN_MS: i64 = 5000;

/// For how long later batches wait for a lost one. The producer may have sent that to another broker.
const REPEAT_MS: i64 = 3000;

/// A producer that has read a refusal waits for its `retry.backoff.ms`, 100 by default. So a batch that comes this long after the last
/// refusal is the repetition of the first refused one.
const BACKOFF_MIN_MS: i64 = 40;

/// A producer without that pause, or without retries, is refused for no longer once it has been sent all refusals.
const REFUSAL_MAX_MS: i64 = 500;

/// For so long after a refusal no request of the connection waits for the store, since further refusals would wait behind it.
const HANDOVER_MS: i64 = 2000;

/// A client that should send to another broker finds that out within `metadata.max.age.ms`, five minutes by default. One that is still
/// here afterwards, as sarama is, moves only after an error.
const MOVE_MAX_MS: i64 = 330_000;

/// After such a pause in those requests, the client has moved.
const MOVED_MS: i64 = 60_000;

/// The partitions for which a connection has requests without an answer, or has lost one.
#[derive(Debug, Default)]
pub struct Routes {
    routes: BTreeMap<PartitionId, Route>,
    /// The batches whose response the client has not got, in their order, each with the correlation id of its request.
    unsent: VecDeque<(i32, PartitionId)>,
    /// When a batch was last refused or lost.
    last_refusal: Option<i64>,
    /// The first and the last request that metadata would now lead to another broker.
    misplaced: Option<(i64, i64)>,
    is_closed: bool,
}

/// A batch in a request of the connection.
#[derive(Debug, Clone, Copy)]
pub struct Offer {
    /// The correlation id of the request.
    pub request: i32,
    /// Its partition.
    pub partition: PartitionId,
    /// The leader that would get it; `None` if this broker neither leads the partition nor is the client's entry.
    pub leader: Option<i32>,
    /// `None` without idempotence.
    pub sequence: Option<Sequence>,
}

/// The id and the epoch of an idempotent producer, and the first sequence number of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sequence(pub (i64, i16), pub i32);

#[derive(Debug, Default)]
struct Route {
    leader: Option<i32>,
    /// The next leader, if batches have moved to it.
    moved_to: Option<i32>,
    unanswered: VecDeque<Option<Sequence>>,
    /// Whether a batch is refused or lost, so that new ones must be refused.
    has_failed: bool,
    /// Whether an admitted one is lost, so that the other admitted ones must not follow it.
    has_gap: bool,
    /// The first batch that has failed. Until the producer has read that, it sends later ones, which a leader may take as its first.
    lost: Option<Sequence>,
    /// When a batch was first refused for that.
    refusing_since: Option<i64>,
    /// Its batches in [`Routes::unsent`].
    unsent: usize,
    /// When the client was first and last sent a response since the failure.
    responses: Option<(i64, i64)>,
}

/// The last time at which a request may be forwarded. After its timeout the client sends the batches again, and then later ones.
pub fn deadline(arrival: i64, timeout_ms: i32) -> i64 {
    arrival + PATIENCE_MIN_MS.max(timeout_ms.into())
}

impl Sequence {
    /// `None` without idempotence.
    pub fn of(header: &BatchHeader) -> Option<Self> {
        header
            .has_producer_id()
            .then_some(Self((header.producer_id.0, header.producer_epoch), header.base_sequence))
    }
}

impl Route {
    fn fail(&mut self, sequence: Option<Sequence>) {
        self.has_failed = true;
        self.lost = self.lost.into_iter().chain(sequence).min();
    }

    /// Whether the producer has sent this batch before it learned of the failure, so that it would overtake the failed ones.
    fn is_overtaken_by(&mut self, now: i64, sequence: Option<Sequence>) -> bool {
        let Some(new) = sequence else {
            let is_recent = |(first, last)| match self.unsent {
                0 => now - first < REFUSAL_MAX_MS && now - last < BACKOFF_MIN_MS,
                _ => now - first < REPEAT_MS,
            };
            return self.has_failed && self.responses.is_none_or(is_recent);
        };

        let is_later = self.lost.is_some_and(|lost| new.0 == lost.0 && new.1 > lost.1);
        is_later && now - *self.refusing_since.get_or_insert(now) < REPEAT_MS
    }
}

impl Routes {
    /// Whether a new batch may go to the [leader of its route](Self::leader). If so, it must be [settled](Self::settle).
    pub fn admit(&mut self, now: i64, offer: Offer) -> bool {
        let Offer { request, partition, leader, sequence } = offer;
        let route = self.routes.entry(partition).or_default();
        let is_early = route.unanswered.is_empty() && route.is_overtaken_by(now, sequence);
        route.unsent += 1;
        self.unsent.push_back((request, partition));
        if is_early {
            return false;
        }

        if route.unanswered.is_empty() {
            *route = Route { leader, unsent: route.unsent, ..Route::default() };
        }
        if route.has_failed || leader.is_none() || route.leader != leader && sequence.is_some() {
            route.fail(sequence);
            return false;
        }

        route.unanswered.push_back(sequence);
        true
    }

    /// The leader to whose link an admitted batch goes. While earlier batches are there, one without sequences follows them, also if the
    /// partition has another leader by now.
    pub fn leader(&self, partition: PartitionId) -> Option<i32> {
        self.routes.get(&partition)?.leader
    }

    /// Notes that an admitted batch has moved to the next leader.
    pub fn handle_move(&mut self, partition: PartitionId, leader: i32) {
        if let Some(route) = self.routes.get_mut(&partition) {
            route.moved_to.get_or_insert(leader);
        }
    }

    /// Whether an admitted batch may go to this leader. After a second change, it would overtake those that have followed the first.
    pub fn may_follow(&self, partition: PartitionId, leader: i32) -> bool {
        self.routes.get(&partition).and_then(|route| route.moved_to).is_none_or(|next| next == leader)
    }

    /// Notes that the client has been sent the response to its oldest produce request.
    pub fn handle_response(&mut self, now: i64, request: i32) {
        while let Some((_, partition)) = self.unsent.pop_front_if(|(oldest, _)| *oldest == request) {
            let Some(route) = self.routes.get_mut(&partition) else { continue };
            route.unsent -= 1;

            if route.has_failed {
                route.responses = Some((route.responses.map_or(now, |(first, _)| first), now));
            } else if route.unsent == 0 && route.unanswered.is_empty() {
                self.routes.remove(&partition);
            }
        }
    }

    /// Notes a request without sequences for a partition of which metadata name another broker. Returns whether the client may still
    /// move there, and send later batches before this one has arrived.
    pub fn may_move(&mut self, now: i64) -> bool {
        let first = self.misplaced.filter(|(_, last)| now - last < MOVED_MS).map_or(now, |(first, _)| first);
        self.misplaced = Some((first, now));
        now - first < MOVE_MAX_MS
    }

    /// The same for a request that need not be [admitted](Self::admit) then, since it can overtake no failed batch.
    pub fn may_skip(&mut self, now: i64) -> bool {
        self.may_move(now) && self.unsent.is_empty() && !self.is_in_handover(now)
    }

    /// Notes that a batch is refused or lost. Returns whether that begins a handover.
    pub fn handle_refusal(&mut self, now: i64) -> bool {
        let is_first = !self.is_in_handover(now);
        self.last_refusal = Some(now);
        is_first
    }

    /// Whether the client has lately been refused.
    pub fn is_in_handover(&self, now: i64) -> bool {
        self.last_refusal.is_some_and(|refused| now - refused < HANDOVER_MS)
    }

    /// The client has gone. It sends the batches without an answer again, and then later ones, which the old ones must not follow.
    pub const fn close(&mut self) {
        self.is_closed = true;
    }

    /// Whether an admitted request for these partitions may still be sent. One with `acks=0` is never sent again.
    pub fn may_forward(&self, partitions: &[PartitionId], has_acks: bool, is_late: bool) -> bool {
        let is_whole = |partition| self.routes.get(partition).is_some_and(|route| !route.has_gap);
        !is_late && (!has_acks || !self.is_closed && partitions.iter().all(is_whole))
    }

    /// Ends the oldest batch of a partition. `is_lost` says that no leader has answered for it.
    pub fn settle(&mut self, partition: PartitionId, is_lost: bool) {
        let Some(route) = self.routes.get_mut(&partition) else { return };
        let sequence = route.unanswered.pop_front().flatten();
        if is_lost {
            route.fail(sequence);
            route.has_gap = true;
        }
        if route.unanswered.is_empty() && route.unsent == 0 && !route.has_failed {
            self.routes.remove(&partition);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;

    use super::*;

    const ONE: PartitionId = (Uuid::ZERO, 1);

    fn offer(request: i32, leader: i32) -> Offer {
        Offer { request, partition: ONE, leader: Some(leader), sequence: None }
    }

    fn numbered(epoch: i16, first: i32) -> Offer {
        Offer { sequence: Some(Sequence((7, epoch), first)), ..offer(0, 1) }
    }

    #[test]
    fn batch_does_not_overtake_one_for_the_former_leader() {
        let mut routes = Routes::default();
        let second = Offer { leader: Some(2), ..numbered(0, 10) };
        assert!(routes.admit(0, numbered(0, 0)) && !routes.admit(0, second));
        assert!(routes.admit(0, Offer { partition: (Uuid::ZERO, 2), ..second }));

        routes.settle(ONE, false);
        assert!(routes.admit(0, second));
    }

    #[test]
    fn batch_without_sequence_follows_those_for_the_former_leader() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)) && routes.admit(0, offer(2, 2)));
        assert_eq!(routes.leader(ONE), Some(1));

        routes.handle_move(ONE, 2);
        assert_eq!([1, 2, 3].map(|leader| routes.may_follow(ONE, leader)), [false, true, false]);

        (0..2).for_each(|_| routes.settle(ONE, false));
        assert!(routes.admit(0, offer(3, 2)) && routes.may_follow(ONE, 3));
        assert_eq!(routes.leader(ONE), Some(2));
    }

    #[test]
    fn lost_request_takes_the_later_ones_with_it() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)) && routes.admit(0, offer(2, 1)));
        assert!(routes.may_forward(&[ONE], true, false) && !routes.may_forward(&[ONE], true, true));

        routes.settle(ONE, true);
        assert!(!routes.may_forward(&[ONE], true, false) && !routes.admit(0, offer(3, 1)));

        routes.settle(ONE, true);
        (1..=3).for_each(|request| routes.handle_response(0, request));
        assert!(routes.admit(100, offer(4, 1)));
    }

    #[test]
    fn batch_without_sequence_waits_until_its_producer_has_read_the_refusals() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)));
        routes.settle(ONE, true);
        assert!(!routes.admit(300, offer(2, 2)), "the refusal waits behind another response");

        routes.handle_response(400, 1);
        assert!(!routes.admit(450, offer(3, 2)), "a later refusal does so");

        [2, 3].into_iter().for_each(|request| routes.handle_response(460, request));
        assert!(!routes.admit(461, offer(4, 2)), "the refusals are on their way");

        routes.handle_response(461, 4);
        assert!(routes.admit(561, offer(5, 2)));
    }

    #[test]
    fn handover_lasts_while_batches_are_refused() {
        let mut routes = Routes::default();
        assert_eq!([0, 1500, 3000].map(|now| routes.handle_refusal(now)), [true, false, false]);
        assert!(routes.is_in_handover(4000) && !routes.is_in_handover(3000 + HANDOVER_MS));
    }

    #[test]
    fn refusal_does_not_stop_the_batches_before_it() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)) && routes.admit(0, offer(2, 1)));
        assert!(!routes.admit(0, Offer { leader: None, ..offer(3, 1) }));
        assert!(routes.may_forward(&[ONE], true, false));

        routes.settle(ONE, true);
        assert_eq!([true, false].map(|has_acks| routes.may_forward(&[ONE], has_acks, false)), [false, true]);
    }

    #[test]
    fn refusal_by_a_broker_that_is_no_entry_counts_too() {
        let mut routes = Routes::default();
        assert!(!routes.admit(0, Offer { leader: None, ..offer(1, 1) }));
        routes.handle_response(0, 1);
        assert!(!routes.admit(1, offer(2, 1)));
    }

    #[test]
    fn producer_that_never_pauses_is_not_refused_for_long() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(0, 1)));
        routes.settle(ONE, true);

        let first_admitted = (1..1000).find(|now| {
            routes.handle_response((*now).into(), now - 1);
            routes.admit((*now).into(), offer(*now, 2))
        });
        assert_eq!(first_admitted, Some(1 + REFUSAL_MAX_MS as i32));
    }

    #[test]
    fn later_batch_waits_for_the_repeat_of_a_lost_one() {
        for (now, epoch, first) in [(1, 0, 0), (1, 1, 10), (REPEAT_MS, 0, 10)] {
            let mut routes = Routes::default();
            assert!(routes.admit(0, numbered(0, 0)));
            routes.settle(ONE, true);
            assert!(!routes.admit(0, numbered(0, 10)));
            assert!(routes.admit(now, numbered(epoch, first)));
        }
    }

    #[test]
    fn answered_route_is_forgotten() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)));
        routes.settle(ONE, false);
        routes.handle_response(1, 1);
        assert!(routes.routes.is_empty() && routes.unsent.is_empty());
    }

    #[test]
    fn misplaced_client_is_expected_to_move_until_its_next_refresh() {
        let mut routes = Routes::default();
        let staying = (0..400).find(|second| !routes.may_move(second * 1000));
        assert_eq!(staying, Some(MOVE_MAX_MS / 1000));
        assert!(routes.may_move(MOVE_MAX_MS + MOVED_MS));
    }

    #[test]
    fn closed_connection_forwards_only_what_is_never_repeated() {
        let mut routes = Routes::default();
        assert!(routes.admit(0, offer(1, 1)));
        routes.close();
        assert_eq!([true, false].map(|has_acks| routes.may_forward(&[ONE], has_acks, false)), [false, true]);
    }
}
