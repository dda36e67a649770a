//! The state machine of one client's connection.
//!
//! A server passes in what happens: bytes, time, and the outcome of what it was asked to do. [`Connection::poll_action`]
//! returns what it must do next.

mod action;
mod incoming;
mod limits;
mod login;
mod open;
mod outgoing;
mod session;
mod subscribing;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::num::NonZeroU16;
use std::time::Duration;

use bytes::BytesMut;
use bytestring::ByteString;

pub use action::{Action, End, EndedSession, NewSubscription, Position, WriteId};
pub use limits::Limits;
use login::Login;
use open::Open;
pub use outgoing::Delivery;
pub use session::{SentMessage, Session, SessionParts, Source, Subscription};

use crate::codec::{
    Ack, AckProperties, ConnAck, ConnAckProperties, Decoder, Disconnect, DisconnectProperties, Fault, Packet,
    PacketType, Reason, Version,
};
use crate::message::Message;

/// The connection of one client. Times are those of any clock that never goes back.
#[derive(Debug)]
pub struct Connection {
    limits: Limits,
    decoder: Decoder,
    /// The name of a client that has none.
    fresh_client_id: ByteString,
    phase: Phase,
    actions: Actions,
}

#[derive(Debug)]
enum Phase {
    /// CONNECT must arrive by this time.
    New(Duration),
    /// The server checks CONNECT.
    LoggingIn(Box<Login>),
    Open(Box<Open>),
    Closed,
}

/// How many actions may wait before no further packets are read. An answer takes more memory than the two bytes of a
/// PINGREQ.
const ACTIONS_MAX: usize = 256;

/// What the server has to do.
#[derive(Debug, Default)]
struct Actions(VecDeque<Action>);

impl Actions {
    fn push(&mut self, action: Action) {
        self.0.push_back(action);
    }

    fn send(&mut self, packet: Packet) {
        self.push(Action::Send(packet));
    }
}

impl Connection {
    /// A connection that a client has just opened. If the client has no name, it gets `fresh_client_id`, which no other
    /// client may have.
    #[must_use]
    pub fn new(limits: Limits, fresh_client_id: &str, now: Duration) -> Self {
        Self {
            decoder: Decoder::new(limits.packet_bytes_max),
            phase: Phase::New(now + limits.connect_within),
            limits,
            fresh_client_id: fresh_client_id.into(),
            actions: Actions::default(),
        }
    }

    /// The next thing to do. Call it after each event until it returns nothing, then pass what is left of the bytes to
    /// [`Self::handle_bytes`].
    pub fn poll_action(&mut self) -> Option<Action> {
        self.actions.0.pop_front()
    }

    /// The version in which packets are sent.
    #[must_use]
    pub fn version(&self) -> Version {
        self.decoder.version().unwrap_or(Version::V3)
    }

    /// The client's session while it is logged in.
    #[must_use]
    pub fn session(&self) -> Option<&Session> {
        match &self.phase {
            Phase::Open(open) => Some(&open.session),
            _ => None,
        }
    }

    /// Seconds for which the client's session will outlive the connection.
    #[must_use]
    pub fn session_expiry(&self) -> u32 {
        match &self.phase {
            Phase::Open(open) => open.session_expiry,
            _ => 0,
        }
    }

    /// Whether the socket should be read. It should not while the client waits for its login or for subscriptions, or
    /// while Kafka does not keep up. Pass what has arrived to [`Self::handle_bytes`] again once this is true.
    #[must_use]
    pub fn wants_bytes(&self) -> bool {
        match &self.phase {
            Phase::New(_) => true,
            Phase::Open(open) => open.wants_packets(),
            Phase::LoggingIn(_) | Phase::Closed => false,
        }
    }

    /// Takes as many packets off the buffer as it can handle now. Others stay there until the actions are done.
    pub fn handle_bytes(&mut self, buffer: &mut BytesMut, now: Duration) {
        while self.wants_bytes() && self.actions.0.len() < ACTIONS_MAX {
            match self.decoder.decode(buffer) {
                Ok(Some(packet)) => self.handle_packet(packet, now),
                Ok(None) => return,
                Err(fault) => self.fail(fault),
            }
        }
    }

