//! Three brokers, a producer at each, and the store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_io::sim::Dice;
use ottla_record::{BatchHeader, HEADER_SIZE, Offset};
use ottla_zones::{Arrival, Direct, ObjectId, Offer, Packed, Reference, Sweep, Way, body_of, deadline};

use super::broker::{BatchId, Broker, PARTITION, Request, batch, id_of, placed};
use super::{Plant, ZoneStats};

const STEPS: usize = 600;
const STEP_MS: u64 = 60;
const TIMEOUT_MS: i32 = 6000;

/// Each connection of a producer is a new one, with a higher number.
#[derive(Default)]
struct Producer {
    connection: u64,
    next_number: u64,
    /// When each batch without an answer was sent.
    unanswered: BTreeMap<u64, i64>,
}

pub(super) struct World {
    dice: Dice,
    plant: Option<Plant>,
    now: i64,
    brokers: [Broker; 3],
    producers: [Producer; 3],
    leader: usize,
    epoch: i32,
    /// The fetch offset of each follower, as the leader knows it.
    reported: [usize; 3],
    /// The batches in the leader's log that wait for the followers, by offset.
    waiting: BTreeMap<usize, BatchId>,
    store: BTreeMap<String, Vec<u8>>,
    /// All names that were ever written, and those whose objects were lost, damaged or deleted.
    written: BTreeSet<String>,
    harmed: BTreeSet<String>,
    /// Each batch as its producer has sent it and as a leader would build it anew, and when it was sent.
    sent: BTreeMap<BatchId, ([Bytes; 2], i64)>,
    /// The last batch that a leader has appended, by connection.
    appended: BTreeMap<u64, u64>,
    acknowledged: BTreeSet<BatchId>,
    pub(super) stats: ZoneStats,
    pub(super) trace: Vec<String>,
}

impl World {
    pub(super) fn new(seed: u64, plant: Option<Plant>) -> Self {
        Self {
            dice: Dice::new(seed),
            plant,
            now: 0,
            brokers: [0, 1, 2].map(|id| Broker::start(id, 0, Vec::new())),
            producers: [0, 1, 2].map(|connection| Producer { connection, ..Producer::default() }),
            leader: 0,
            epoch: 0,
            reported: [0; 3],
            waiting: BTreeMap::new(),
            store: BTreeMap::new(),
            written: BTreeSet::new(),
            harmed: BTreeSet::new(),
            sent: BTreeMap::new(),
            appended: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            stats: ZoneStats::default(),
            trace: Vec::new(),
        }
    }

    fn has(&self, plant: Plant) -> bool {
        self.plant == Some(plant)
    }

    fn note(&mut self, what: impl std::fmt::Display) {
        self.trace.push(format!("{} ms: {what}", self.now));
    }

    pub(super) fn run(&mut self) -> Result<(), String> {
        for _ in 0..STEPS {
            self.now += self.dice.below(STEP_MS) as i64;
            self.strike()?;
            for id in 0..3 {
                self.produce(id);
                if self.brokers[id].stalled_until <= self.now {
                    self.upload(id)?;
                    self.forward(id)?;
                    self.fetch(id)?;
                }
            }
            self.commit()?;
        }
        // Only one broker is left to sweep.
        for _ in 0..12 {
            self.now += Sweep::INTERVAL_MS;
            self.sweep(0, false);
        }
        self.store.keys().next().map_or(Ok(()), |name| Err(format!("the object {name} stays")))
    }

    fn strike(&mut self) -> Result<(), String> {
        let id = self.dice.below(3) as usize;
        let name = self.store.keys().nth_back(self.dice.below(4) as usize).cloned();
        match (self.dice.below(400), name) {
            (0..=1, _) => self.elect(id)?,
            (2, _) => {
                self.note(format_args!("broker {id} restarts"));
                let run = if self.has(Plant::NameReused) { 0 } else { self.dice.roll().cast_signed() };
                self.brokers[id] = Broker::start(id, run, std::mem::take(&mut self.brokers[id].log));
                self.reconnect(id);
            }
            (3, _) if self.dice.one_in(2) => {
                self.note(format_args!("broker {id} stalls"));
                self.brokers[id].stalled_until = self.now + self.dice.below(9000) as i64;
            }
            (4..=15, Some(name)) => {
                self.note(format_args!("{name} is lost or damaged"));
                if let Some(mut bytes) = self.store.remove(&name).filter(|_| self.dice.one_in(2)) {
                    let at = self.dice.below(bytes.len() as u64) as usize;
                    bytes[at] ^= 1;
                    self.store.insert(name.clone(), bytes);
                }
                self.harmed.insert(name);
            }
            (16, _) => {
                self.note("an erasure");
                self.sweep(id, !self.has(Plant::ObjectOutlivesErasure));
                if let Some(name) = self.store.keys().next() {
                    return Err(format!("the object {name} outlives an erasure"));
                }
            }
            (17..=20, _) => self.sweep(id, false),
            _ => {}
        }
        Ok(())
    }

