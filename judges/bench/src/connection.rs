//! A minimal client connection, so that the measurement shows the node's speed.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{bail, ensure};
use bytes::{Bytes, BytesMut};
use ottla_rival::Node;
use ottla_wire::Message;
use ottla_wire::api::create_topics::{CreatableTopic, CreateTopicsRequest};
use ottla_wire::api::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_wire::api::{RequestBody, ResponseBody, encode_request};
use ottla_wire::header::{RequestHeader, ResponseHeader};

/// How long a node may take to answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// The longest accepted response.
const ANSWER_BYTES_MAX: usize = 2 << 20;

/// Topics created by one request.
const TOPICS_EACH: usize = 500;

#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
}

impl Connection {
    pub(crate) fn open(node: &Node<'_>) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", node.port()))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.set_nodelay(true)?;
        Ok(Self { stream })
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        Ok(self.stream.write_all(bytes)?)
    }

    /// The next response with its header.
    pub(crate) fn receive(&mut self) -> anyhow::Result<Bytes> {
        let mut len = [0; 4];
        self.stream.read_exact(&mut len)?;
        let len = u32::from_be_bytes(len) as usize;
        ensure!(len <= ANSWER_BYTES_MAX, "an answer of {len} bytes");
        let mut answer = vec![0; len];
        self.stream.read_exact(&mut answer)?;
        Ok(answer.into())
    }

    pub(crate) fn ask(&mut self, version: i16, body: &RequestBody) -> anyhow::Result<ResponseBody> {
        self.send(&framed(version, body)?)?;
        let key = body.api_key();
        let mut answer = self.receive()?;
        ResponseHeader::decode_prefix(&mut answer, key.response_header_version(version))?;
        Ok(ResponseBody::decode(key, version, answer)?)
    }

    pub(crate) fn create_topics(
        &mut self,
        mut names: impl Iterator<Item = String>,
        partitions: i32,
    ) -> anyhow::Result<()> {
        loop {
            let topic = |name: String| CreatableTopic {
                name: name.as_str().into(),
                num_partitions: partitions,
                replication_factor: 1,
                ..CreatableTopic::default()
            };
            let topics: Vec<_> = names.by_ref().take(TOPICS_EACH).map(topic).collect();
            if topics.is_empty() {
                return Ok(());
            }
            let create = CreateTopicsRequest { topics, timeout_ms: 60_000, ..CreateTopicsRequest::default() };
            match self.ask(7, &RequestBody::CreateTopics(create))? {
                ResponseBody::CreateTopics(answer) => {
                    let error = answer.topics.iter().find(|topic| topic.error_code != 0);
                    ensure!(error.is_none(), "{error:?}");
                }
                other => bail!("{other:?}"),
            }
        }
    }

    /// Sends one batch, and waits until the leader has it.
    pub(crate) fn produce(&mut self, topic: &str, partition: i32, batch: Bytes) -> anyhow::Result<()> {
        let data = PartitionProduceData {
            index: partition,
            records: Some(batch),
            ..PartitionProduceData::default()
        };
        let data = TopicProduceData {
            name: topic.into(),
            partition_data: vec![data],
            ..TopicProduceData::default()
        };
        let request = ProduceRequest {
            acks: 1,
            timeout_ms: 30_000,
            topic_data: vec![data],
            ..ProduceRequest::default()
        };
        match self.ask(9, &RequestBody::Produce(request))? {
            ResponseBody::Produce(answer) => {
                let error = answer.responses[0].partition_responses[0].error_code;
                ensure!(error == 0, "{topic}-{partition} has refused a batch with error {error}");
                Ok(())
            }
            other => bail!("{other:?}"),
        }
    }
}

/// A request with its length before it.
pub(crate) fn framed(version: i16, body: &RequestBody) -> anyhow::Result<Bytes> {
    let header = RequestHeader {
        request_api_key: body.api_key().number(),
        request_api_version: version,
        ..RequestHeader::default()
    };
    let mut request = BytesMut::new();
    encode_request(&header, body, &mut request)?;
    Ok([&u32::try_from(request.len())?.to_be_bytes()[..], &request].concat().into())
}
