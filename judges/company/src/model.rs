//! What the firm has written, and what must therefore be in its topics, copies and sums. It has no IO.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::verdict::Finding;

/// Each shop, city and customer has a record in each topic on each day. So a reader that has a whole day has all before it.
pub(crate) const SHOPS: u64 = 8;
const CITIES: u64 = 3;
const CUSTOMERS: usize = 4;

pub(crate) const AMOUNT_MAX: u64 = 1_000_003;

/// All topics have records of this form.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub(crate) id: u64,
    pub(crate) topic: &'static str,
    pub(crate) person: Person,
    pub(crate) mail: String,
    /// It was trimmed, or went with its topic, before any erasure.
    pub(crate) is_deleted: bool,
    pub(crate) is_forgotten: bool,
    /// The department that had no chance to process it.
    pub(crate) excused: Option<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Person(pub(crate) u64);

/// How often a record must be in some place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Times {
    Never,
    AtMostOnce,
    Once,
    AtLeastOnce,
    Any,
}

#[derive(Debug, Default)]
pub(crate) struct Model {
    /// A record's id is its index.
    pub(crate) records: Vec<Record>,
    pub(crate) forgotten: BTreeSet<Person>,
}

impl Person {
    /// The part of the address that no encoding changes.
    pub(crate) fn name(self) -> String {
        format!("customer{}x", self.0)
    }

    pub(crate) fn mail(self) -> String {
        format!("{}@example.com", self.name())
    }
}

impl Record {
    pub(crate) fn shop(&self) -> String {
        format!("s{}", self.id % SHOPS)
    }

    pub(crate) fn city(&self) -> String {
        format!("c{}", self.id % CITIES)
    }

    /// Amounts are scattered, so that a lost record and a repeated one do not cancel out.
    pub(crate) fn amount(&self) -> u64 {
        (self.id + 100).pow(3) * 7919 % AMOUNT_MAX + 1
    }

    pub(crate) fn json(&self) -> String {
        json!({"id": self.id, "city": self.city(), "mail": self.mail, "amount": self.amount()}).to_string()
    }

    /// In its own topic.
    pub(crate) fn stored(&self) -> Times {
        if self.is_deleted || self.is_forgotten { Times::Never } else { Times::Once }
    }

    /// In a topic that a department derives from its own.
    pub(crate) fn derived(&self, department: &str) -> Times {
        match (self.is_forgotten, self.excused == Some(department)) {
            (true, _) => Times::Never,
            (false, true) => Times::AtMostOnce,
            (false, false) => Times::Once,
        }
    }

    /// At a reader outside the cluster, which no erasure reaches.
    pub(crate) fn delivered(&self, department: &str) -> Times {
        if self.excused == Some(department) { Times::Any } else { Times::AtLeastOnce }
    }
}

impl Times {
    pub(crate) fn or_more(self) -> Self {
        match self {
            Self::Never => Self::Never,
            Self::Once | Self::AtLeastOnce => Self::AtLeastOnce,
            Self::AtMostOnce | Self::Any => Self::Any,
        }
    }
}

impl Model {
    /// A new customer takes the place of each forgotten one.
    pub(crate) fn customers(&self) -> Vec<Person> {
        (0..).map(Person).filter(|person| !self.forgotten.contains(person)).take(CUSTOMERS).collect()
    }

    pub(crate) fn add(&mut self, topic: &'static str, person: Person) -> &mut Record {
        let (index, mail) = (self.records.len(), person.mail());
        let id = index as u64;
        self.records.push(Record {
            id,
            topic,
            person,
            mail,
            is_deleted: false,
            is_forgotten: false,
            excused: None,
        });
        &mut self.records[index]
    }

    pub(crate) fn add_day(&mut self, topic: &'static str) -> Vec<Record> {
        let people = self.customers().into_iter().cycle().take(SHOPS as usize);
        people.map(|person| self.add(topic, person).clone()).collect()
    }

    pub(crate) fn of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Record> {
        self.records.iter().filter(move |record| record.topic == topic)
    }

    pub(crate) fn delete_records(&mut self, topic: &str) {
        for record in self.records.iter_mut().filter(|record| record.topic == topic && !record.is_forgotten) {
            record.is_deleted = true;
        }
    }

    pub(crate) fn forget(&mut self, person: Person) {
        self.forgotten.insert(person);
        for record in self.records.iter_mut().filter(|record| record.person == person) {
            record.is_forgotten = true;
        }
    }

    pub(crate) fn names_forgotten(&self, text: &str) -> bool {
        let text = text.to_ascii_lowercase();
        self.forgotten.iter().any(|person| text.contains(&person.name()))
    }

    /// Compares the ids in a place with those that belong there. Any other record must not be there.
    pub(crate) fn compare<'a>(
        &self,
        place: &str,
        found: &[u64],
        expected: impl Iterator<Item = (&'a Record, Times)>,
    ) -> Vec<Finding> {
        let mut counts: BTreeMap<u64, (Times, usize)> =
            expected.map(|(record, times)| (record.id, (times, 0))).collect();
        for id in found {
            counts.entry(*id).or_insert((Times::Never, 0)).1 += 1;
        }
        let mut faults: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (id, count) in counts {
            let is_forgotten = self.records.get(id as usize).is_some_and(|record| record.is_forgotten);
            let kind = match count {
                (Times::Once | Times::AtLeastOnce, 0) => MISSING,
                (Times::Once | Times::AtMostOnce, 2..) => "records repeated",
                (Times::Never, 1..) if is_forgotten => PERSON_IN_ANSWER,
                (Times::Never, 1..) => "records that do not belong",
                _ => continue,
            };
            faults.entry(kind).or_default().push(id);
        }
        let finding = |(kind, ids)| Finding {
            is_lag: kind == MISSING,
            ..Finding::wrong(kind, format!("{place}, ids {ids:?}"))
        };
        faults.into_iter().map(finding).collect()
    }
}

