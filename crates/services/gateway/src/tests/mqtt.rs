//! What a device gets.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use bytes::BytesMut;
use ottla_client::admin::{CreatePartitionsOptions, NewPartitions};
use ottla_client::producer::ProducerRecord;
use ottla_http::server::{Listener, Server};
use ottla_mqtt::codec::{
    Ack, Connect, Decoder, Packet, Publish, Qos, Reason, RetainHandling, Subscribe, SubscribeFilter,
    SubscribeOptions, Version,
};
use ottla_mqtt::topic::TopicMap;
use ottla_service::{Metrics, Regions, topic_identity};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Node, PATIENCE, TOPIC};
use crate::mqtt::RETAINED_TOPIC;
use crate::mqtt::server::MqttConfig;

struct Site {
    server: Server,
    metrics: Metrics,
    node: Node,
}

impl Site {
    async fn new(configs: &[(&str, &str)]) -> Self {
        Self::start(Node::with_topic(configs).await)
    }

    fn start(node: Node) -> Self {
        let context = node.context();
        let metrics = context.metrics.clone();
        let config = MqttConfig {
            context,
            topics: TopicMap::default(),
            allowed_origins: String::new(),
            connections_max: 10,
            offline_bytes_max: 1 << 20,
        };
        Self { server: Listener::bind("127.0.0.1:0").unwrap().serve(config).unwrap(), metrics, node }
    }

    /// A device with a session.
    async fn connect(&self, name: &'static str) -> Device {
        let stream = TcpStream::connect(self.server.address()).await.unwrap();
        let mut device =
            Device { stream, decoder: Decoder::with_version(Version::V5, 1 << 20), input: BytesMut::new() };
        let mut connect = Connect {
            version: Version::V5,
            is_bridge: false,
            clean_start: false,
            keep_alive: 0,
            properties: Default::default(),
            client_id: name.into(),
            will: None,
            user_name: None,
            password: None,
        };
        connect.properties.session_expiry_interval = Some(3600);
        let answer = device.ask(&Packet::Connect(Box::new(connect))).await;
        assert!(matches!(&answer, Some(Packet::ConnAck(ack)) if !ack.reason.is_failure()), "{answer:?}");
        device
    }

    async fn subscriber(&self, name: &'static str) -> Device {
        let mut device = self.connect(name).await;
        let options = SubscribeOptions {
            qos: Qos::AtLeastOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        };
        let filters = vec![SubscribeFilter { filter: "doors/#".into(), options }];
        let subscribe = Subscribe { packet_id: NonZeroU16::MIN, properties: Default::default(), filters };
        assert!(matches!(device.ask(&Packet::Subscribe(subscribe)).await, Some(Packet::SubAck(_))));
        device
    }

    /// The display, after it has got two messages.
    async fn display(&self) -> Device {
        let mut display = self.subscriber("display").await;
        self.node.write(&["old 0", "old 1"]).await;
        display.expect(&["old 0", "old 1"]).await;
        display
    }
}

struct Device {
    stream: TcpStream,
    decoder: Decoder,
    input: BytesMut,
}

impl Device {
    async fn send(&mut self, packet: &Packet) {
        let mut output = BytesMut::new();
        packet.encode(Version::V5, &mut output).unwrap();
        self.stream.write_all(&output).await.unwrap();
    }

    /// None once the connection is closed.
    async fn receive(&mut self) -> Option<Packet> {
        loop {
            if let Some(packet) = self.decoder.decode(&mut self.input).unwrap() {
                return Some(packet);
            }
            timeout(PATIENCE, self.stream.read_buf(&mut self.input))
                .await
                .unwrap()
                .ok()
                .filter(|count| *count > 0)?;
        }
    }

    async fn ask(&mut self, packet: &Packet) -> Option<Packet> {
        self.send(packet).await;
        self.receive().await
    }

    async fn message(&mut self) -> Box<Publish> {
        match self.receive().await {
            Some(Packet::Publish(message)) => message,
            other => panic!("{other:?} is no message"),
        }
    }

