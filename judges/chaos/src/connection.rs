//! A connection to one node that never repeats a request, so that the harness does not depend on the client that it tests.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::{Bytes, BytesMut};
use ottla_record::{BatchBuilder, BatchSettings, Compressor, NewRecord, Timestamp};
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use ottla_wire::api::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use ottla_wire::api::{RequestBody, ResponseBody, encode_request};
use ottla_wire::header::{RequestHeader, ResponseHeader};
use ottla_wire::{ErrorCode, Message};

use crate::network::{self, BROKER_PORT};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

/// How often a request that waits asks whether to go on.
const LOOK: Duration = Duration::from_millis(50);

const METADATA_TIMEOUT: Duration = Duration::from_secs(1);
const METADATA_VERSION: i16 = 12;

/// How long a producer waits for a leader that stays the leader.
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(2);
const PRODUCE_VERSION: i16 = 9;

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) node: i32,
    client_id: &'static str,
    /// Opened by a request, and closed by its failure.
    stream: Option<TcpStream>,
}

impl Connection {
    /// By its id it sees true leaders, also with `--cross-zone`.
    pub(crate) fn to(node: i32) -> Self {
        Self { node, client_id: "chaos-admin", stream: None }
    }

    /// With `--cross-zone` it sees entries, as applications do.
    pub(crate) fn of_application(node: i32) -> Self {
        Self { client_id: "chaos", ..Self::to(node) }
    }

    /// What the node knows of a topic, or of all.
    pub(crate) fn metadata(&mut self, topic: Option<&'static str>) -> anyhow::Result<MetadataResponse> {
        let named =
            |name: &'static str| MetadataRequestTopic { name: Some(name.into()), ..Default::default() };
        let topics = topic.map(|name| vec![named(name)]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let end = Instant::now() + METADATA_TIMEOUT;
        match self.ask(METADATA_VERSION, &RequestBody::Metadata(request), || Instant::now() < end)? {
            ResponseBody::Metadata(response) => Ok(response),
            other => bail!("the response to Metadata is {other:?}"),
        }
    }

    /// Sends one batch with `acks=all`. It stops waiting early if `goes_on` says so.
    pub(crate) fn produce(
        &mut self,
        (topic, index): (&str, i32),
        values: &[String],
        timestamp: Timestamp,
        goes_on: impl Fn() -> bool,
    ) -> anyhow::Result<PartitionProduceResponse> {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for value in values {
            batch.append(&NewRecord { timestamp, key: None, value: Some(value.as_bytes()), headers: &[] })?;
        }
        let records = Some(batch.build(&mut Compressor::new())?.into());
        let partition_data = vec![PartitionProduceData { index, records, ..Default::default() }];
        let topic_data =
            vec![TopicProduceData { name: topic.to_owned().into(), partition_data, ..Default::default() }];
        let timeout_ms = PRODUCE_TIMEOUT.as_millis().try_into()?;
        let request =
            RequestBody::Produce(ProduceRequest { acks: -1, timeout_ms, topic_data, ..Default::default() });
        let end = Instant::now() + PRODUCE_TIMEOUT;
        let ResponseBody::Produce(response) =
            self.ask(PRODUCE_VERSION, &request, || Instant::now() < end && goes_on())?
        else {
            bail!("the response is not that to Produce");
        };
        let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
        let partition = partitions.next().context("the response has no partition")?;
        check_code(partition.error_code)?;
        Ok(partition)
    }

    /// Sends a request, and waits for the response as long as `goes_on` says.
    pub(crate) fn ask(
        &mut self,
        version: i16,
        body: &RequestBody,
        goes_on: impl Fn() -> bool,
    ) -> anyhow::Result<ResponseBody> {
        let mut stream = self.stream.take().map_or_else(|| self.connect(), Ok)?;
        let key = body.api_key();
        let header = RequestHeader {
            request_api_key: key.number(),
            request_api_version: version,
            client_id: Some(self.client_id.into()),
            ..RequestHeader::default()
        };
        let mut request = BytesMut::new();
        encode_request(&header, body, &mut request)?;
        stream.write_all(&[&u32::try_from(request.len())?.to_be_bytes(), &request[..]].concat())?;
        let mut length = [0; 4];
        fill(&mut stream, &mut length, &goes_on)?;
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        fill(&mut stream, &mut response, &goes_on)?;
        self.stream = Some(stream);
        let mut response = Bytes::from(response);
        ResponseHeader::decode_prefix(&mut response, key.response_header_version(version))?;
        Ok(ResponseBody::decode(key, version, response)?)
    }

    fn connect(&self) -> anyhow::Result<TcpStream> {
        let address = SocketAddr::new(network::host(self.node).parse()?, BROKER_PORT);
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).context("cannot connect")?;
        stream.set_read_timeout(Some(LOOK))?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

/// Fails with the name of an error code.
pub(crate) fn check_code(code: i16) -> anyhow::Result<()> {
    ensure!(code == 0, "{}", ErrorCode::from_number(code).map_or("an unknown error", ErrorCode::name));
    Ok(())
}

fn fill(stream: &mut TcpStream, mut buffer: &mut [u8], goes_on: &impl Fn() -> bool) -> anyhow::Result<()> {
    while !buffer.is_empty() {
        match stream.read(buffer) {
            Ok(0) => bail!("the node has closed the connection"),
            Ok(count) => buffer = &mut buffer[count..],
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                ensure!(goes_on(), "no response");
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
