//! Who gets the records of a shared reader.

use std::collections::{BTreeMap, HashMap};

use ottla_mqtt::codec::Qos;
use ottla_mqtt::topic::{Filter, Trie};

use super::Positions;

/// The subscribers of a Kafka topic, and how far its shared reader has read.
///
/// A live subscriber gets every record that its filters match. One that falls behind gets none until it has read the others by itself.
#[derive(Debug, Default)]
pub struct Audience {
    /// The filters of live subscribers.
    live: Trie<u64, Qos>,
    members: HashMap<u64, Member>,
    positions: Positions,
}

#[derive(Debug, Default)]
struct Member {
    filters: BTreeMap<Filter, Subscribed>,
    is_live: bool,
    /// Whether it still reads records by itself that are older than its live ones.
    is_finishing: bool,
    /// Where it goes on. The shared reader may still be on the way there.
    from: Positions,
}

#[derive(Debug)]
struct Subscribed {
    qos: Qos,
    /// Earlier records are older than the subscription. That matters while the subscriber reads by itself.
    start: Positions,
}

impl Member {
    fn relocate(&mut self, to: &impl Fn(i32, i64) -> i64) {
        self.from.relocate(to);
        self.filters.values_mut().for_each(|subscribed| subscribed.start.relocate(to));
    }
}

impl Audience {
    /// Adds a filter for the records from now on. A new subscriber is live.
    pub fn subscribe(&mut self, subscriber: u64, filter: &Filter, qos: Qos) {
        let start = self.position_of(subscriber);
        let member =
            self.members.entry(subscriber).or_insert_with(|| Member { is_live: true, ..Member::default() });
        let start = if member.is_live && !member.is_finishing { Positions::default() } else { start };
        member.filters.entry(filter.clone()).or_insert(Subscribed { qos, start }).qos = qos;
        if member.is_live {
            self.live.insert(filter.topics(), subscriber, qos);
        }
    }

    /// Adds a filter of a subscriber that was away, and reads by itself at first.
    pub fn resume(&mut self, subscriber: u64, filter: &Filter, qos: Qos, start: Positions) {
        self.members.entry(subscriber).or_default().filters.insert(filter.clone(), Subscribed { qos, start });
    }

    /// The filters of a subscriber that begin behind these positions, and where.
    pub fn later_starts(&self, subscriber: u64, positions: &Positions) -> Vec<(Filter, Positions)> {
        let filters = self.members.get(&subscriber).into_iter().flat_map(|member| &member.filters);
        let later = filters.filter(|(_, subscribed)| !positions.has_reached(&subscribed.start));
        later.map(|(filter, subscribed)| (filter.clone(), subscribed.start.clone())).collect()
    }

    /// The filters of a subscriber.
    pub fn filters(&self, subscriber: u64) -> impl Iterator<Item = &Filter> {
        self.members.get(&subscriber).into_iter().flat_map(|member| member.filters.keys())
    }

    /// Takes a filter away from a subscriber, and the subscriber with its last one.
    pub fn unsubscribe(&mut self, subscriber: u64, filter: &Filter) {
        let Some(member) = self.members.get_mut(&subscriber) else { return };
        member.filters.remove(filter);
        if member.is_live {
            self.live.remove(filter.topics(), &subscriber);
        }
        if member.filters.is_empty() {
            self.members.remove(&subscriber);
        }
    }

    /// Removes a subscriber with all of its filters.
    pub fn leave(&mut self, subscriber: u64) {
        self.fall_silent(subscriber);
        self.members.remove(&subscriber);
    }

    /// Whether no subscriber is left.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The live subscribers for a record with this name, each once, with the highest QoS of its filters.
    pub fn recipients(&self, partition: i32, offset: i64, name: &str) -> Vec<(u64, Qos)> {
        let mut found: Vec<(u64, Qos)> =
            self.live.subscribers(name).into_iter().map(|(subscriber, qos)| (*subscriber, *qos)).collect();
        found.sort_unstable_by(|a, b| b.cmp(a));
        found.dedup_by_key(|(subscriber, _)| *subscriber);
        let is_new = |subscriber: &u64| {
            self.members.get(subscriber).is_some_and(|member| member.from.of(partition) <= offset)
        };
        found.retain(|(subscriber, _)| is_new(subscriber));
        found
    }

