//! The HTTP server that sinks send their records to.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::ensure;

use super::eventually;

/// Accepts every request and keeps it. Its threads end with this process.
pub(super) struct Receiver {
    address: SocketAddr,
    /// Each with head and body.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    pub(super) fn start() -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let receiver = Self { address: listener.local_addr()?, requests: Arc::default() };
        let requests = Arc::clone(&receiver.requests);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let requests = Arc::clone(&requests);
                // A sink that is deleted may hang up within a request.
                thread::spawn(move || take(&stream, &requests).ok());
            }
        });
        Ok(receiver)
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.address)
    }

    /// All requests for this path so far.
    pub(super) fn received(&self, path: &str) -> String {
        let (requests, line) = (self.requests.lock().expect("no thread panics"), format!("POST /{path} "));
        requests.iter().filter(|request| request.starts_with(&line)).map(String::as_str).collect()
    }

    /// Waits until a request for this path has the text.
    pub(super) fn wait_for(&self, path: &str, text: &str) -> anyhow::Result<()> {
        eventually(|| {
            ensure!(self.received(path).contains(text), "{text} does not arrive at /{path}");
            Ok(())
        })
    }
}

fn take(mut stream: &TcpStream, requests: &Mutex<Vec<String>>) -> anyhow::Result<()> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        ensure!(reader.read_line(&mut head)? > 0, "the request has no end of its head");
    }
    let length = |line: &str| line.to_ascii_lowercase().strip_prefix("content-length:")?.trim().parse().ok();
    let mut body = vec![0; head.lines().find_map(length).unwrap_or(0)];
    reader.read_exact(&mut body)?;
    requests.lock().expect("no thread panics").push(head + &String::from_utf8_lossy(&body));
    Ok(stream.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?)
}
