//! Counters whose rates are averages over the last minute or day. Counting takes no time as an argument, so that it is cheap.

use std::str::FromStr;

use crate::report::{Amounts, ClientReport, Counts, Requests};

/// The clients of a topic that are told apart. Further ones are counted together.
const CLIENTS_MAX: usize = 32;

/// So many of the smallest clients leave a full list each minute, so that a large newcomer gets its own entry.
const CLIENTS_DROPPED: usize = 8;

/// A client chooses its id, which may have 32 KiB.
const ID_BYTES_MAX: usize = 200;

/// A burst in the first second of a topic is no rate for a month.
const SECONDS_MIN: f64 = 10.0;

const LENGTHS_MS: [i64; 2] = [60_000, 86_400_000];

/// The time of an average. It covers the current window of that length, and the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// Shows a change soon.
    Minute,
    /// Has the busy hours and the quiet ones.
    Day,
}

/// For each period, a value at the start of the window before, and at that of the current one.
type Marks<T> = [[T; 2]; 2];

/// When the windows have begun.
#[derive(Debug, Default)]
struct Windows(Marks<i64>);

#[derive(Debug, Default)]
struct Counter<T> {
    total: T,
    marks: Marks<T>,
}

/// The traffic of one topic on one broker. Only a new client id allocates.
#[derive(Debug)]
pub struct Meter {
    windows: Windows,
    replicated: Counter<f64>,
    clients: Vec<(Box<str>, Counter<Counts>)>,
    others: Option<Box<Counter<Counts>>>,
    /// Keeps [`TopicReport::compressible`](crate::TopicReport::compressible) for up to a minute.
    pub compressible: Option<f64>,
}

/// The requests of a broker to the store, since the time 0.
#[derive(Debug, Default)]
pub struct RequestMeter {
    windows: Windows,
    counters: [Counter<Requests>; 2],
}

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "minute" => Ok(Self::Minute),
            "day" => Ok(Self::Day),
            _ => Err(format!("{text:?} is not a period; expected minute or day")),
        }
    }
}

impl Windows {
    /// Returns for each period whether a new window begins.
    fn tick(&mut self, now: i64) -> [bool; 2] {
        [0, 1].map(|period| {
            let current = self.0[period][1];
            let is_over = now - current >= LENGTHS_MS[period];
            if is_over {
                self.0[period] = [current, now];
            }
            is_over
        })
    }

    fn seconds(&self, period: Period, now: i64) -> f64 {
        ((now - self.0[period as usize][0]) as f64 / 1000.0).max(SECONDS_MIN)
    }
}

impl<T: Amounts> Counter<T> {
    fn roll(&mut self, are_over: [bool; 2]) {
        for (marks, _) in self.marks.iter_mut().zip(are_over).filter(|(_, is_over)| *is_over) {
            *marks = [marks[1], self.total];
        }
    }

    fn rate(&self, period: Period, seconds: f64) -> T {
        self.total.combine(self.marks[period as usize][0], |total, before| (total - before) / seconds)
    }

    fn absorb(&mut self, other: &Self) {
        self.total = self.total.plus(other.total);
        for (own, other) in self.marks.as_flattened_mut().iter_mut().zip(other.marks.as_flattened()) {
            *own = own.plus(*other);
        }
    }
}

impl Counter<Counts> {
    fn bytes_of_day(&self) -> f64 {
        let counts = self.rate(Period::Day, 1.0);
        counts.produced.all + counts.consumed.all
    }
}

impl Meter {
    /// Begins to count.
    pub fn new(now: i64) -> Self {
        Self {
            windows: Windows([[now; 2]; 2]),
            replicated: Counter::default(),
            clients: Vec::new(),
            others: None,
            compressible: None,
        }
    }

    /// The counts of a client, to add to.
    pub fn client(&mut self, id: &str) -> &mut Counts {
        let id = &id[..id.floor_char_boundary(ID_BYTES_MAX)];
        match self.clients.iter().position(|(known, _)| **known == *id) {
            Some(index) => &mut self.clients[index].1.total,
            None if self.clients.len() < CLIENTS_MAX => {
                &mut self.clients.push_mut((id.into(), Counter::default())).1.total
            }
            None => &mut self.others.get_or_insert_default().total,
        }
    }

