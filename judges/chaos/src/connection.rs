//! A connection to one node that never repeats a request, so that the harness does not depend on the client that it tests.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::{Bytes, BytesMut};
use ottla_wire::Message;
use ottla_wire::api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use ottla_wire::api::{RequestBody, ResponseBody, encode_request};
use ottla_wire::header::{RequestHeader, ResponseHeader};

use crate::network::{self, BROKER_PORT};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

/// How often a request that waits asks whether to go on.
const LOOK: Duration = Duration::from_millis(50);

const METADATA_TIMEOUT: Duration = Duration::from_secs(1);
const METADATA_VERSION: i16 = 12;

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) node: i32,
    /// Opened by a request, and closed by its failure.
    stream: Option<TcpStream>,
}

impl Connection {
    pub(crate) fn to(node: i32) -> Self {
        Self { node, stream: None }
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
            client_id: Some("chaos".into()),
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
