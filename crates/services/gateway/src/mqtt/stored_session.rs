//! Sessions as records have them: with names of topics instead of numbers.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};

use ottla_mqtt::codec::{Qos, RetainHandling, SubscribeOptions, SubscriptionId};
use ottla_mqtt::connection::Subscription;
use ottla_mqtt::topic::Filter;
use serde_json::{Map, Value, json};

use crate::shared::fanout::{Positions, TopicPosition};

/// A session in the topic of sessions.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct StoredSession {
    /// The user that the session belongs to. None if it was stored without a login, or by an earlier version: then the next user that
    /// connects with the client id gets it.
    pub owner: Option<String>,
    /// The client's filters.
    pub subscriptions: Vec<(Filter, Subscription)>,
    /// How far the client has been given the records of each Kafka topic.
    pub positions: BTreeMap<String, TopicPosition>,
    /// Where filters begin that the client has added while it was behind, by Kafka topic and filter.
    pub starts: BTreeMap<(String, Filter), Positions>,
    /// The share groups of its shared subscriptions. Earlier versions have not stored them.
    pub share_groups: Vec<String>,
    /// Messages that the client has not acknowledged.
    pub sent: Vec<StoredMessage>,
    /// Messages of QoS 2 that the client has, but whose identifier it still remembers.
    pub released: Vec<NonZeroU16>,
    /// The last identifier that the server has given to a message.
    pub last_packet_id: u16,
    /// Seconds for which the session outlives its connection.
    pub expires_after: u32,
    /// When the connection has ended, in milliseconds since 1970. None while the client is connected.
    pub ended_at_ms: Option<i64>,
}

/// A message that the client has not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// Its identifier.
    pub packet_id: NonZeroU16,
    /// The Kafka topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// How it was sent.
    pub qos: Qos,
}

impl StoredSession {
    /// Whether the session has been without a connection for too long.
    pub fn has_expired(&self, now_ms: i64) -> bool {
        self.ended_at_ms.is_some_and(|ended| now_ms >= ended + i64::from(self.expires_after) * 1000)
    }

    /// Whether the session keeps the messages of a shared subscription in this group waiting.
    pub fn holds_share(&self, filter: &Filter, group: &str, now_ms: i64) -> bool {
        !self.has_expired(now_ms)
            && self.subscriptions.iter().any(|(own, _)| own == filter)
            && (self.share_groups.is_empty() || self.share_groups.iter().any(|own| own == group))
    }

    /// The value of a record.
    pub fn to_json(&self) -> Value {
        let subscriptions: Vec<Value> = self.subscriptions.iter().map(subscription_to_json).collect();
        let by_topic = |part: fn(&TopicPosition) -> Value| -> Map<String, Value> {
            self.positions.iter().map(|(topic, at)| (topic.clone(), part(at))).collect()
        };
        let sent = |message: &StoredMessage| {
            let StoredMessage { packet_id, topic, partition, offset, qos } = message;
            json!([packet_id, topic, partition, offset, *qos as u8])
        };
        let starts =
            self.starts.iter().map(|((topic, filter), at)| json!([topic, filter.as_str(), at.to_string()]));
        json!({
            "subscriptions": subscriptions,
            "positions": by_topic(|at| at.offsets.to_string().into()),
            "topic_ids": by_topic(|at| at.mark.map(|mark| mark.to_string()).into()),
            "leader_epochs": by_topic(|at| json!(at.epochs)),
            "sent": self.sent.iter().map(sent).collect::<Vec<_>>(),
            "released": self.released,
            "last_packet_id": self.last_packet_id,
            "expires_after": self.expires_after,
            "ended_at_ms": self.ended_at_ms,
            "owner": self.owner,
            "starts": starts.collect::<Vec<_>>(),
            "share_groups": self.share_groups,
        })
    }

