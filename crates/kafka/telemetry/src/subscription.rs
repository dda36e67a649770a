//! Subscriptions: which metrics the cluster wants from which clients.

use std::collections::BTreeMap;

use fancy_regex::Regex;
use ottla_config::java_order::{CAPACITY, hash_code, sort_as_map};
use ottla_config::{ClientMetricsConfig, Definition, Written};
use ottla_record::crc32c;
use ottla_wire::Uuid;

use crate::client::ClientDescription;

/// In the list of prefixes: all metrics.
const ALL: &str = "*";
/// The push interval if no subscription sets a shorter one.
const DEFAULT_INTERVAL_MS: i32 = 300_000;

/// Why the configuration of a subscription is not valid.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSubscription(String);

/// Which metrics the cluster wants from which clients, and how often.
#[derive(Debug)]
pub struct Subscription {
    name: String,
    /// In the iteration order of Kafka's `HashSet`.
    prefixes: Vec<String>,
    interval_ms: i32,
    /// Expressions that must match the whole value of a client attribute.
    matchers: BTreeMap<String, Regex>,
}

/// What one client has to push: all subscriptions that match it, merged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    /// Identifies this selection; the client repeats it in each push.
    pub id: i32,
    /// Prefixes of metric names, in Kafka's order; only `*` for all metrics.
    pub prefixes: Vec<String>,
    /// Milliseconds between two pushes.
    pub interval_ms: i32,
}

