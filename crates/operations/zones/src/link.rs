//! The requests that an entry forwards to one leader.
//!
//! A connection has requests in one bundle at a time, which keeps their order. If they take long, as for a slow follower or coordinator,
//! the leader gives it a [ticket](crate::messages::ClientAnswers::ticket), and only its own later requests wait for that.

use std::collections::{BTreeMap, BTreeSet};

use crate::messages::{Answer, ClientAnswers};

/// The pause before a link without other work asks for its tickets.
const TICKET_PAUSE_MS: i64 = 50;

/// Each lane has one bundle on its way at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// For requests with references. The leader and its followers must download objects before they are answered.
    Store,
    /// For the other requests, and for tickets.
    Direct,
}

/// What a link must know about a request. Dropping one tells its client that it has failed.
pub trait Forward {
    /// Tells the connections apart.
    fn connection(&self) -> u64;

    /// Its size without references.
    fn bytes(&self) -> usize;

    /// The lane that it needs.
    fn lane(&self) -> Lane;

    /// After this time its client no longer waits for it.
    fn deadline(&self) -> i64;

    /// Whether it can still be sent without overtaking another request, or following its own repetition.
    fn may_go(&self, now: i64) -> bool;

    /// Whether it should now go to another leader.
    fn has_moved(&self) -> bool;
}

/// The content of a bundle.
#[derive(Debug)]
pub struct Shipment<T> {
    /// Its lane.
    pub lane: Lane,
    /// The requests of each connection, in their order.
    pub clients: Vec<Vec<T>>,
    /// The tickets that it asks for, each with its requests.
    pub tickets: Vec<(i64, Vec<T>)>,
}

/// See the module.
#[derive(Debug)]
pub struct Link<T> {
    bytes_max: usize,
    waiting: Vec<T>,
    moved: Vec<T>,
    /// The connections with requests in a bundle, or with a ticket.
    busy: BTreeSet<u64>,
    /// By lane, whether a bundle is on its way.
    is_sending: [bool; 2],
    tickets: Vec<(i64, Vec<T>)>,
    tickets_due: i64,
}

impl Lane {
    /// Both of them.
    pub const ALL: [Self; 2] = [Self::Store, Self::Direct];
}

