//! From CONNECT to CONNACK.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::time::Duration;

use bytestring::ByteString;

use super::action::Action;
use super::incoming::Incoming;
use super::limits::Limits;
use super::open::{Open, Will};
use super::outgoing::Outgoing;
use super::session::Session;
use super::{Connection, Phase};
use crate::codec::{
    Ack, ConnAck, ConnAckProperties, Connect, ConnectProperties, Fault, Packet, Qos, Reason, Version,
};
use crate::message::Message;
use crate::topic::check_name;

/// What is kept of CONNECT while the server checks it.
#[derive(Debug)]
pub(super) struct Login {
    version: Version,
    client_id: ByteString,
    is_bridge: bool,
    /// Whether the server chose the client's name.
    is_assigned: bool,
    keep_alive: u16,
    properties: ConnectProperties,
    /// Seconds for which the session outlives the connection.
    session_expiry: u32,
    will: Option<Will>,
}

impl Connection {
    pub(super) fn handle_connect(&mut self, mut connect: Connect) -> Result<(), Fault> {
        let limits = &self.limits;
        check(&connect, limits)?;
        let is_assigned = connect.client_id.is_empty();
        if is_assigned {
            if connect.version == Version::V31 {
                return Err(Fault::new(Reason::ClientIdNotValid, "CONNECT: version 3.1 needs a client id"));
            }
            if connect.version == Version::V3 && !connect.clean_start {
                let message = "CONNECT: an empty client id requires a clean session";
                return Err(Fault::new(Reason::ClientIdNotValid, message));
            }
            connect.client_id = self.fresh_client_id.clone();
        }
        // A copy, since the name shares the memory of all that arrived with it.
        let client_id = ByteString::from(&*connect.client_id);
        let asked_expiry = match connect.version {
            Version::V5 => connect.properties.session_expiry_interval.unwrap_or(0),
            Version::V31 | Version::V3 if connect.clean_start => 0,
            Version::V31 | Version::V3 => u32::MAX,
        };
        let will = connect.will.as_ref().map(|will| Will {
            delay: will.properties.will_delay_interval.unwrap_or(0),
            message: Box::new(Message::from_will(will, &client_id)),
        });
        let login = Login {
            version: connect.version,
            client_id,
            is_bridge: connect.is_bridge,
            is_assigned,
            keep_alive: connect.keep_alive,
            properties: connect.properties.clone(),
            session_expiry: asked_expiry.min(limits.session_expiry_max),
            will,
        };
        self.phase = Phase::LoggingIn(Box::new(login));
        self.actions.push(Action::LogIn(Box::new(connect)));
        Ok(())
    }

    /// Lets the client in, with its session if the server has one, or refuses it.
    pub fn handle_login(&mut self, result: Result<Option<Session>, Fault>, now: Duration) {
        // The client may have gone meanwhile.
        if !matches!(self.phase, Phase::LoggingIn(_)) {
            return;
        }
        let session = match result {
            Ok(session) => session,
            Err(fault) => return self.fail(fault),
        };
        let Phase::LoggingIn(login) = std::mem::replace(&mut self.phase, Phase::Closed) else { return };
        let session_present = session.is_some();
        let properties = match login.version {
            Version::V31 | Version::V3 => ConnAckProperties::default(),
            Version::V5 => login.answer(&self.limits),
        };
        self.actions.send(Packet::ConnAck(Box::new(ConnAck {
            session_present,
            reason: Reason::Success,
            properties,
        })));
        let mut session = session.unwrap_or_default();
        session.interrupt();
        for &packet_id in &session.released {
            self.actions.send(Packet::PubRel(Ack::new(packet_id, Reason::Success)));
        }
        self.phase = Phase::Open(Box::new(login.open(session, &self.limits, now)));
    }
}