    fn sweep(&mut self, id: usize, follows_erasure: bool) {
        for name in
            self.brokers[id].sweep.due(self.now, self.store.keys().cloned().collect(), follows_erasure)
        {
            self.store.remove(&name);
            self.harmed.insert(name);
        }
    }

    /// All brokers are in sync, so any may lead.
    fn elect(&mut self, leader: usize) -> Result<(), String> {
        self.note(format_args!("broker {leader} leads"));
        (self.leader, self.epoch, self.reported) = (leader, self.epoch + 1, [0; 3]);
        for (_, id) in std::mem::take(&mut self.waiting) {
            self.fail(id);
        }
        let log = self.brokers[leader].log.clone();
        for broker in &mut self.brokers {
            let common = broker.log.iter().zip(&log).take_while(|(own, other)| own == other).count();
            self.stats.truncated += broker.log.len() - common;
            broker.log.truncate(common);
            broker.queue.hand_over(|_| true);
        }
        let ids: BTreeSet<BatchId> = log.iter().map(|batch| id_of(batch)).collect();
        self.acknowledged
            .difference(&ids)
            .next()
            .map_or(Ok(()), |id| Err(format!("{id:?} was acknowledged, and is lost")))
    }

    fn reconnect(&mut self, id: usize) {
        self.producers[id] =
            Producer { connection: self.producers[id].connection + 3, ..Producer::default() };
    }

    /// A real producer would send this batch and all later ones again. Here they are new ones, on a new connection.
    fn fail(&mut self, (connection, _): BatchId) {
        if self.producers[connection as usize % 3].connection == connection {
            self.reconnect(connection as usize % 3);
        }
    }

    fn acknowledge(&mut self, id @ (connection, number): BatchId) {
        let producer = &mut self.producers[connection as usize % 3];
        if producer.connection == connection && producer.unanswered.remove(&number).is_some() {
            self.stats.acknowledged += usize::from(self.acknowledged.insert(id));
        }
    }

    fn produce(&mut self, entry: usize) {
        if self.producers[entry]
            .unanswered
            .first_key_value()
            .is_some_and(|(_, sent)| self.now > sent + i64::from(TIMEOUT_MS))
        {
            self.reconnect(entry);
        }
        // The first producer is idempotent, and all are quiet now and then.
        let (producer, has_sequences) = (&mut self.producers[entry], entry == 0);
        if has_sequences && producer.unanswered.len() == 5
            || !self.dice.one_in(if self.now / 2000 % 4 == 3 { 12 } else { 2 })
        {
            return;
        }
        let id = (producer.connection, producer.next_number);
        producer.unanswered.insert(id.1, self.now);
        producer.next_number += 1;
        let length = *self.dice.pick(&[10, 130, 130, 600]);
        let forms = [batch(id, length, 1), batch(id, length, 2)];
        let request =
            Request { id, batch: forms[0].clone(), leader: self.leader, arrival: self.now, reference: None };
        self.sent.insert(id, (forms, self.now));
        let bytes = body_of(&request.batch, 0..request.batch.len(), usize::MAX).map_or(0, |body| body.len());
        let (overtakes, broker) = (bytes == 0 && self.has(Plant::DirectOvertakes), &mut self.brokers[entry]);
        let offer = Offer {
            request: id.1 as i32,
            partition: PARTITION,
            leader: Some(self.leader as i32),
            sequence: None,
        };
        if !broker.routes.entry(id.0).or_default().admit(self.now, offer) {
            self.fail(id);
        } else if overtakes {
            broker.link.push_back(request);
        } else {
            let direct = self.dice.one_in(30).then_some(Direct::Stalled);
            broker.queue.add(self.now, Arrival { connection: id.0, bytes, has_sequences, direct }, request);
        }
    }

