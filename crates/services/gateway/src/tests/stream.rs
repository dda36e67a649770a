//! What a browser learns from its stream.

use ottla_http::server::{Listener, Server};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Node, PATIENCE, TOPIC};
use crate::rest::server::RestConfig;

struct Browser {
    stream: BufReader<TcpStream>,
    _server: Server,
}

impl Browser {
    async fn open(node: &Node, from: &str) -> Self {
        let config = RestConfig {
            context: node.context(),
            allowed_origins: String::new(),
            stars: crate::rest::Stars::default(),
        };
        let server = Listener::bind("127.0.0.1:0").unwrap().serve(config).unwrap();
        let mut stream = TcpStream::connect(server.address()).await.unwrap();
        let request = format!("GET /stream/{TOPIC}?from={from} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        Self { stream: BufReader::new(stream), _server: server }
    }

    /// The value of the next line with this field.
    async fn next(&mut self, field: &str) -> String {
        loop {
            let mut line = String::new();
            assert_ne!(timeout(PATIENCE, self.stream.read_line(&mut line)).await.unwrap().unwrap(), 0);
            if let Some(value) = line.strip_prefix(field) {
                return value.trim().to_owned();
            }
        }
    }
}

#[tokio::test]
async fn removed_records_are_named() {
    let node = Node::with_topic(&[]).await;
    node.write(&["a", "b", "c", "d"]).await;
    node.trim(3).await;
    let mut browser = Browser::open(&node, "0:1").await;
    let skipped = browser.next("data:").await;
    assert!(skipped.contains(r#""first_offset":1,"#) && skipped.contains(r#""last_offset":2,"#), "{skipped}");
    assert!(browser.next("data:").await.contains(r#""d""#));
}

#[tokio::test]
async fn topic_made_anew_sends_the_browser_to_its_start() {
    let node = Node::with_topic(&[]).await;
    node.write(&["old"]).await;
    let mut browser = Browser::open(&node, "latest").await;
    assert_eq!(browser.next("id:").await, "0:1");
    node.delete().await;
    node.create(&[]).await;
    node.write(&["a", "b"]).await;
    assert_eq!(browser.next("id:").await, "0:0");
}
