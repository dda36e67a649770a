//! A connection of a client that is logged in.

use std::time::Duration;

use bytestring::ByteString;

use super::Actions;
use super::action::EndedSession;
use super::incoming::Incoming;
use super::limits::Limits;
use super::outgoing::Outgoing;
use super::session::Session;
use super::subscribing::Subscribing;
use crate::codec::{Disconnect, Fault, Packet};
use crate::message::Message;

#[derive(Debug)]
pub(super) struct Open {
    pub(super) client_id: ByteString,
    /// Whether the client is another broker.
    pub(super) is_bridge: bool,
    pub(super) limits: Limits,
    /// After this time without a packet the client counts as gone. None is for ever.
    pub(super) silence_max: Option<Duration>,
    /// When the last packet arrived.
    pub(super) heard: Duration,
    pub(super) session: Session,
    /// Seconds for which the session outlives the connection.
    pub(super) session_expiry: u32,
    pub(super) will: Option<Will>,
    pub(super) incoming: Incoming,
    pub(super) outgoing: Outgoing,
    /// A SUBSCRIBE that the server checks.
    pub(super) subscribing: Option<Subscribing>,
}

#[derive(Debug)]
pub(super) struct Will {
    /// Seconds between the end of the connection and the message.
    pub(super) delay: u32,
    pub(super) message: Box<Message>,
}

impl Open {
    pub(super) fn wants_packets(&self) -> bool {
        self.subscribing.is_none() && self.incoming.has_room()
    }

    pub(super) fn handle_packet(
        &mut self,
        packet: Packet,
        actions: &mut Actions,
        now: Duration,
    ) -> Result<(), Fault> {
        self.heard = now;
        let session = &mut self.session;
        match packet {
            Packet::Publish(publish) => self.incoming.publish(*publish, session, actions)?,
            Packet::PubRel(ack) => self.incoming.release(ack.packet_id, session, actions),
            Packet::PubAck(ack) => Outgoing::acknowledge(ack.packet_id, session, actions)?,
            Packet::PubRec(ack) => Outgoing::received(&ack, session, actions)?,
            Packet::PubComp(ack) => {
                session.released.remove(&ack.packet_id);
            }
            Packet::Subscribe(subscribe) => self.subscribe(subscribe, actions)?,
            Packet::Unsubscribe(unsubscribe) => self.unsubscribe(&unsubscribe, actions),
            Packet::PingReq => actions.send(Packet::PingResp),
            Packet::Connect(_) => return Err(Fault::protocol("CONNECT: the client is connected already")),
            Packet::Auth(_) => return Err(Fault::protocol("AUTH: CONNECT had no authentication method")),
            // The connection handles it.
            Packet::Disconnect(_) => {}
            Packet::ConnAck(_) | Packet::SubAck(_) | Packet::UnsubAck(_) | Packet::PingResp => {
                return Err(Fault::protocol(format!(
                    "{}: only servers may send this packet",
                    packet.packet_type()
                )));
            }
        }
        Ok(())
    }

    /// The client ends the connection, and may change how long its session stays.
    pub(super) fn disconnect(&mut self, disconnect: &Disconnect) -> Result<(), Fault> {
        let Some(expiry) = disconnect.properties.session_expiry_interval else { return Ok(()) };
        if self.session_expiry == 0 && expiry > 0 {
            return Err(Fault::protocol(
                "DISCONNECT: cannot set a session expiry interval, because it was 0 in CONNECT",
            ));
        }
        self.session_expiry = expiry.min(self.limits.session_expiry_max);
        Ok(())
    }

    /// None while the socket is not read, since the client may well have sent something.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.silence_max.filter(|_| self.wants_packets()).map(|silence| self.heard + silence)
    }

    /// Counts the time anew if the socket was not read until now.
    pub(super) fn excuse_silence(&mut self, now: Duration) {
        if !self.wants_packets() {
            self.heard = now;
        }
    }

    pub(super) fn silence(&self, now: Duration) -> Duration {
        now.saturating_sub(self.heard)
    }

    /// What stays of the client: its session, and its will with the delay.
    pub(super) fn into_ended(
        self,
        with_will: bool,
    ) -> (Option<EndedSession>, Option<(Duration, Box<Message>)>) {
        let will = self.will.filter(|_| with_will).map(|will| {
            // The will is published when the session ends, if that is earlier.
            let delay = will.delay.min(self.session_expiry);
            (Duration::from_secs(delay.into()), will.message)
        });
        let Self { client_id, session, session_expiry: expires_after, .. } = self;
        (Some(EndedSession { client_id, session, expires_after }), will)
    }
}