    fn upload(&mut self, id: usize) -> Result<(), String> {
        let (plant, broker) = (self.plant, &mut self.brokers[id]);
        let (first, mut stored) = (broker.first_object, Vec::new());
        broker.queue.set_store_works(self.now / 1000 % 9 != 8);
        broker.queue.tick(self.now);
        while let Some((number, requests)) = broker.queue.next_upload() {
            let mut bytes = Vec::new();
            for request in requests {
                let Some(body) = body_of(&request.batch, 0..request.batch.len(), usize::MAX) else {
                    continue;
                };
                request.reference = Some(Reference {
                    object: ObjectId { number, ..first },
                    position: bytes.len() as i32,
                    length: body.len() as i32,
                });
                bytes.extend_from_slice(&request.batch[body]);
                stored.push(request.id);
            }
            let longest = if self.dice.one_in(10) { 2000 } else { 200 };
            broker.uploads.push((self.now + self.dice.below(longest) as i64, number, bytes));
        }
        for (_, number, bytes) in broker.uploads.extract_if(.., |(end, ..)| *end <= self.now) {
            let (name, has_succeeded) = (ObjectId { number, ..first }.to_string(), !self.dice.one_in(10));
            // An upload that seems to fail may have been stored.
            if has_succeeded || self.dice.one_in(2) {
                if !self.written.insert(name.clone()) {
                    return Err(format!("the object {name} is written twice"));
                }
                self.store.insert(name, bytes);
            }
            broker.queue.uploaded(number, has_succeeded);
        }
        let mut ready: Vec<_> = std::iter::from_fn(|| broker.queue.next_ready()).collect();
        if plant == Some(Plant::UploadOrder) {
            // The later ones have only waited for the first.
            ready.sort_by_key(|(request, _)| request.reference.map(|reference| -reference.object.number));
        }
        let unless_direct = |(request, way): (Request, Way)| Request {
            reference: request.reference.filter(|_| way == Way::Store),
            ..request
        };
        broker.link.extend(ready.into_iter().map(unless_direct));
        stored.into_iter().filter(|_| plant == Some(Plant::EarlyAnswer)).for_each(|id| self.acknowledge(id));
        Ok(())
    }

    /// `None` if the broker must ask for the bytes.
    fn download(&mut self, packed: &Packed) -> Result<Option<Bytes>, String> {
        let object = |id: ObjectId| self.store.get(&id.to_string()).map(Vec::as_slice);
        let mut whole = packed.unpack(object).map(|(whole, _)| whole.freeze());
        if let ([gap], None, true) = (&packed.gaps[..], &whole, self.has(Plant::NoCrc)) {
            let (Reference { position, length, .. }, at) = (gap.reference, gap.at as usize);
            let body =
                object(gap.reference.object).map(|bytes| &bytes[position as usize..][..length as usize]);
            whole = body.map(|body| [&packed.bytes[..at], body, &packed.bytes[at..]].concat().into());
        }
        if whole.is_some() {
            self.stats.references += packed.gaps.len();
        } else if Packed::objects([packed]).iter().any(|id| self.harmed.contains(&id.to_string())) {
            self.stats.fallbacks += 1;
        } else {
            return Err(format!("intact objects do not fill {:?}", packed.gaps));
        }
        Ok(whole)
    }

    fn forward(&mut self, entry: usize) -> Result<(), String> {
        while let Some(request) = self.brokers[entry].link.pop_front_if(|_| !self.dice.one_in(8)) {
            let last = if self.has(Plant::DeadlineIgnored) {
                i64::MAX
            } else {
                deadline(request.arrival, TIMEOUT_MS)
            };
            let may_go =
                self.brokers[entry].routes[&request.id.0].may_forward(&[PARTITION], true, self.now > last)
                    || self.has(Plant::RouteIgnored) && self.now <= last;
            // The bundle is lost on its way there, or its answer is on the way back.
            let (is_sent, is_answered) = (may_go && !self.dice.one_in(150), !self.dice.one_in(150));
            let is_appended = is_sent && request.leader == self.leader;
            if is_appended {
                self.append(&request, is_answered)?;
            }
            if !is_appended || !is_answered {
                self.fail(request.id);
            }
            let is_lost = !is_appended || !is_answered;
            self.brokers[entry].routes.entry(request.id.0).or_default().settle(PARTITION, is_lost);
        }
        Ok(())
    }

