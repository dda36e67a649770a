//! Errors as Confluent's REST proxy answers them.

use ottla_client::ClientError;
use ottla_client::consumer::ConsumerError;
use ottla_service::{Denied, LoginError};
use ottla_wire::ErrorCode;
use serde_json::{Value, json};

/// A request that was not carried out. The first three digits of the code are the HTTP status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} (error {code})")]
pub struct RestError {
    code: i32,
    message: String,
}

impl RestError {
    /// The login is missing or wrong.
    pub const LOGIN: i32 = 40_101;
    /// The caller may not do this.
    pub const FORBIDDEN: i32 = 40_301;
    /// There is no such topic.
    pub const TOPIC: i32 = 40_401;
    /// The topic has no such partition.
    pub const PARTITION: i32 = 40_402;
    /// There is no such consumer instance.
    pub const INSTANCE: i32 = 40_403;
    /// The instance reads another format than the request accepts.
    pub const FORMAT: i32 = 40_601;
    /// The registry refuses the schema or does not answer.
    pub const REGISTRY: i32 = 40_801;
    /// The group has an instance of this name.
    pub const TAKEN: i32 = 40_902;
    /// The instance's subscription does not allow it.
    pub const STATE: i32 = 40_903;
    /// Keys need a schema.
    pub const KEY_SCHEMA: i32 = 42_201;
    /// Values need a schema.
    pub const VALUE_SCHEMA: i32 = 42_202;
    /// A setting of a consumer instance is wrong.
    pub const SETTING: i32 = 42_204;
    /// The schema is invalid, or the data does not match it.
    pub const SCHEMA: i32 = 42_205;
    /// Kafka refuses.
    pub const KAFKA: i32 = 50_002;
    /// Kafka refuses for the moment.
    pub const KAFKA_RETRIABLE: i32 = 50_003;

    /// An error with Confluent's code, or with an HTTP status as its code.
    pub fn new(code: i32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// There is no topic of this name.
    pub fn no_topic(topic: &str) -> Self {
        Self::new(Self::TOPIC, format!("Topic {topic} not found"))
    }

    /// The topic lacks a partition.
    pub fn no_partition(topic: &str, partition: i32) -> Self {
        Self::new(Self::PARTITION, format!("Partition {partition} of topic {topic} not found"))
    }

    /// The error code.
    pub const fn code(&self) -> i32 {
        self.code
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        let status = if self.code < 1000 { self.code } else { self.code / 100 };
        u16::try_from(status).unwrap_or(500)
    }

    /// The error that another node has answered with; none if it is no answer of a proxy.
    pub fn read(body: &[u8]) -> Option<Self> {
        let body: Value = serde_json::from_slice(body).ok()?;
        let code = i32::try_from(body["error_code"].as_i64()?).ok()?;
        Some(Self::new(code, body["message"].as_str()?))
    }

    /// The body of the answer.
    pub fn to_json(&self) -> Value {
        json!({"error_code": self.code, "message": self.message})
    }
}

impl From<&LoginError> for RestError {
    fn from(error: &LoginError) -> Self {
        let mut message = error.to_string();
        // All of them begin with a letter of ASCII.
        message[..1].make_ascii_uppercase();
        Self::new(if error.status() == 401 { Self::LOGIN } else { error.status().into() }, message)
    }
}

impl From<Denied> for RestError {
    fn from(Denied { operation, kind, name, .. }: Denied) -> Self {
        let right = format!("{operation} {}", kind.name()).to_lowercase();
        Self::new(Self::FORBIDDEN, format!("Not authorized to {right} {name}"))
    }
}

impl From<&ClientError> for RestError {
    fn from(error: &ClientError) -> Self {
        let code = match error.code() {
            ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException => Self::TOPIC,
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed => Self::FORBIDDEN,
            ErrorCode::InvalidRequest | ErrorCode::InvalidGroupId => 422,
            _ if error.is_retriable() => Self::KAFKA_RETRIABLE,
            _ => Self::KAFKA,
        };
        Self::new(code, error.to_string())
    }
}

impl From<ConsumerError> for RestError {
    fn from(error: ConsumerError) -> Self {
        let code = match &error {
            ConsumerError::Client(error) => return error.into(),
            ConsumerError::MixedSubscription
            | ConsumerError::NothingSubscribed
            | ConsumerError::NotAssigned(_) => Self::STATE,
            ConsumerError::Pattern { .. } => 422,
            error if error.is_retriable() => Self::KAFKA_RETRIABLE,
            _ => Self::KAFKA,
        };
        Self::new(code, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::{AclOperation, Principal, ResourceType};

    use super::*;

    #[test]
    fn status_is_in_the_code() {
        let status = |code| RestError::new(code, "").status();
        assert_eq!([404, 40_401, 42_205, 50_003].map(status), [404, 404, 422, 500]);
        let error = RestError::no_topic("a");
        assert_eq!(error.to_json(), json!({"error_code": 40401, "message": "Topic a not found"}));
        assert_eq!(RestError::read(error.to_json().to_string().as_bytes()), Some(error));
        assert_eq!(RestError::read(b"<html>"), None);
    }

    #[test]
    fn refusals_have_the_proxys_own_words() {
        let wrong = RestError::from(&LoginError::WrongPassword);
        assert_eq!(wrong, RestError::new(40_101, "User or password is wrong"));
        assert_eq!(RestError::from(&LoginError::Busy).code(), 503);
        let (principal, name) = (Principal::user("ann"), "Shop".to_owned());
        let denied = Denied {
            principal,
            operation: AclOperation::Read,
            kind: ResourceType::Group,
            name,
            is_disabled: false,
        };
        assert_eq!(RestError::from(denied), RestError::new(40_301, "Not authorized to read group Shop"));
    }

    #[test]
    fn errors_of_kafka_have_confluents_codes() {
        let code = |code: ErrorCode| RestError::from(ConsumerError::from(code)).code();
        assert_eq!(
            [
                ErrorCode::UnknownTopicOrPartition,
                ErrorCode::TopicAuthorizationFailed,
                ErrorCode::NotLeaderOrFollower,
                ErrorCode::CorruptMessage,
                ErrorCode::UnsupportedVersion
            ]
            .map(code),
            [40_401, 40_301, 50_003, 50_003, 50_002]
        );
        assert_eq!(RestError::from(ConsumerError::NothingSubscribed).code(), 40_903);
    }
}