    /// Counts bytes for a follower in another zone.
    pub fn replicate(&mut self, bytes: usize) {
        self.replicated.total += bytes as f64;
    }

    /// Ends the windows that are over. It must be called every few seconds.
    pub fn tick(&mut self, now: i64) {
        let are_over = self.windows.tick(now);
        if are_over == [false; 2] {
            return;
        }
        self.compressible = None;
        self.replicated.roll(are_over);
        let counters = self.clients.iter_mut().map(|(_, counter)| counter);
        counters.chain(self.others.as_deref_mut()).for_each(|counter| counter.roll(are_over));
        self.clients.retain(|(_, counter)| counter.bytes_of_day() > 0.0);
        self.others.take_if(|others| others.bytes_of_day() <= 0.0);
        if self.clients.len() == CLIENTS_MAX {
            self.clients.sort_by(|one, other| other.1.bytes_of_day().total_cmp(&one.1.bytes_of_day()));
            for (_, counter) in self.clients.drain(CLIENTS_MAX - CLIENTS_DROPPED..) {
                self.others.get_or_insert_default().absorb(&counter);
            }
        }
    }

    /// The amounts in a second: for followers in other zones, and of the clients that have any.
    pub fn rates(&self, period: Period, now: i64) -> (f64, Vec<ClientReport>) {
        let seconds = self.windows.seconds(period, now);
        let named = self.clients.iter().map(|(id, counter)| (Some((**id).into()), counter));
        let all = named.chain(self.others.as_deref().map(|others| (None, others)));
        let clients = all.map(|(id, counter)| ClientReport {
            id,
            counts: counter.rate(period, seconds),
            is_tool: false,
        });
        (
            self.replicated.rate(period, seconds),
            clients.filter(|client| client.counts != Counts::default()).collect(),
        )
    }
}

impl RequestMeter {
    /// Takes the totals of two kinds of requests, and ends the windows that are over.
    pub fn tick(&mut self, now: i64, totals: [Requests; 2]) {
        let are_over = self.windows.tick(now);
        for (counter, total) in self.counters.iter_mut().zip(totals) {
            counter.total = total;
            counter.roll(are_over);
        }
    }

    /// The seconds that the average covers, and the requests of each kind in a second.
    pub fn rates(&self, period: Period, now: i64) -> (f64, [Requests; 2]) {
        let seconds = self.windows.seconds(period, now);
        (seconds, self.counters.each_ref().map(|counter| counter.rate(period, seconds)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = LENGTHS_MS[1];

    fn produced(meter: &Meter, period: Period, now: i64) -> f64 {
        meter.rates(period, now).1.iter().map(|client| client.counts.produced.all).sum()
    }

    #[test]
    fn minute_shows_a_change_before_the_day_does() {
        let mut meter = Meter::new(DAY);
        for second in 1..=400 {
            meter.client("shop").produced.add(if second <= 200 { 300 } else { 100 }, 0, None);
            meter.tick(DAY + second * 1000);
        }
        assert_eq!(
            [Period::Minute, Period::Day].map(|period| produced(&meter, period, DAY + 400_000)),
            [100.0, 200.0]
        );
        [2, 3].into_iter().for_each(|days| meter.tick(days * DAY));
        assert!(meter.clients.is_empty());
    }

    #[test]
    fn large_newcomer_gets_an_entry_and_no_byte_is_lost() {
        let mut meter = Meter::new(0);
        (0..1000).for_each(|number| meter.client(&format!("{number:é<300}")).produced.add(60, 0, None));
        meter.tick(60_000);
        meter.client("shop").produced.add(6000, 0, None);
        let (_, clients) = meter.rates(Period::Day, 60_000);
        assert!(
            clients.len() <= CLIENTS_MAX && clients.iter().any(|client| client.id.as_deref() == Some("shop"))
        );
        assert_eq!(produced(&meter, Period::Day, 60_000), 1100.0);
    }
}
