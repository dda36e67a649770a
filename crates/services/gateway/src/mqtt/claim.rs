//! Claims: the record by which a connection takes its client, and what becomes of its will.

use ottla_mqtt::Message;
use ottla_service::Caller;
use serde_json::{Value, json};

use super::message_record::{message_from_json, message_to_json};

/// A connection of a client.
#[derive(Debug, Clone, PartialEq)]
pub struct Claim {
    /// The node that has the connection.
    pub node: i32,
    /// Names one run of the node. The connections of earlier runs are gone.
    pub run: String,
    /// The user that has logged in. None on a listener without logins.
    pub owner: Option<String>,
    /// Whether the connection ends the session of earlier ones.
    pub clean_start: bool,
    /// Whether something stays of the client after the connection.
    pub keeps_session: bool,
    /// What to publish if the node loses the connection.
    pub will: Option<ClaimedWill>,
}

/// A message that is published after the end of a connection.
#[derive(Debug, Clone, PartialEq)]
pub struct ClaimedWill {
    /// Seconds between the end of the connection and the message.
    pub delay: u32,
    /// The Kafka topic that it goes to.
    pub kafka_topic: String,
    /// The message.
    pub message: Message,
    /// The client, which needs the right when the will is published. Earlier versions did not store it.
    pub caller: Option<Caller>,
}

/// What has become of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimState {
    /// The client belongs to this connection.
    Newest,
    /// A later connection continues the session.
    Resumed,
    /// A later connection has begun a new session.
    Discarded,
    /// The connection has ended, and has nothing left to write.
    Ended,
}

impl ClaimedWill {
    /// Whether the will is published when its delay is over or a later connection has come. A connection that continues the session
    /// cancels a delayed will (MQTT-3.1.3-9).
    pub fn is_due(&self, state: ClaimState) -> bool {
        match state {
            ClaimState::Newest | ClaimState::Discarded => true,
            ClaimState::Resumed => self.delay == 0,
            ClaimState::Ended => false,
        }
    }

    fn to_json(&self) -> Value {
        json!({
            "delay": self.delay,
            "kafka_topic": self.kafka_topic,
            "message": message_to_json(&self.message),
            "caller": self.caller.as_ref().map(Caller::to_string),
        })
    }

    fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            delay: u32::try_from(json.get("delay")?.as_u64()?).ok()?,
            kafka_topic: json.get("kafka_topic")?.as_str()?.to_owned(),
            message: message_from_json(json.get("message")?)?,
            caller: json["caller"].as_str().map(str::parse).transpose().ok()?,
        })
    }
}

impl Claim {
    /// Whether the client's next connection must wait for the end of this one, which may still write its session or its will.
    pub fn has_last_writes(&self) -> bool {
        self.keeps_session || self.will.is_some()
    }

    /// The value of a record.
    pub fn to_json(&self) -> Value {
        json!({
            "node": self.node,
            "run": self.run,
            "owner": self.owner,
            "clean_start": self.clean_start,
            "keeps_session": self.keeps_session,
            "will": self.will.as_ref().map(ClaimedWill::to_json),
        })
    }

    pub(super) fn from_json(json: &Value) -> Option<Self> {
        Some(Self {
            node: i32::try_from(json.get("node")?.as_i64()?).ok()?,
            run: json.get("run")?.as_str()?.to_owned(),
            owner: json["owner"].as_str().map(str::to_owned),
            clean_start: json["clean_start"] == true,
            keeps_session: json.get("keeps_session")?.as_bool()?,
            will: json.get("will").and_then(ClaimedWill::from_json),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn will(delay: u32) -> ClaimedWill {
        let message = message_from_json(&json!({"topic": "gone", "payload": "", "headers": []})).unwrap();
        ClaimedWill {
            delay,
            kafka_topic: "mqtt".to_owned(),
            message,
            caller: Some(Caller::local_anonymous()),
        }
    }

    #[test]
    fn resumed_session_cancels_only_a_delayed_will() {
        let states = [ClaimState::Newest, ClaimState::Resumed, ClaimState::Discarded, ClaimState::Ended];
        assert_eq!(states.map(|state| will(0).is_due(state)), [true, true, true, false]);
        assert_eq!(states.map(|state| will(5).is_due(state)), [true, false, true, false]);
    }

    #[test]
    fn will_of_an_earlier_version_has_no_caller() {
        let mut json = will(5).to_json();
        json.as_object_mut().unwrap().remove("caller");
        assert_eq!(ClaimedWill::from_json(&json), Some(ClaimedWill { caller: None, ..will(5) }));
    }

    #[test]
    fn claim_as_json() {
        let earlier = json!({"node": 1, "run": "r0", "keeps_session": true, "will": null});
        let earlier = Claim::from_json(&earlier).unwrap();
        assert_eq!((&earlier.owner, earlier.clean_start), (&None, false));
        let claim =
            Claim { owner: Some("ann".to_owned()), clean_start: true, will: Some(will(5)), ..earlier };
        assert_eq!(Claim::from_json(&claim.to_json()), Some(claim));
    }
}