    fn append(&mut self, request: &Request, is_answered: bool) -> Result<(), String> {
        let (downloaded, id @ (connection, number)) = (self.download(&request.packed())?, request.id);
        let reference = request.reference.filter(|_| downloaded.is_some());
        let (original, ([sent, rebuilt], sent_at)) =
            (downloaded.unwrap_or_else(|| request.batch.clone()), self.sent[&id].clone());
        if original != sent {
            return Err(format!("the leader has other bytes for {id:?} than its producer"));
        }
        if self.now > sent_at + i64::from(TIMEOUT_MS) {
            return Err(format!("{id:?} is appended after its producer has given it up"));
        }
        if self.appended.insert(connection, number).map_or(0, |last| last + 1) != number {
            return Err(format!("{id:?} does not follow the batch before it"));
        }
        let (is_rebuilt, offset) = (self.dice.one_in(10), self.brokers[self.leader].log.len());
        let stored = placed(if is_rebuilt { &rebuilt } else { &original }, offset, self.epoch);
        let (plant, leader) = (self.plant, &mut self.brokers[self.leader]);
        if let Some(reference) = reference {
            leader.by_offset.insert(offset, reference);
            let noted = if plant == Some(Plant::RebuiltReference) {
                stored.clone()
            } else {
                placed(&original, offset, self.epoch)
            };
            leader.references.add(self.now, PARTITION, &noted, reference);
        } else if let Some(earlier) =
            leader.by_offset.get(&offset).filter(|_| plant == Some(Plant::ReferenceSurvives))
        {
            leader.references.add(self.now, PARTITION, &stored, *earlier);
        }
        leader.log.push(stored);
        self.waiting.extend(is_answered.then_some((offset, id)));
        self.note(format_args!("{id:?} gets offset {offset}"));
        Ok(())
    }

    fn fetch(&mut self, id: usize) -> Result<(), String> {
        if id == self.leader || self.dice.one_in(2) {
            return Ok(());
        }
        let (offset, leader) = (self.brokers[id].log.len(), &self.brokers[self.leader]);
        self.reported[id] = offset;
        let batches = &leader.log[offset..(offset + 20).min(leader.log.len())];
        let (end, mut bytes) = (offset + batches.len(), batches.concat());
        // A response may end within a batch.
        bytes.truncate(self.dice.between(700, 5000) as usize);
        let references = leader.references.from_offset(PARTITION, Offset(offset as i64));
        let packed = references.pack(PARTITION, bytes.len(), |position, into| {
            bytes.get(position..position + into.len()).map(|from| into.copy_from_slice(from))
        });
        if self.has(Plant::OffsetRaisedEarly) && packed.is_some() {
            self.reported[id] = end;
        }
        let whole = match packed.filter(|_| self.brokers[id].wants_bytes_until <= self.now) {
            Some(packed) => self.download(&packed)?,
            None => Some(bytes.into()),
        };
        let Some(mut whole) = whole else {
            self.brokers[id].wants_bytes_until = self.now + 500;
            return Ok(());
        };
        let size = |bytes: &[u8]| {
            BatchHeader::parse(bytes.get(..HEADER_SIZE)?).ok().map(|header| header.size_in_bytes())
        };
        while let Some(size) = size(&whole).filter(|size| *size <= whole.len()) {
            let (batch, offset) = (whole.split_to(size), self.brokers[id].log.len());
            if self.brokers[self.leader].log.get(offset) != Some(&batch) {
                return Err(format!("broker {id} has other bytes at offset {offset} than its leader"));
            }
            self.brokers[id].log.push(batch);
        }
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        self.reported[self.leader] = self.brokers[self.leader].log.len();
        let high_watermark = self.reported.into_iter().min().unwrap_or(0);
        if self.brokers.iter().any(|broker| broker.log.len() < high_watermark) {
            return Err(format!("the high watermark {high_watermark} is beyond a follower's log"));
        }
        while let Some(first) = self.waiting.first_entry().filter(|first| *first.key() < high_watermark) {
            let id = first.remove();
            self.acknowledge(id);
        }
        Ok(())
    }
}