const MISSING: &str = "records missing";
pub(crate) const PERSON_IN_ANSWER: &str = "forgotten person in an answer";

/// Compares sums by key. An amount that is not due exactly once may count or not: a sum names no person.
pub(crate) fn compare_sums(
    place: &str,
    found: &BTreeMap<String, u64>,
    amounts: impl Iterator<Item = (String, u64, Times)>,
) -> Option<Finding> {
    let mut keys: BTreeMap<String, (u64, Vec<u64>)> =
        found.keys().map(|key| (key.clone(), (0, Vec::new()))).collect();
    for (key, amount, times) in amounts {
        let (due, optional) = keys.entry(key).or_default();
        if times == Times::Once { *due += amount } else { optional.push(amount) }
    }
    let faults = keys.iter().filter_map(|(key, (due, optional))| {
        let sum = found.get(key).copied().unwrap_or(0);
        let more = if optional.is_empty() { String::new() } else { format!(", plus any of {optional:?}") };
        let detail = format!("{place} has {sum} for {key}; right is {due}{more}");
        match sum.checked_sub(*due) {
            Some(rest) if is_sum_of_some(rest, optional) => None,
            Some(rest) if rest > optional.iter().sum() => Some(Finding::wrong("sum too high", detail)),
            _ => Some(Finding::lag("sum too low", detail)),
        }
    });
    faults.min_by_key(|finding| finding.is_lag)
}

fn is_sum_of_some(sum: u64, amounts: &[u64]) -> bool {
    let [first, rest @ ..] = amounts else { return sum == 0 };
    sum <= amounts.iter().sum()
        && (sum.checked_sub(*first).is_some_and(|sum| is_sum_of_some(sum, rest)) || is_sum_of_some(sum, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records 0 to 2, each of another person.
    fn model() -> Model {
        let mut model = Model::default();
        for person in 0..3 {
            model.add("orders", Person(person));
        }
        model
    }

    fn kinds(model: &Model, found: &[u64], times: fn(&Record) -> Times) -> String {
        let findings = model.compare("", found, model.of("orders").map(|record| (record, times(record))));
        findings.into_iter().map(|finding| finding.kind).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn topic_has_each_record_once() {
        assert_eq!(kinds(&model(), &[2, 0, 1], Record::stored), "");
        assert_eq!(
            kinds(&model(), &[0, 1, 1, 9], Record::stored),
            "records missing, records repeated, records that do not belong"
        );
    }

    #[test]
    fn deleted_records_stay_in_derived_topics() {
        let mut model = model();
        model.delete_records("orders");
        assert_eq!(kinds(&model, &[0], Record::stored), "records that do not belong");
        assert_eq!(kinds(&model, &[0], |record| record.derived("queries")), MISSING);
    }

    #[test]
    fn forgotten_person_stays_only_outside_the_cluster() {
        let mut model = model();
        model.forget(Person(1));
        assert_eq!(kinds(&model, &[0, 2], Record::stored), "");
        assert_eq!(kinds(&model, &[0, 1, 2], |record| record.derived("queries").or_more()), PERSON_IN_ANSWER);
        assert_eq!(kinds(&model, &[0, 1, 1, 2], |record| record.delivered("sink")), "");
        assert!(model.names_forgotten("to=CUSTOMER1X%40example.com"));
        assert!(!model.names_forgotten(&Person(11).mail()));
        assert!(model.add_day("orders").iter().all(|record| record.person != Person(1)));
    }

    #[test]
    fn excuse_counts_for_one_department_and_allows_no_repetition() {
        let mut model = model();
        model.records[2].excused = Some("queries");
        assert_eq!(kinds(&model, &[0, 1], |record| record.derived("queries")), "");
        assert_eq!(kinds(&model, &[0, 1, 2, 2], |record| record.derived("queries")), "records repeated");
        assert_eq!(kinds(&model, &[0, 1], |record| record.delivered("sink")), MISSING);
    }

    #[test]
    fn each_day_has_all_shops() {
        let shops: BTreeSet<String> = model().add_day("orders").iter().map(Record::shop).collect();
        assert_eq!(shops.len() as u64, SHOPS);
    }

    #[test]
    fn sum_has_all_due_amounts_and_whole_optional_ones() {
        let kind = |key: &str, sum| {
            let amounts = [(100, Times::Once), (20, Times::Never), (3, Times::AtMostOnce)];
            let amounts = amounts.into_iter().map(|(amount, times)| ("a".to_owned(), amount, times));
            compare_sums("", &[(key.to_owned(), sum)].into(), amounts).map(|finding| finding.kind)
        };
        assert_eq!(
            (0..300).filter(|sum| kind("a", *sum).is_none()).collect::<Vec<_>>(),
            [100, 103, 120, 123]
        );
        assert_eq!(kind("a", 23).unwrap(), "sum too low");
        assert_eq!(kind("a", 200).unwrap(), "sum too high");
        assert_eq!(kind("b", 100).unwrap(), "sum too high");
    }
}
