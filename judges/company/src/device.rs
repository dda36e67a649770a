//! A client of MQTT 3.1.1 with TLS and a login. All its messages have QoS 1.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::BytesMut;
use ottla_mqtt::codec::{
    Ack, Connect, Decoder, Disconnect, Packet, Publish, Qos, Reason, RetainHandling, Secret, Subscribe,
    SubscribeFilter, SubscribeOptions, Version,
};
use ottla_tls::rustls::{ClientConnection, StreamOwned};

use crate::clients::{LOOK_TIMEOUT, PASSWORD, Port, USER, text};
use crate::cluster::Cluster;

/// A device that waits for messages leaves after this silence.
const SILENCE: Duration = Duration::from_secs(2);

pub(crate) struct Device {
    /// The node knew its session.
    pub(crate) has_session: bool,
    /// The payloads that it has acknowledged.
    pub(crate) messages: Vec<String>,
    stream: StreamOwned<ClientConnection, TcpStream>,
    decoder: Decoder,
    input: BytesMut,
}

impl Device {
    /// A device with a name keeps its session.
    pub(crate) fn connect(cluster: &Cluster, node: u16, name: Option<&'static str>) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(cluster.site.address(node, Port::Mqtt))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(LOOK_TIMEOUT))?;
        let tls = ClientConnection::new(Arc::clone(&cluster.clients.tls), "localhost".try_into()?)?;
        let mut device = Self {
            has_session: false,
            messages: Vec::new(),
            stream: StreamOwned::new(tls, socket),
            decoder: Decoder::with_version(Version::V3, 1 << 20),
            input: BytesMut::new(),
        };
        let connect = Connect {
            version: Version::V3,
            is_bridge: false,
            clean_start: name.is_none(),
            keep_alive: 0,
            properties: Default::default(),
            client_id: name.unwrap_or_default().into(),
            will: None,
            user_name: Some(USER.into()),
            password: Some(Secret(PASSWORD.into())),
        };
        match device.ask(&Packet::Connect(Box::new(connect)))? {
            Packet::ConnAck(ack) if !ack.reason.is_failure() => device.has_session = ack.session_present,
            other => bail!("the answer to CONNECT is {other:?}"),
        }
        Ok(device)
    }

    pub(crate) fn subscribe(&mut self, filter: &'static str) -> anyhow::Result<()> {
        let options = SubscribeOptions {
            qos: Qos::AtLeastOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        };
        let filters = vec![SubscribeFilter { filter: filter.into(), options }];
        let subscribe = Subscribe { packet_id: NonZeroU16::MIN, properties: Default::default(), filters };
        match self.ask(&Packet::Subscribe(subscribe))? {
            Packet::SubAck(ack) if ack.reasons.iter().all(|reason| !reason.is_failure()) => Ok(()),
            other => bail!("the answer to SUBSCRIBE is {other:?}"),
        }
    }

    pub(crate) fn publish_retained(&mut self, topic: String, payload: String) -> anyhow::Result<()> {
        let publish = Publish {
            dup: false,
            qos: Qos::AtLeastOnce,
            retain: true,
            topic: topic.into(),
            packet_id: Some(NonZeroU16::MIN),
            properties: Default::default(),
            payload: payload.into(),
        };
        match self.ask(&Packet::Publish(Box::new(publish)))? {
            Packet::PubAck(_) => Ok(()),
            other => bail!("the answer to PUBLISH is {other:?}"),
        }
    }

    /// Takes messages until it has all that it waits for, and then those that are under way.
    pub(crate) fn listen(&mut self, has_all: impl Fn(&[String]) -> bool) -> anyhow::Result<()> {
        while !has_all(&self.messages) && self.receive(SILENCE)?.is_some() {}
        self.ask(&Packet::PingReq).map(drop)
    }

    fn ask(&mut self, packet: &Packet) -> anyhow::Result<Packet> {
        self.send(packet)?;
        loop {
            match self.receive(LOOK_TIMEOUT)?.context("MQTT does not answer")? {
                Packet::Publish(_) => {}
                answer => return Ok(answer),
            }
        }
    }

    fn send(&mut self, packet: &Packet) -> anyhow::Result<()> {
        let mut output = BytesMut::new();
        packet.encode(Version::V3, &mut output)?;
        Ok(self.stream.write_all(&output)?)
    }

    fn receive(&mut self, timeout: Duration) -> anyhow::Result<Option<Packet>> {
        self.stream.sock.set_read_timeout(Some(timeout))?;
        let mut buffer = [0; 4096];
        let packet = loop {
            if let Some(packet) = self.decoder.decode(&mut self.input)? {
                break packet;
            }
            match self.stream.read(&mut buffer) {
                Ok(0) => bail!("MQTT has closed the connection"),
                Ok(count) => self.input.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error).context("MQTT"),
            }
        };
        if let Packet::Publish(message) = &packet {
            self.messages.push(text(Some(&message.payload)));
            if let Some(id) = message.packet_id {
                self.send(&Packet::PubAck(Ack::new(id, Reason::Success)))?;
            }
        }
        Ok(Some(packet))
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        // The connection may be broken already.
        let _ = self.send(&Packet::Disconnect(Disconnect {
            reason: Reason::Success,
            properties: Default::default(),
        }));
    }
}