    /// Reads the value of a record. What a later version has added is left out.
    pub fn from_json(json: &Value) -> Option<Self> {
        let list = |name: &str| json.get(name)?.as_array();
        let ids = |name: &str| Some(list(name)?.iter().filter_map(packet_id).collect::<Vec<_>>());
        let position = |(topic, at): (&String, &Value)| {
            // An empty text is a topic without a position.
            let offsets = at.as_str()?.parse().unwrap_or_default();
            let mark = json["topic_ids"][topic].as_str().and_then(|mark| mark.parse().ok());
            let epochs = serde_json::from_value(json["leader_epochs"][topic].clone()).unwrap_or_default();
            Some((topic.clone(), TopicPosition { offsets, mark, epochs }))
        };
        let text = |value: &Value| value.as_str().map(str::to_owned);
        Some(Self {
            owner: text(&json["owner"]),
            starts: list("starts").into_iter().flatten().filter_map(start_from_json).collect(),
            share_groups: list("share_groups").into_iter().flatten().filter_map(text).collect(),
            subscriptions: list("subscriptions")?.iter().filter_map(subscription_from_json).collect(),
            positions: json.get("positions")?.as_object()?.iter().filter_map(position).collect(),
            sent: list("sent")?.iter().filter_map(sent_from_json).collect(),
            released: ids("released")?,
            last_packet_id: u16::try_from(json.get("last_packet_id")?.as_u64()?).ok()?,
            expires_after: u32::try_from(json.get("expires_after")?.as_u64()?).ok()?,
            ended_at_ms: json.get("ended_at_ms")?.as_i64(),
        })
    }
}

fn packet_id(value: &Value) -> Option<NonZeroU16> {
    NonZeroU16::new(u16::try_from(value.as_u64()?).ok()?)
}

fn qos(value: &Value) -> Option<Qos> {
    [Qos::AtMostOnce, Qos::AtLeastOnce, Qos::ExactlyOnce].into_iter().find(|qos| value == *qos as u8)
}

fn start_from_json(start: &Value) -> Option<((String, Filter), Positions)> {
    let (topic, filter) = (start.get(0)?.as_str()?, Filter::parse(start.get(1)?.as_str()?).ok()?);
    Some(((topic.to_owned(), filter), start.get(2)?.as_str()?.parse().ok()?))
}

fn sent_from_json(message: &Value) -> Option<StoredMessage> {
    Some(StoredMessage {
        packet_id: packet_id(message.get(0)?)?,
        topic: message.get(1)?.as_str()?.to_owned(),
        partition: i32::try_from(message.get(2)?.as_i64()?).ok()?,
        offset: message.get(3)?.as_i64()?,
        qos: qos(message.get(4)?)?,
    })
}

fn subscription_to_json((filter, subscription): &(Filter, Subscription)) -> Value {
    let SubscribeOptions { qos, no_local, retain_as_published, retain_handling } = subscription.options;
    json!({
        "filter": filter.as_str(),
        "qos": qos as u8,
        "no_local": no_local,
        "retain_as_published": retain_as_published,
        "retain_handling": retain_handling as u8,
        "id": subscription.identifier.map(|id| id.0),
    })
}