impl Subscription {
    /// Reads the configuration of the `client-metrics` resource `name`.
    ///
    /// # Errors
    /// If a value is not valid.
    pub fn read(name: &str, written: &Written) -> Result<Self, InvalidSubscription> {
        let values = Definition::CLIENT_METRICS.parse(written).map_err(|errors| {
            InvalidSubscription(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
        })?;
        let config = ClientMetricsConfig::resolve(&values);
        let matcher = |text: &String| {
            let (attribute, expression) = text.split_once('=').unwrap_or((text, ""));
            let expression = expression.trim_end_matches('=').trim();
            let regex = Regex::new(&format!(r"\A(?:{expression})\z"))
                .map_err(|error| InvalidSubscription(format!("match={text}: {error}")))?;
            Ok((attribute.trim().to_owned(), regex))
        };
        let mut prefixes = distinct(&config.metrics);
        // Kafka sizes the set for the whole list, duplicates included.
        let capacity = (config.metrics.len() * 4 / 3 + 1).max(CAPACITY);
        sort_as_map(&mut prefixes, capacity, |prefix| hash_code(prefix));
        Ok(Self {
            name: name.to_owned(),
            matchers: config.matches.iter().map(matcher).collect::<Result<_, _>>()?,
            prefixes,
            interval_ms: config.interval_ms,
        })
    }

    fn is_for(&self, client: &ClientDescription) -> bool {
        self.matchers.iter().all(|(attribute, regex)| {
            let value = client.attribute(attribute);
            // A match that is given up for taking too long counts as no match.
            value.is_some_and(|value| regex.is_match(&value).unwrap_or(false))
        })
    }
}

impl Selection {
    /// Merges the subscriptions that match a client. They must be [sorted](sort_subscriptions).
    pub(crate) fn of(client: &ClientDescription, subscriptions: &[Subscription]) -> Self {
        let mut prefixes = Vec::new();
        let mut interval_ms = DEFAULT_INTERVAL_MS;
        for subscription in subscriptions.iter().filter(|subscription| subscription.is_for(client)) {
            prefixes.extend_from_slice(&subscription.prefixes);
            interval_ms = interval_ms.min(subscription.interval_ms);
        }
        if prefixes.iter().any(|prefix| prefix == ALL) {
            prefixes = vec![ALL.to_owned()];
        }
        let mut prefixes = distinct(&prefixes);
        sort_as_map(&mut prefixes, CAPACITY, |prefix| hash_code(prefix));
        let id = selection_id(client.instance_id, &prefixes, interval_ms);
        Self { id, prefixes, interval_ms }
    }
}

/// Sorts subscriptions as Kafka's `ConcurrentHashMap` iterates over them. The order shows where prefixes of two subscriptions
/// share a bucket.
pub(crate) fn sort_subscriptions(subscriptions: &mut [Subscription]) {
    // Unlike a `HashMap`, a `ConcurrentHashMap` is resized as soon as it is three quarters full.
    let capacity = (subscriptions.len() * 4 / 3 + 1).max(CAPACITY);
    sort_as_map(subscriptions, capacity, |subscription| hash_code(&subscription.name));
}

fn distinct(texts: &[String]) -> Vec<String> {
    let mut distinct: Vec<String> = Vec::new();
    for text in texts {
        if !distinct.contains(text) {
            distinct.push(text.clone());
        }
    }
    distinct
}

/// All brokers, Apache Kafka's too, compute the same id, so a client may get its subscription from one broker and push to
/// another.
fn selection_id(client: Uuid, prefixes: &[String], interval_ms: i32) -> i32 {
    let text = format!("[{}]{interval_ms}", prefixes.join(", "));
    let words = client
        .0
        .as_chunks::<4>()
        .0
        .iter()
        .map(|word| u32::from_be_bytes([word[0], word[1], word[2], word[3]]));
    (crc32c(text.as_bytes()) ^ words.fold(0, |sum, word| sum ^ word)).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::tests::client;

    fn subscription(keys: &[(&str, &str)]) -> Result<Subscription, InvalidSubscription> {
        Subscription::read("s", &Written::from_metadata_log(keys.iter().copied()))
    }

    fn selected(subscriptions: &[&[(&str, &str)]]) -> (Vec<String>, i32) {
        let subscriptions: Vec<_> = subscriptions.iter().map(|keys| subscription(keys).unwrap()).collect();
        let selection = Selection::of(&client(1), &subscriptions);
        (selection.prefixes, selection.interval_ms)
    }

    #[test]
    fn matching_subscriptions_are_merged() {
        let none: Vec<String> = Vec::new();
        assert_eq!(selected(&[]), (none.clone(), 300_000));
        let (a, b) = (("metrics", "a.,c."), ("metrics", "b."));
        assert_eq!(
            selected(&[&[a, ("interval.ms", "1000")], &[b]]),
            (vec!["c.".to_owned(), "b.".to_owned(), "a.".to_owned()], 1000)
        );
        assert_eq!(selected(&[&[a], &[("metrics", "*")]]).0, ["*"]);
        // All patterns of a subscription must match, each against the whole value.
        let matching = ("match", "client_software_name=apache-.*,client_id=orders");
        assert_eq!(selected(&[&[a, matching]]).0, ["c.", "a."]);
        for other in ["client_id=order", "client_id=orders,client_source_port=1"] {
            assert_eq!(selected(&[&[a, ("match", other)]]).0, none, "{other}");
        }
    }

    #[test]
    fn invalid_expression_is_named_in_the_error() {
        let error = subscription(&[("metrics", "*"), ("match", "client_id=(")]).unwrap_err();
        assert!(error.to_string().starts_with("match=client_id=(: "), "{error}");
    }

    /// Names of subscriptions with their prefixes.
    type Named<'a> = &'a [(&'a str, &'a str)];

    /// What Kafka's `ClientMetricsManager` answers to the client with the id (1, 5).
    #[test]
    fn subscription_ids_match_kafka() {
        let thirteen = "m0.,m7.,m14.,m21.,m28.,m35.,m42.,m49.,m56.,m63.,m70.,m77.,m84.";
        let cases: [(Named<'_>, &str, i32); 7] = [
            (&[("one", "*")], "*", 8_205_847),
            (
                &[("one", "org.apache.kafka.producer.,org.apache.kafka.consumer.")],
                "org.apache.kafka.producer.,org.apache.kafka.consumer.",
                -940_542_788,
            ),
            (&[("one", "b.,a.,c.,a.")], "c.,b.,a.", -1_222_632_260),
            // "Aa" and "BB" have the same hash, and "one" comes before "two".
            (&[("two", "Aa"), ("one", "BB")], "BB,Aa", -98_140_699),
            (&[("one", "Aa"), ("two", "BB")], "Aa,BB", -252_615_591),
            (
                &[("one", thirteen)],
                "m7.,m28.,m0.,m14.,m35.,m49.,m21.,m42.,m56.,m77.,m63.,m84.,m70.",
                1_499_914_437,
            ),
            (
                &[("x", thirteen), ("y", "org.apache.kafka.admin.,m3.,m14.")],
                "m7.,m28.,org.apache.kafka.admin.,m3.,m0.,m14.,m35.,m49.,m21.,m42.,m56.,m77.,m63.,m84.,m70.",
                -1_170_578_356,
            ),
        ];
        for (subscriptions, prefixes, id) in cases {
            let read = |&(name, metrics): &(&str, &str)| {
                let keys = [("metrics", metrics), ("interval.ms", "60000")];
                Subscription::read(name, &Written::from_metadata_log(keys)).unwrap()
            };
            let mut subscriptions: Vec<_> = subscriptions.iter().map(read).collect();
            sort_subscriptions(&mut subscriptions);
            let client = ClientDescription { instance_id: Uuid::from_halves(1, 5), ..client(1) };
            let selection = Selection::of(&client, &subscriptions);
            assert_eq!((selection.prefixes.join(",").as_str(), selection.id), (prefixes, id));
        }
    }
}