    /// Acknowledges the next messages, which must be these and no repeats.
    async fn expect(&mut self, payloads: &[&str]) {
        for payload in payloads {
            let message = self.message().await;
            assert_eq!((str::from_utf8(&message.payload).unwrap(), message.dup), (*payload, false));
            self.send(&Packet::PubAck(Ack::new(message.packet_id.unwrap(), Reason::Success))).await;
        }
    }

    /// Returns whether the message is accepted.
    async fn retain(&mut self, topic: &'static str, payload: &str) -> bool {
        let publish = Publish {
            dup: false,
            qos: Qos::AtLeastOnce,
            retain: true,
            topic: topic.into(),
            packet_id: Some(NonZeroU16::MIN),
            properties: Default::default(),
            payload: payload.to_owned().into(),
        };
        let answer = self.ask(&Packet::Publish(Box::new(publish))).await;
        matches!(answer, Some(Packet::PubAck(ack)) if !ack.reason.is_failure())
    }

    async fn leave(mut self) {
        self.stream.shutdown().await.unwrap();
        while self.receive().await.is_some() {}
    }
}

const NEW: [&str; 3] = ["new 0", "new 1", "new 2"];

#[tokio::test]
async fn topic_made_anew_is_read_from_its_start_after_an_absence() {
    let site = Site::new(&[]).await;
    site.display().await.leave().await;
    site.node.delete().await;
    site.node.create(&[]).await;
    site.node.write(&NEW).await;
    site.connect("display").await.expect(&NEW).await;
}

#[tokio::test]
async fn topic_made_anew_is_read_from_its_start_by_a_connected_device() {
    let site = Site::new(&[]).await;
    let mut display = site.display().await;
    site.node.write(&["unacknowledged"]).await;
    display.message().await;
    site.node.delete().await;
    site.node.create(&[]).await;
    site.node.write(&NEW).await;
    display.expect(&NEW).await;
    display.leave().await;
    site.node.write(&["last"]).await;
    site.connect("display").await.expect(&["last"]).await;
}

#[tokio::test]
async fn restored_topic_goes_on_behind_the_restored_records() {
    let site = Site::new(&[]).await;
    let mut connected = site.subscriber("connected").await;
    site.display().await.leave().await;
    connected.expect(&["old 0", "old 1"]).await;
    let origin = format!("{}:1", site.node.delete().await);
    site.node.create(&[("ottla.origin", &origin)]).await;
    site.node.write(&["old 0"]).await;
    site.node.write(&NEW).await;
    connected.expect(&NEW).await;
    site.connect("display").await.expect(&NEW).await;
}

#[tokio::test]
async fn unacknowledged_message_is_repeated_from_a_restored_topic() {
    let site = Site::new(&[]).await;
    let mut display = site.subscriber("display").await;
    site.node.write(&["old 0"]).await;
    let first = display.message().await;
    display.leave().await;
    let origin = format!("{}:1", site.node.delete().await);
    site.node.create(&[("ottla.origin", &origin)]).await;
    site.node.write(&["old 0", "new 0"]).await;
    let mut display = site.connect("display").await;
    assert_eq!(*display.message().await, Publish { dup: true, ..*first });
    display.expect(&["new 0"]).await;
}

#[tokio::test]
async fn slow_device_goes_on_where_it_has_fallen_behind() {
    let site = Site::new(&[]).await;
    let mut display = site.subscriber("display").await;
    // More than the connection and the inbox hold.
    let payloads: Vec<String> = (0..600).map(|number| number.to_string()).collect();
    let payloads: Vec<&str> = payloads.iter().map(String::as_str).collect();
    site.node.write(&payloads).await;
    display.expect(&payloads).await;
    display.leave().await;
    site.node.write(&["last"]).await;
    site.connect("display").await.expect(&["last"]).await;
}

#[tokio::test]
async fn new_partition_is_read_from_its_start() {
    let site = Site::new(&[]).await;
    site.display().await.leave().await;
    let more = BTreeMap::from([(TOPIC.into(), NewPartitions { total: 2, assignments: None })]);
    site.node.admin.create_partitions(&more, CreatePartitionsOptions::default()).await.unwrap();
    site.node.write_to(TOPIC, 1, &NEW.map(Some)).await;
    site.connect("display").await.expect(&NEW).await;
}