    /// Whether a subscriber that reads by itself gets the record with this name.
    pub fn wants(&self, subscriber: u64, partition: i32, offset: i64, name: &str) -> bool {
        let Some(member) =
            self.members.get(&subscriber).filter(|member| !member.is_live || member.is_finishing)
        else {
            return false;
        };
        member
            .filters
            .iter()
            .any(|(filter, subscribed)| subscribed.start.of(partition) <= offset && filter.matches(name))
    }

    /// How far the shared reader has read.
    pub fn positions(&self) -> &Positions {
        &self.positions
    }

    /// Notes how far the shared reader has read.
    pub fn advance(&mut self, partition: i32, next: i64) {
        self.positions.advance(partition, next);
    }

    /// Another topic has taken the name, and has these `ends` so far. `to` returns the offset in it for one of the former topic.
    pub fn replace_topic(&mut self, ends: &Positions, to: &impl Fn(i32, i64) -> i64) {
        for member in self.members.values_mut() {
            // A restore may not have reached this position yet.
            self.positions.iter().for_each(|(partition, offset)| member.from.advance(partition, offset));
            member.relocate(to);
        }
        let next =
            |(partition, end): (i32, i64)| (partition, to(partition, self.positions.of(partition)).min(end));
        self.positions = ends.iter().map(next).collect();
    }

    /// Moves the starts of a subscriber whose position was in a former topic, or behind lost records.
    pub fn relocate(&mut self, subscriber: u64, to: &impl Fn(i32, i64) -> i64) {
        if let Some(member) = self.members.get_mut(&subscriber) {
            member.relocate(to);
        }
    }

    /// The partition has lost the records from this offset on.
    pub fn go_back(&mut self, partition: i32, next: i64) {
        self.positions.set(partition, next);
        let to = |of: i32, offset: i64| if of == partition { offset.min(next) } else { offset };
        self.members.values_mut().for_each(|member| member.relocate(&to));
    }

    /// A subscriber cannot take the next record. Returns where it must go on by itself.
    pub fn fall_behind(&mut self, subscriber: u64) -> Positions {
        self.fall_silent(subscriber);
        self.position_of(subscriber)
    }

    /// The next offsets that a subscriber has not been given.
    pub fn position_of(&self, subscriber: u64) -> Positions {
        let mut positions = self.positions.clone();
        if let Some(member) = self.members.get(&subscriber) {
            member.from.iter().for_each(|(partition, offset)| positions.advance(partition, offset));
        }
        positions
    }

    /// Makes a subscriber live again if it has read as far as the shared reader. Also true for one that is gone.
    pub fn catch_up(&mut self, subscriber: u64, positions: &Positions) -> bool {
        let Some(member) = self.members.get_mut(&subscriber) else { return true };
        if !member.is_live && positions.has_reached(&self.positions) {
            member.is_live = true;
            member.from = positions.clone();
            for (filter, subscribed) in &member.filters {
                self.live.insert(filter.topics(), subscriber, subscribed.qos);
            }
        }
        member.is_live
    }

    /// Notes whether a subscriber that has become live early still reads the records before that by itself.
    pub fn set_finishing(&mut self, subscriber: u64, is_finishing: bool) {
        self.members.entry(subscriber).and_modify(|member| member.is_finishing = is_finishing);
    }

