//! As much of a client of MQTT 5 as it takes to see what a user may do. It shares no code with the node.

use std::io::{Read as _, Write as _};

use anyhow::{Context, ensure};

use super::cluster::SecuredCluster;
use super::https::{self, Login, TlsStream};

/// The first bytes of packets.
const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH: u8 = 0x30;
const PUBACK: u8 = 0x40;
const SUBSCRIBE: u8 = 0x82;
const SUBACK: u8 = 0x90;
const PINGREQ: u8 = 0xc0;
const PINGRESP: u8 = 0xd0;

/// Flags of [`PUBLISH`].
const QOS_1: u8 = 0x02;
const RETAIN: u8 = 0x01;

/// The packet id, and no properties. One packet is under way at a time, so the id is always the same.
const ID: [u8; 3] = [0, 1, 0];

/// Reason codes. Those below [`FAILURE`] are successes.
pub(super) const FAILURE: u8 = 0x80;
pub(super) const BAD_LOGIN: u8 = 0x86;
pub(super) const NOT_AUTHORIZED: u8 = 0x87;

pub(super) struct Mqtt {
    stream: TlsStream,
    /// All that the node has sent, as text.
    pub(super) received: String,
}

impl Mqtt {
    /// Connects with a clean session, and returns the reason code of the answer.
    pub(super) fn connect(
        cluster: &SecuredCluster,
        node: i32,
        login: Option<&Login>,
    ) -> anyhow::Result<(Self, u8)> {
        let stream = https::connect(&cluster.tls, cluster.port("mqtt", node))?;
        let mut mqtt = Self { stream, received: String::new() };
        let flags = if login.is_some() { 0xc2 } else { 0x02 };
        // No keep-alive, no properties, and a client id that the node chooses.
        let mut body = [text("MQTT"), vec![5, flags, 0, 0, 0], text("")].concat();
        body.extend(login.into_iter().flat_map(|login| [text(&login.user), text(&login.password)].concat()));
        let answer = mqtt.exchange(CONNECT, &body, CONNACK)?;
        Ok((mqtt, *answer.get(1).context("CONNACK has no reason code")?))
    }

    /// Publishes a message with QoS 1, and returns the reason code.
    pub(super) fn publish(&mut self, topic: &str, payload: &str) -> anyhow::Result<u8> {
        self.publish_with(QOS_1, topic, payload)
    }

    /// The same for a message that the node keeps for later subscribers.
    pub(super) fn retain(&mut self, topic: &str, payload: &str) -> anyhow::Result<u8> {
        self.publish_with(QOS_1 | RETAIN, topic, payload)
    }

    fn publish_with(&mut self, flags: u8, topic: &str, payload: &str) -> anyhow::Result<u8> {
        let body = [&text(topic), &ID[..], payload.as_bytes()].concat();
        Ok(self.exchange(PUBLISH | flags, &body, PUBACK)?.get(2).copied().unwrap_or(0))
    }

    /// Subscribes with QoS 1, and returns the reason code.
    pub(super) fn subscribe(&mut self, filter: &str) -> anyhow::Result<u8> {
        let answer = self.exchange(SUBSCRIBE, &[&ID[..], &text(filter), &[1]].concat(), SUBACK)?;
        answer.last().copied().context("SUBACK has no reason code")
    }

    /// Reads until a message has this text.
    pub(super) fn wait_for(&mut self, text: &str) -> anyhow::Result<()> {
        while !self.received.contains(text) {
            self.read().with_context(|| format!("no message has {text}"))?;
        }
        Ok(())
    }

    /// Reads what the node has sent so far.
    pub(super) fn ping(&mut self) -> anyhow::Result<()> {
        self.exchange(PINGREQ, &[], PINGRESP).map(drop)
    }

    /// Sends a packet, and returns the body of the next one of the kind `answer`.
    fn exchange(&mut self, first: u8, body: &[u8], answer: u8) -> anyhow::Result<Vec<u8>> {
        let (mut packet, mut length) = (vec![first], body.len());
        while length >= 0x80 {
            packet.push(length as u8 | 0x80);
            length >>= 7;
        }
        packet.push(length as u8);
        packet.extend(body);
        self.stream.write_all(&packet)?;
        loop {
            let (first, body) = self.read()?;
            if first == answer {
                return Ok(body);
            }
            ensure!(first & 0xf0 == PUBLISH, "packet {first:#x} with {body:?} in place of {answer:#x}");
        }
    }

    fn read(&mut self) -> anyhow::Result<(u8, Vec<u8>)> {
        let (first, mut length) = (self.byte()?, 0);
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            length |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                break;
            }
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        self.received.push_str(&String::from_utf8_lossy(&body));
        Ok((first, body))
    }

    fn byte(&mut self) -> anyhow::Result<u8> {
        let mut byte = [0];
        self.stream.read_exact(&mut byte)?;
        Ok(byte[0])
    }
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}