#[tokio::test]
async fn removed_records_are_counted() {
    let site = Site::new(&[]).await;
    site.display().await.leave().await;
    site.node.write(&NEW).await;
    site.node.trim(4).await;
    site.connect("display").await.expect(&NEW[2..]).await;
    assert!(site.metrics.samples().contains(&("ottla_mqtt_skipped_records_total", Vec::new(), 2.0)));
}

#[tokio::test]
async fn message_does_not_create_a_deleted_topic() {
    let site = Site::new(&[]).await;
    // The subscription waits until the node has created its topics.
    site.subscriber("display").await.leave().await;
    site.node.delete().await;
    assert!(!site.connect("door").await.retain("doors/7", "open").await);
    assert_eq!(topic_identity(&site.node.admin, TOPIC).await.unwrap(), None);
    site.node.create(&[]).await;
    assert!(site.connect("door").await.retain("doors/7", "open").await);
}

#[tokio::test]
async fn start_does_not_create_a_deleted_topic_that_was_in_use() {
    let site = Site::new(&[]).await;
    assert!(site.connect("door").await.retain("doors/7", "open").await);
    site.node.delete().await;
    drop(site.server);
    let site = Site::start(site.node);
    assert!(!site.connect("door").await.retain("doors/7", "shut").await);
    assert_eq!(topic_identity(&site.node.admin, TOPIC).await.unwrap(), None);
}

#[tokio::test]
async fn refused_message_is_not_retained() {
    let site = Site::new(&[("max.message.bytes", "500")]).await;
    let mut door = site.connect("door").await;
    assert!(door.retain("doors/7", "open").await);
    assert!(!door.retain("doors/7", &"x".repeat(600)).await);
    assert!(door.retain("doors/8", "shut").await);
    site.subscriber("display").await.expect(&["open", "shut"]).await;
}

#[tokio::test]
async fn tombstone_of_another_client_ends_a_retention() {
    let site = Site::new(&[]).await;
    let mut door = site.connect("door").await;
    assert!(door.retain("doors/7", "forgotten").await);
    site.node.write_to(RETAINED_TOPIC, 0, &[None]).await;
    assert!(door.retain("doors/8", "shut").await);
    site.subscriber("display").await.expect(&["shut"]).await;
}

#[tokio::test]
async fn retained_messages_get_the_region_of_their_topic() {
    let site = Site::new(&[("ottla.placement", "eu-*")]).await;
    assert!(site.connect("door").await.retain("doors/7", "open").await);
    let region = Regions::new(site.node.admin.clone()).find(RETAINED_TOPIC).await.unwrap();
    assert_eq!(region.unwrap().to_string(), "eu-*");
    site.subscriber("display").await.expect(&["open"]).await;
}

#[tokio::test]
async fn traffic_of_others_does_not_count_for_the_offline_limit() {
    let site = Site::new(&[]).await;
    drop(site.subscriber("display").await);

    let producer = site.node.login.producer(&[]).unwrap();
    let position = vec![b'x'; 500_000];
    for _ in 0..5 {
        let record = ProducerRecord {
            topic: TOPIC,
            key: Some(b"gps/1"),
            value: Some(&position),
            ..ProducerRecord::default()
        };
        producer.send(&record).await.unwrap().done().await.unwrap();
    }
    site.node.write(&["open"]).await;
    assert_eq!(site.connect("display").await.message().await.payload, "open");
}

#[tokio::test]
async fn slow_device_gets_each_message_once_while_the_topic_stays_busy() {
    let site = Site::new(&[]).await;
    let mut display = site.subscriber("display").await;
    let payloads: Vec<String> = (0..3000).map(|number| format!("{number:500}")).collect();
    let payloads: Vec<&str> = payloads.iter().map(String::as_str).collect();
    site.node.write(&payloads[..2000]).await;

    let write = async {
        for part in payloads[2000..].chunks(20) {
            site.node.write(part).await;
        }
    };
    tokio::join!(write, display.expect(&payloads));
}