fn check(connect: &Connect, limits: &Limits) -> Result<(), Fault> {
    if connect.properties.authentication_method.is_some() {
        let message =
            "CONNECT: enhanced authentication (AUTH packets) is not supported; use user name and password";
        return Err(Fault::new(Reason::BadAuthenticationMethod, message));
    }
    if connect.properties.authentication_data.is_some() {
        return Err(Fault::protocol("CONNECT: has authentication data, but no method"));
    }
    let Some(will) = &connect.will else { return Ok(()) };
    let invalid = |text: &str| {
        let fault = |invalid| Fault::new(Reason::TopicNameInvalid, format!("CONNECT: will: {invalid}"));
        check_name(text).map_err(fault)
    };
    invalid(&will.topic)?;
    will.properties.response_topic.as_deref().map_or(Ok(()), invalid)?;
    if will.qos > limits.qos_max {
        return Err(Fault::new(Reason::QosNotSupported, "CONNECT: the will has a QoS that is not supported"));
    }
    if will.retain && !limits.has_retained_messages {
        return Err(Fault::new(Reason::RetainNotSupported, "CONNECT: the will cannot be retained"));
    }
    Ok(())
}

impl Login {
    /// The keep-alive that holds, in seconds. A client of version 3.1.1 cannot be told another.
    fn keep_alive(&self, limits: &Limits) -> u16 {
        let most = limits.keep_alive_max.get();
        match (self.version, self.keep_alive) {
            (Version::V31 | Version::V3, seconds) => seconds,
            (Version::V5, 0) => most,
            (Version::V5, seconds) => seconds.min(most),
        }
    }

    /// What the client must know. What is as it would expect is left out.
    fn answer(&self, limits: &Limits) -> ConnAckProperties {
        let asked_expiry = self.properties.session_expiry_interval.unwrap_or(0);
        let keep_alive = self.keep_alive(limits);
        let packet_bytes_max = u32::try_from(limits.packet_bytes_max).ok().and_then(NonZeroU32::new);
        ConnAckProperties {
            session_expiry_interval: (self.session_expiry != asked_expiry).then_some(self.session_expiry),
            receive_maximum: Some(limits.receive_maximum),
            maximum_qos: (limits.qos_max != Qos::ExactlyOnce).then_some(limits.qos_max == Qos::AtLeastOnce),
            retain_available: (!limits.has_retained_messages).then_some(false),
            maximum_packet_size: packet_bytes_max,
            assigned_client_identifier: self.is_assigned.then(|| self.client_id.clone()),
            topic_alias_maximum: Some(limits.topic_aliases_max),
            shared_subscription_available: (!limits.has_shared_subscriptions).then_some(false),
            server_keep_alive: (keep_alive != self.keep_alive).then_some(keep_alive),
            ..ConnAckProperties::default()
        }
    }

    fn open(self, session: Session, limits: &Limits, now: Duration) -> Open {
        let properties = &self.properties;
        let receive_maximum =
            properties.receive_maximum.unwrap_or(limits.receive_maximum).min(limits.receive_maximum);
        let outgoing = Outgoing {
            version: self.version,
            packet_bytes_max: properties.maximum_packet_size.map_or(usize::MAX, |most| most.get() as usize),
            wants_causes: properties.request_problem_information != Some(false),
            receive_maximum: receive_maximum.get().into(),
            topic_aliases_max: properties.topic_alias_maximum.unwrap_or(0).min(limits.topic_aliases_max),
            qos_max: limits.qos_max,
            aliases: HashMap::new(),
        };
        let keep_alive = self.keep_alive(limits);
        Open {
            // The standard gives the client half as much again.
            silence_max: (keep_alive > 0).then(|| Duration::from_millis(u64::from(keep_alive) * 1500)),
            heard: now,
            session_expiry: self.session_expiry,
            limits: limits.clone(),
            will: self.will,
            incoming: Incoming::new(self.version, self.client_id.clone(), limits.clone()),
            outgoing,
            subscribing: None,
            client_id: self.client_id,
            is_bridge: self.is_bridge,
            session,
        }
    }
}