    fn handle_packet(&mut self, packet: Packet, now: Duration) {
        let result = match &mut self.phase {
            Phase::New(_) => match packet {
                Packet::Connect(connect) => self.handle_connect(*connect),
                other => {
                    Err(Fault::protocol(format!("{}: the first packet must be CONNECT", other.packet_type())))
                }
            },
            Phase::Open(open) => match packet {
                Packet::Disconnect(disconnect) => match open.disconnect(&disconnect) {
                    Ok(()) => {
                        let keeps_will = disconnect.reason != Reason::Success;
                        return self.close(
                            disconnect.reason,
                            "the client has disconnected".to_owned(),
                            keeps_will,
                        );
                    }
                    Err(fault) => Err(fault),
                },
                packet => open.handle_packet(packet, &mut self.actions, now),
            },
            Phase::LoggingIn(_) | Phase::Closed => Ok(()),
        };
        if let Err(fault) = result {
            self.fail(fault);
        }
    }

    /// When [`Self::handle_time`] has something to do.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Duration> {
        match &self.phase {
            Phase::New(deadline) => Some(*deadline),
            Phase::Open(open) => open.next_deadline(),
            Phase::LoggingIn(_) | Phase::Closed => None,
        }
    }

    /// Ends the connection if the client has been silent for too long.
    pub fn handle_time(&mut self, now: Duration) {
        if self.next_deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        if let Phase::Open(open) = &self.phase {
            let message = format!("nothing has arrived for {} seconds", open.silence(now).as_secs());
            self.fail(Fault::new(Reason::KeepAliveTimeout, message));
        } else {
            let message = format!("no CONNECT has arrived within {:?}", self.limits.connect_within);
            self.close(Reason::KeepAliveTimeout, message, false);
        }
    }

    /// The client's identifier of a message that is being written. None for QoS 0.
    #[must_use]
    pub fn packet_id(&self, id: WriteId) -> Option<NonZeroU16> {
        match &self.phase {
            Phase::Open(open) => open.incoming.packet_id(id),
            _ => None,
        }
    }

    /// The message has been written to all in-sync replicas, or has been refused.
    ///
    /// A refusal in PUBACK or PUBREC is final: the client discards the message (MQTT-4.4.0-2). For a failure that passes, give a reason
    /// that these packets cannot carry, such as [`Reason::ServerBusy`]. It ends the connection, as all failures do before version 5.
    pub fn handle_written(&mut self, id: WriteId, result: Result<(), Reason>, now: Duration) {
        self.handle_written_because(id, result, None, now);
    }

    /// The same with the cause of a failure in words. A client of version 5 gets it if it has room for it, and has not declined such texts.
    pub fn handle_written_because(
        &mut self,
        id: WriteId,
        result: Result<(), Reason>,
        cause: Option<&str>,
        now: Duration,
    ) {
        let Phase::Open(open) = &mut self.phase else { return };
        open.excuse_silence(now);
        let explained = cause.map(|cause| AckProperties {
            reason_string: Some(reason_string(cause)),
            ..AckProperties::default()
        });
        let fits = |properties: &AckProperties| {
            let ack = Ack {
                packet_id: NonZeroU16::MIN,
                reason: Reason::Unspecified,
                properties: properties.clone(),
            };
            open.outgoing.wants_causes && open.outgoing.takes(&Packet::PubAck(ack))
        };
        let properties = explained.filter(fits).unwrap_or_default();
        if let Err(fault) =
            open.incoming.written(id, (result, properties), &mut open.session, &mut self.actions)
        {
            self.fail(fault);
        }
    }

    /// The identifier of a message of QoS 2 is forgotten, as [`Action::Release`] asks.
    pub fn handle_released(&mut self, packet_id: NonZeroU16, now: Duration) {
        let Phase::Open(open) = &mut self.phase else { return };
        open.excuse_silence(now);
        if let Err(fault) = open.incoming.released(packet_id, &mut open.session, &mut self.actions) {
            self.fail(fault);
        }
    }

    /// Says for each filter of [`Action::Subscribe`] whether the client may have its messages.
    ///
    /// # Panics
    ///
    /// When there is not one result for each filter.
    pub fn handle_subscribed(&mut self, results: &[Result<(), Reason>], now: Duration) {
        if let Phase::Open(open) = &mut self.phase {
            open.excuse_silence(now);
            open.subscribed(results, &mut self.actions);
        }
    }

    /// Whether the client takes another message of QoS 1 or 2.
    #[must_use]
    pub fn wants_messages(&self) -> bool {
        matches!(&self.phase, Phase::Open(open) if open.outgoing.has_room(&open.session))
    }

    /// Offers a message to the client. Messages of QoS 0 are not counted: offer them only while the socket takes them.
    pub fn handle_message(&mut self, message: &Message, position: Position, source: &Source) -> Delivery {
        let Phase::Open(open) = &mut self.phase else { return Delivery::Done };
        let terms = open.session.terms(message, source, &open.client_id);
        open.outgoing.deliver(message, position, terms, &mut open.session, &mut self.actions)
    }

    /// A message that [`Session::unacknowledged`] has is no longer in Kafka, so that it cannot be offered again.
    pub fn forget_message(&mut self, position: Position) {
        if let Phase::Open(open) = &mut self.phase {
            open.session.forget(position);
        }
    }

    /// The client's socket has closed or failed.
    pub fn handle_disconnected(&mut self) {
        self.close(Reason::Unspecified, "the client has closed the connection".to_owned(), true);
    }

    /// Ends the connection for a reason of the server's, such as [`Reason::SessionTakenOver`].
    pub fn disconnect(&mut self, reason: Reason, message: &str) {
        self.fail(Fault { reason, message: message.to_owned() });
    }

    /// Ends the connection, and tells the client why if its version has words for it.
    fn fail(&mut self, fault: Fault) {
        let Fault { reason, message } = fault;
        match &self.phase {
            Phase::New(_) | Phase::LoggingIn(_) => self.refuse(reason, &message),
            Phase::Open(open) if self.version() == Version::V5 => {
                let reason = if reason.fits(PacketType::Disconnect) { reason } else { Reason::Unspecified };
                let reason_string = Some(reason_string(&message));
                let properties = DisconnectProperties { reason_string, ..DisconnectProperties::default() };
                let mut disconnect = Disconnect { reason, properties };
                if !open.outgoing.takes(&Packet::Disconnect(disconnect.clone())) {
                    disconnect.properties = DisconnectProperties::default();
                }
                self.actions.send(Packet::Disconnect(disconnect));
            }
            Phase::Open(_) | Phase::Closed => {}
        }
        self.close(reason, message, true);
    }

    /// Answers CONNECT with a failure. Version 3.1.1 has no words for what is malformed, and then just closes.
    fn refuse(&mut self, reason: Reason, message: &str) {
        let is_malformed = matches!(
            reason,
            Reason::MalformedPacket | Reason::ProtocolError | Reason::PacketTooLarge | Reason::QuotaExceeded
        );
        let Some(version) = self.decoder.version() else { return };
        if version != Version::V5 && is_malformed {
            return;
        }
        let reason = if reason.fits(PacketType::ConnAck) { reason } else { Reason::Unspecified };
        let properties =
            ConnAckProperties { reason_string: Some(reason_string(message)), ..ConnAckProperties::default() };
        self.actions.send(Packet::ConnAck(Box::new(ConnAck { session_present: false, reason, properties })));
    }

    fn close(&mut self, reason: Reason, message: String, with_will: bool) {
        let (session, will) = match std::mem::replace(&mut self.phase, Phase::Closed) {
            Phase::Open(open) => open.into_ended(with_will),
            Phase::New(_) | Phase::LoggingIn(_) => (None, None),
            Phase::Closed => return,
        };
        self.actions.push(Action::Close(Box::new(End { reason, message, session, will })));
    }
}

/// What the client reads. MQTT has no null characters, and the message may quote long names.
fn reason_string(message: &str) -> ByteString {
    message.chars().filter(|&char| char != '\0').take(400).collect::<String>().into()
}