impl<T: Forward> Link<T> {
    /// A bundle has at most `bytes_max`, unless its first request is larger.
    pub const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            waiting: Vec::new(),
            moved: Vec::new(),
            busy: BTreeSet::new(),
            is_sending: [false; 2],
            tickets: Vec::new(),
            tickets_due: 0,
        }
    }

    /// Adds a request.
    pub fn add(&mut self, request: T) {
        self.waiting.push(request);
    }

    /// The requests that [`next_shipment`](Self::next_shipment) has found to belong to other leaders. No earlier request of their
    /// connections is on its way to this one.
    pub fn take_moved(&mut self) -> Vec<T> {
        std::mem::take(&mut self.moved)
    }

    /// Keeps the requests of a connection back, while the caller decides about some that were answered.
    pub fn hold(&mut self, connection: u64) {
        self.busy.insert(connection);
    }

    /// Ends that. `again` are sent before its other requests.
    pub fn resume(&mut self, connection: u64, again: Vec<T>) {
        self.busy.remove(&connection);
        self.waiting.splice(..0, again);
    }

    /// When [`next_shipment`](Self::next_shipment) has one without another request or answer.
    pub fn next_due(&self) -> Option<i64> {
        (!self.tickets.is_empty() && !self.is_sending[Lane::Direct as usize]).then_some(self.tickets_due)
    }

    /// The next bundle of a lane. The caller returns it to [`handle_answers`](Self::handle_answers).
    pub fn next_shipment(&mut self, now: i64, lane: Lane) -> Option<Shipment<T>> {
        self.give_up_tickets(now);
        if self.is_sending[lane as usize] {
            return None;
        }

        let clients = self.take_requests(now, lane);
        let has_tickets = lane == Lane::Direct && (!clients.is_empty() || self.tickets_due <= now);
        let tickets = if has_tickets { std::mem::take(&mut self.tickets) } else { Vec::new() };
        if clients.is_empty() && tickets.is_empty() {
            return None;
        }

        self.is_sending[lane as usize] = true;
        Some(Shipment { lane, clients, tickets })
    }

    /// Ends a bundle, and returns the requests that have a response. The others are dropped, unless they have a ticket. `answers` is
    /// empty if the bundle is lost.
    pub fn handle_answers(
        &mut self,
        now: i64,
        shipment: Shipment<T>,
        answers: Vec<ClientAnswers>,
    ) -> Vec<(T, Answer)> {
        let Shipment { lane, clients, tickets } = shipment;
        self.is_sending[lane as usize] = false;

        let mut answers = answers.into_iter();
        let mut answered = Vec::new();
        for requests in clients.into_iter().chain(tickets.into_iter().map(|(_, requests)| requests)) {
            let ClientAnswers { ticket, responses } = answers.next().unwrap_or_default();
            if ticket == 0 {
                self.busy.remove(&requests[0].connection());
                answered.extend(requests.into_iter().zip(responses));
                continue;
            }

            if self.tickets.is_empty() {
                self.tickets_due = now + TICKET_PAUSE_MS;
            }
            self.tickets.push((ticket, requests));
        }
        answered
    }

    fn give_up_tickets(&mut self, now: i64) {
        let is_late = |requests: &[T]| requests.iter().all(|request| request.deadline() < now);
        for (_, requests) in self.tickets.extract_if(.., |(_, requests)| is_late(requests)) {
            self.busy.remove(&requests[0].connection());
        }
    }

    /// Takes the first requests of each connection that is free. The direct lane takes none from the first reference on, and the other
    /// lane none of a connection that begins without one.
    fn take_requests(&mut self, now: i64, lane: Lane) -> Vec<Vec<T>> {
        let mut by_connection = BTreeMap::<u64, Vec<T>>::new();
        let mut passed = BTreeSet::new();
        let mut bytes = 0;

        for request in std::mem::take(&mut self.waiting) {
            let connection = request.connection();
            if self.busy.contains(&connection) || passed.contains(&connection) {
                self.waiting.push(request);
                continue;
            }
            if !request.may_go(now) {
                continue;
            }

            let is_first = !by_connection.contains_key(&connection);
            let has_moved = request.has_moved();
            if has_moved && is_first {
                self.moved.push(request);
                continue;
            }

            let follows_reference = lane == Lane::Store && !is_first;
            let has_room = bytes == 0 || bytes + request.bytes() <= self.bytes_max;
            if has_room && !has_moved && (request.lane() == lane || follows_reference) {
                bytes += request.bytes();
                by_connection.entry(connection).or_default().push(request);
            } else {
                passed.insert(connection);
                self.waiting.push(request);
            }
        }

        self.busy.extend(by_connection.keys());
        by_connection.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEADLINE: i64 = 5000;

    /// A letter names the connection, and is a capital for a request with references. A digit tells its requests apart.
    #[derive(Debug, PartialEq)]
    struct Request(&'static str);

    impl Forward for Request {
        fn connection(&self) -> u64 {
            self.0.as_bytes()[0].to_ascii_lowercase().into()
        }

        fn bytes(&self) -> usize {
            10
        }

        fn lane(&self) -> Lane {
            if self.0.starts_with(char::is_uppercase) { Lane::Store } else { Lane::Direct }
        }

        fn deadline(&self) -> i64 {
            DEADLINE
        }

        fn may_go(&self, _: i64) -> bool {
            !self.0.ends_with('!')
        }

        fn has_moved(&self) -> bool {
            self.0.ends_with('>')
        }
    }

    fn link(requests: &[&'static str]) -> Link<Request> {
        let mut link = Link::new(40);
        requests.iter().for_each(|name| link.add(Request(name)));
        link
    }

    fn names(shipment: &Shipment<Request>) -> Vec<&'static str> {
        shipment.clients.iter().flatten().map(|request| request.0).collect()
    }

    fn responses(count: usize) -> ClientAnswers {
        ClientAnswers { ticket: 0, responses: vec![Answer::default(); count] }
    }

    fn ticket(ticket: i64) -> ClientAnswers {
        ClientAnswers { ticket, responses: Vec::new() }
    }

    #[test]
    fn direct_request_does_not_wait_for_the_downloads_of_others() {
        let mut link = link(&["A1"]);
        let stored = link.next_shipment(0, Lane::Store).unwrap();
        link.add(Request("B1"));
        link.add(Request("c1"));

        assert!(link.next_shipment(0, Lane::Store).is_none());
        assert_eq!(names(&link.next_shipment(0, Lane::Direct).unwrap()), ["c1"]);

        link.handle_answers(1, stored, vec![responses(1)]);
        assert_eq!(names(&link.next_shipment(1, Lane::Store).unwrap()), ["B1"]);
    }

    #[test]
    fn connection_keeps_its_order_across_the_lanes() {
        let mut link = link(&["a1", "A2", "a3"]);
        assert!(link.next_shipment(0, Lane::Store).is_none());

        let first = link.next_shipment(0, Lane::Direct).unwrap();
        assert_eq!(names(&first), ["a1"]);
        assert!(link.next_shipment(0, Lane::Store).is_none());

        link.handle_answers(1, first, vec![responses(1)]);
        assert!(link.next_shipment(1, Lane::Direct).is_none());
        assert_eq!(names(&link.next_shipment(1, Lane::Store).unwrap()), ["A2", "a3"]);
    }

    #[test]
    fn full_bundle_leaves_the_rest_for_the_next() {
        let mut link = link(&["a1", "b1", "a2", "b2", "a3", "c1"]);
        let first = link.next_shipment(0, Lane::Direct).unwrap();
        assert_eq!(names(&first), ["a1", "a2", "b1", "b2"]);

        assert_eq!(link.handle_answers(1, first, vec![responses(2), responses(2)]).len(), 4);
        assert_eq!(names(&link.next_shipment(1, Lane::Direct).unwrap()), ["a3", "c1"]);
    }

    #[test]
    fn ticket_holds_up_only_its_own_connection() {
        let mut link = link(&["A1", "B1"]);
        let first = link.next_shipment(0, Lane::Store).unwrap();
        link.add(Request("A2"));
        link.add(Request("B2"));

        let answered = link.handle_answers(500, first, vec![ticket(7), responses(1)]);
        assert_eq!(answered, [(Request("B1"), Answer::default())]);
        assert_eq!(names(&link.next_shipment(500, Lane::Store).unwrap()), ["B2"]);

        assert!(link.next_shipment(500, Lane::Direct).is_none());
        assert_eq!(link.next_due(), Some(550));
        let asking = link.next_shipment(550, Lane::Direct).unwrap();
        assert_eq!((asking.tickets[0].0, link.next_due()), (7, None));
        assert_eq!(
            link.handle_answers(551, asking, vec![responses(1)]),
            [(Request("A1"), Answer::default())]
        );
    }

    #[test]
    fn ticket_ends_with_the_deadline() {
        let mut link = link(&["a1"]);
        let first = link.next_shipment(0, Lane::Direct).unwrap();
        link.handle_answers(500, first, vec![ticket(7)]);
        link.add(Request("a2"));

        let next = link.next_shipment(DEADLINE + 1, Lane::Direct).unwrap();
        assert_eq!((names(&next), next.tickets.len()), (vec!["a2"], 0));
    }

    #[test]
    fn request_moves_only_after_those_before_it_are_answered() {
        let mut link = link(&["a1", "a2>", "b1>"]);
        let first = link.next_shipment(0, Lane::Direct).unwrap();
        assert_eq!((names(&first), link.take_moved()), (vec!["a1"], vec![Request("b1>")]));

        link.handle_answers(1, first, vec![responses(1)]);
        link.hold(Request("a").connection());
        assert!(link.next_shipment(1, Lane::Direct).is_none() && link.take_moved().is_empty());

        link.resume(Request("a").connection(), vec![Request("a1>")]);
        assert!(link.next_shipment(2, Lane::Direct).is_none());
        assert_eq!(link.take_moved(), [Request("a1>"), Request("a2>")]);
    }

    #[test]
    fn lost_bundle_frees_its_connections() {
        let mut link = link(&["a1"]);
        let lost = link.next_shipment(0, Lane::Direct).unwrap();
        link.add(Request("a2!"));
        link.add(Request("a3"));

        assert_eq!(link.handle_answers(1, lost, Vec::new()), []);
        assert_eq!(names(&link.next_shipment(1, Lane::Direct).unwrap()), ["a3"]);
    }
}