fn subscription_from_json(json: &Value) -> Option<(Filter, Subscription)> {
    let handlings = [RetainHandling::Send, RetainHandling::SendIfNew, RetainHandling::DontSend];
    let flag = |name: &str| json.get(name)?.as_bool();
    let options = SubscribeOptions {
        qos: qos(json.get("qos")?)?,
        no_local: flag("no_local")?,
        retain_as_published: flag("retain_as_published")?,
        retain_handling: handlings.into_iter().find(|handling| json["retain_handling"] == *handling as u8)?,
    };
    let identifier = json.get("id")?.as_u64().and_then(|id| NonZeroU32::new(u32::try_from(id).ok()?));
    let filter = Filter::parse(json.get("filter")?.as_str()?).ok()?;
    Some((filter, Subscription { options, identifier: identifier.map(SubscriptionId) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session() -> StoredSession {
        let options = SubscribeOptions {
            qos: Qos::ExactlyOnce,
            no_local: true,
            retain_as_published: false,
            retain_handling: RetainHandling::SendIfNew,
        };
        let identifier = NonZeroU32::new(7).map(SubscriptionId);
        let id = |id| NonZeroU16::new(id).unwrap();
        let offsets = Positions::from_iter([(0, 42), (1, 0)]);
        StoredSession {
            subscriptions: vec![(Filter::parse("a/\"b\"/#").unwrap(), Subscription { options, identifier })],
            positions: [("mqtt".to_owned(), TopicPosition { offsets, ..TopicPosition::default() })].into(),
            sent: vec![StoredMessage {
                packet_id: id(65_535),
                topic: "mqtt".to_owned(),
                partition: 1,
                offset: 41,
                qos: Qos::AtLeastOnce,
            }],
            released: vec![id(1)],
            last_packet_id: 9,
            expires_after: 60,
            ended_at_ms: Some(1_000),
            ..StoredSession::default()
        }
    }

    #[test]
    fn session_of_an_earlier_version() {
        let text = "{\"subscriptions\":[{\"filter\":\"a/\\\"b\\\"/#\",\"qos\":2,\"no_local\":true,\"retain_as_published\":false,\
             \"retain_handling\":1,\"id\":7}],\"positions\":{\"mqtt\":\"0:42,1:0\"},\"sent\":[[65535,\"mqtt\",1,41,1]],\
             \"released\":[1],\"last_packet_id\":9,\"expires_after\":60,\"ended_at_ms\":1000}";
        assert_eq!(StoredSession::from_json(&serde_json::from_str(text).unwrap()), Some(session()));
    }

    #[test]
    fn share_is_held_until_the_session_expires() {
        let filter = session().subscriptions.remove(0).0;
        let named = StoredSession { share_groups: vec!["g".to_owned()], ..session() };
        assert!(named.holds_share(&filter, "g", 0) && session().holds_share(&filter, "h", 0));
        assert!(!named.holds_share(&filter, "h", 0), "the group of another user");
        assert!(!named.holds_share(&filter, "g", 61_000));
        assert!(!session().holds_share(&Filter::parse("b").unwrap(), "g", 0));
    }

    #[test]
    fn session_as_json() {
        let full = StoredSession {
            owner: Some("ann".to_owned()),
            starts: [(("mqtt".to_owned(), Filter::parse("b/#").unwrap()), Positions::from_iter([(0, 50)]))]
                .into(),
            share_groups: vec!["mqtt-g-0a".to_owned()],
            ..session()
        };
        assert_eq!(StoredSession::from_json(&full.to_json()), Some(full));
        let fresh = StoredSession::default();
        assert_eq!(StoredSession::from_json(&fresh.to_json()), Some(fresh));
    }

    #[test]
    fn sessions_expire_without_a_connection() {
        let session = session();
        assert!(!session.has_expired(60_999));
        assert!(session.has_expired(61_000));
        assert!(!StoredSession { ended_at_ms: None, ..session }.has_expired(i64::MAX));
    }

    #[test]
    fn topic_id_and_epochs_have_fields_of_their_own() {
        let mut marked = session();
        let position = marked.positions.get_mut("mqtt").unwrap();
        position.mark = Some("AQEBAQEBAQEBAQEBAQEBAQ~AgICAgICAgICAgICAgICAg".parse().unwrap());
        position.raise_epoch(1, 7);
        let mut json: Value = serde_json::from_str(&marked.to_json().to_string()).unwrap();
        assert_eq!(StoredSession::from_json(&json), Some(marked));
        // Earlier versions read the other fields only.
        json.as_object_mut().unwrap().retain(|name, _| name != "topic_ids" && name != "leader_epochs");
        assert_eq!(StoredSession::from_json(&json), Some(session()));
    }
}