    fn fall_silent(&mut self, subscriber: u64) {
        let Some(member) = self.members.get_mut(&subscriber).filter(|member| member.is_live) else { return };
        member.is_live = false;
        for filter in member.filters.keys() {
            self.live.remove(filter.topics(), &subscriber);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audience(filters: &[(u64, &str, Qos)]) -> Audience {
        let mut audience = Audience::default();
        for (subscriber, filter, qos) in filters {
            audience.subscribe(*subscriber, &Filter::parse(filter).unwrap(), *qos);
        }
        audience
    }

    #[test]
    fn subscriber_with_two_matching_filters() {
        let audience =
            audience(&[(1, "a/#", Qos::AtMostOnce), (1, "a/b", Qos::AtLeastOnce), (2, "c", Qos::AtMostOnce)]);
        assert_eq!(audience.recipients(0, 0, "a/b"), [(1, Qos::AtLeastOnce)]);
    }

    #[test]
    fn subscriber_that_falls_behind_and_catches_up() {
        let mut audience = audience(&[(1, "#", Qos::AtLeastOnce)]);
        audience.advance(0, 5);
        audience.advance(1, 2);
        let mut own = audience.fall_behind(1);
        assert_eq!(own.to_string(), "0:5,1:2");
        audience.advance(0, 7);
        assert_eq!(audience.recipients(0, 7, "a"), []);
        assert!(!audience.catch_up(1, &own), "it has not read offsets 5 and 6");
        own.advance(0, 9);
        assert!(audience.catch_up(1, &own));
        // It has read offsets 7 and 8 already.
        assert_eq!(audience.recipients(0, 8, "a"), []);
        assert_eq!(audience.recipients(0, 9, "a"), [(1, Qos::AtLeastOnce)]);
        assert_eq!(audience.position_of(1).to_string(), "0:9,1:2");
    }

    #[test]
    fn filter_that_comes_while_the_subscriber_is_behind() {
        let mut audience = audience(&[(1, "a", Qos::AtLeastOnce)]);
        let own = audience.fall_behind(1);
        audience.subscribe(1, &Filter::parse("b").unwrap(), Qos::AtLeastOnce);
        assert_eq!(audience.recipients(0, 0, "b"), []);
        assert!(audience.catch_up(1, &own));
        assert_eq!(audience.recipients(0, 0, "b"), [(1, Qos::AtLeastOnce)]);
        audience.unsubscribe(1, &Filter::parse("a").unwrap());
        assert_eq!(audience.recipients(0, 0, "a"), []);
        audience.unsubscribe(1, &Filter::parse("b").unwrap());
        assert!(audience.is_empty());
    }

    #[test]
    fn subscriber_that_was_away() {
        let mut audience = Audience::default();
        audience.resume(1, &Filter::parse("a").unwrap(), Qos::AtLeastOnce, Positions::default());
        audience.advance(0, 1);
        assert_eq!(audience.recipients(0, 1, "a"), []);
        assert!(audience.wants(1, 0, 0, "a") && !audience.wants(1, 0, 0, "b"));
        assert!(audience.catch_up(1, &Positions::from_iter([(0, 1)])));
        assert_eq!(audience.recipients(0, 1, "a"), [(1, Qos::AtLeastOnce)]);
    }

    #[test]
    fn new_filter_gets_no_earlier_records() {
        let [old, new] = ["a", "b"].map(|filter| Filter::parse(filter).unwrap());
        let mut audience = Audience::default();
        audience.resume(1, &old, Qos::AtLeastOnce, Positions::default());
        audience.advance(0, 9);
        audience.subscribe(1, &new, Qos::AtLeastOnce);
        // Clients repeat their subscriptions after each CONNACK.
        audience.subscribe(1, &old, Qos::AtLeastOnce);
        assert!(
            audience.wants(1, 0, 8, "a") && !audience.wants(1, 0, 8, "b") && audience.wants(1, 0, 9, "b")
        );
        let at = |offset| Positions::from_iter([(0, offset)]);
        assert_eq!(audience.later_starts(1, &at(8)), [(new, at(9))]);
        assert_eq!(audience.later_starts(1, &at(9)), []);
    }

    #[test]
    fn topic_that_begins_anew() {
        let mut audience = audience(&[(1, "#", Qos::AtLeastOnce)]);
        audience.advance(0, 50);
        let own = audience.fall_behind(1);
        assert!(audience.catch_up(1, &own));
        audience.go_back(0, 0);
        assert_eq!(audience.recipients(0, 0, "a"), [(1, Qos::AtLeastOnce)]);
    }

    #[test]
    fn departed_subscriber() {
        let mut audience = audience(&[(1, "#", Qos::AtLeastOnce), (1, "a", Qos::AtMostOnce)]);
        audience.leave(1);
        assert_eq!(audience.recipients(0, 0, "a"), []);
        assert!(audience.catch_up(1, &Positions::default()));
    }

    #[test]
    fn subscriber_gets_nothing_twice_from_a_running_restore() {
        let mut audience = audience(&[(1, "#", Qos::AtLeastOnce)]);
        audience.advance(0, 50);
        audience.replace_topic(&Positions::from_iter([(0, 10)]), &|_, offset| offset.min(40));
        assert_eq!((audience.positions().of(0), audience.position_of(1).of(0)), (10, 40));
        assert_eq!([39, 40].map(|offset| audience.recipients(0, offset, "a").len()), [0, 1]);
    }
}
