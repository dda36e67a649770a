//! A store that speaks enough of S3 for tiered storage, with the latency and the pace of a distant one. A real store on this
//! machine would take the processors from the node.
//!
//! It keeps objects in memory as [`Sparse`], and checks no signatures.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use ottla_rival::{Bucket, ports};

use super::request::Request;
use super::sparse::Sparse;

/// The bytes of a response that are sent at once.
const PIECE: usize = 256 << 10;

/// Clients want these headers, but compare them with nothing.
const FIXED_HEADERS: &str = "ETag: \"tag\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n";

/// How far away the store seems.
#[derive(Debug, Clone, Copy)]
pub(super) struct Distance {
    /// The time from a request to the first byte of its response.
    pub(super) latency: Duration,
    /// The pace of each connection, in both directions.
    pub(super) bytes_per_second: f64,
}

impl Distance {
    /// Waits until a request that came at `start` may have moved this many bytes.
    fn wait(self, start: Instant, bytes: usize) {
        let due = self.latency + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second);
        thread::sleep(due.saturating_sub(start.elapsed()));
    }
}

/// What was read from the store so far.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reads {
    pub(super) requests: u64,
    pub(super) bytes: u64,
}

/// A running store. It takes no more connections when dropped.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) bucket: Bucket,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    distance: Distance,
    content: Mutex<Content>,
    gets: AtomicU64,
    bytes_read: AtomicU64,
    is_closed: AtomicBool,
}

#[derive(Debug, Default)]
struct Content {
    objects: HashMap<String, Arc<Sparse>>,
    /// The parts of unfinished uploads. An object has one upload at a time.
    parts: HashMap<String, BTreeMap<u32, Sparse>>,
}

impl Store {
    pub(super) fn start(distance: Distance) -> anyhow::Result<Self> {
        let [port] = ports::free()?;
        let listener = TcpListener::bind(("127.0.0.1", port))?;
        let (content, gets, bytes_read, is_closed) = Default::default();
        let shared = Arc::new(Shared { distance, content, gets, bytes_read, is_closed });
        let store = Self { bucket: Bucket { port }, shared: Arc::clone(&shared) };
        thread::spawn(move || {
            for stream in
                listener.incoming().flatten().take_while(|_| !shared.is_closed.load(Ordering::Relaxed))
            {
                let shared = Arc::clone(&shared);
                thread::spawn(move || match shared.serve(&stream) {
                    // A client may close its connection at any time.
                    Err(error) if !error.is::<io::Error>() => eprintln!("the store: {error:#}"),
                    _ => {}
                });
            }
        });
        Ok(store)
    }

    pub(super) fn reads(&self) -> Reads {
        let Shared { gets, bytes_read, .. } = &*self.shared;
        Reads { requests: gets.load(Ordering::Relaxed), bytes: bytes_read.load(Ordering::Relaxed) }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.shared.is_closed.store(true, Ordering::Relaxed);
        // A connection wakes the thread that accepts them.
        let _ = TcpStream::connect(("127.0.0.1", self.bucket.port));
    }
}

impl Shared {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn serve(&self, mut stream: &TcpStream) -> anyhow::Result<()> {
        stream.set_nodelay(true)?;
        let mut input = BufReader::new(stream);
        while let Some(request) = Request::read(&mut input)? {
            let start = Instant::now();
            if request.header("expect").is_some() {
                stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
            }
            let body = request.body(&mut input)?;
            if matches!(request.method.as_str(), "GET" | "HEAD") {
                self.send_object(&request, start, stream)?;
            } else {
                let answer = self.change(&request, &body)?;
                self.distance.wait(start, body.len());
                send_text(stream, "200 OK", answer)?;
            }
        }
        Ok(())
    }

    /// Returns the body of the response.
    fn change(&self, request: &Request, body: &[u8]) -> anyhow::Result<&'static str> {
        let (path, bytes) = (request.path.clone(), Sparse::new(body));
        let mut content = self.content();
        match (request.method.as_str(), request.parameter("partNumber")) {
            ("PUT", Some(number)) => {
                drop(content.parts.entry(path).or_default().insert(number.parse()?, bytes))
            }
            ("PUT", None) => drop(content.objects.insert(path, Arc::new(bytes))),
            ("POST", _) if request.parameter("uploads").is_some() => {
                return Ok(
                    "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>",
                );
            }
            ("POST", _) if request.parameter("uploadId").is_some() => {
                let mut whole = Sparse::default();
                let parts = content.parts.remove(&path).with_context(|| format!("{path} has no parts"))?;
                parts.values().for_each(|part| whole.append(part));
                content.objects.insert(path, Arc::new(whole));
                return Ok(
                    "<CompleteMultipartUploadResult><ETag>\"tag\"</ETag></CompleteMultipartUploadResult>",
                );
            }
            _ => bail!("this benchmark expects no {} of {path}", request.method),
        }
        Ok("")
    }

    fn send_object(&self, request: &Request, start: Instant, mut stream: &TcpStream) -> anyhow::Result<()> {
        self.gets.fetch_add(1, Ordering::Relaxed);
        let object = self.content().objects.get(&request.path).cloned();
        self.distance.wait(start, 0);
        let Some(object) = object else {
            let body = if request.method == "HEAD" { "" } else { "<Error><Code>NoSuchKey</Code></Error>" };
            return Ok(send_text(stream, "404 Not Found", body)?);
        };
        let size = object.len();
        let (range, status) = match request.header("range") {
            None => (0..size, "200 OK".to_owned()),
            Some(text) => {
                let range =
                    parse_range(text, size).with_context(|| format!("{text} is no range of {size} bytes"))?;
                let status = format!(
                    "206 Partial Content\r\nContent-Range: bytes {}-{}/{size}",
                    range.start,
                    range.end - 1
                );
                (range, status)
            }
        };
        stream.write_all(head(&status, range.len()).as_bytes())?;
        if request.method == "HEAD" {
            return Ok(());
        }
        let mut buffer = vec![0; PIECE.min(range.len())];
        for from in range.clone().step_by(PIECE) {
            let piece = &mut buffer[..PIECE.min(range.end - from)];
            object.read(from, piece);
            self.distance.wait(start, from + piece.len() - range.start);
            stream.write_all(piece)?;
            self.bytes_read.fetch_add(piece.len() as u64, Ordering::Relaxed);
        }
        Ok(())
    }
}

fn parse_range(text: &str, size: usize) -> Option<Range<usize>> {
    let (first, last) = text.strip_prefix("bytes=")?.split_once('-')?;
    let end = if last.is_empty() { size } else { size.min(last.parse::<usize>().ok()? + 1) };
    Some(first.parse().ok()?..end).filter(|range| !range.is_empty())
}

fn head(status: &str, length: usize) -> String {
    format!("HTTP/1.1 {status}\r\n{FIXED_HEADERS}Content-Length: {length}\r\n\r\n")
}

fn send_text(mut stream: &TcpStream, status: &str, body: &str) -> io::Result<()> {
    stream.write_all((head(status, body.len()) + body).as_bytes())
}
