//! As much of S3 as tiers and backups use. The objects are files, so that the judge reads them as it reads disks.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;
use std::{fs, thread};

use anyhow::{Context, ensure};
use ottla_rival::files::files;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;

use crate::network::HARNESS;

pub(super) const DIR: &str = "/run/bucket";
const PORT: u16 = 9000;

/// An object is written here first, so that no reader sees half of it.
const PART: &str = "/run/bucket.part";

#[derive(Debug, Default)]
pub(super) struct Bucket {
    /// Whether it answers 403.
    pub(super) refuses: bool,
    /// Until then it answers 503.
    pub(super) slow_until: Option<Instant>,
    /// While this is set, it takes no manifests of backups, and counts the attempts.
    pub(super) held_manifests: Option<usize>,
    /// The parts of each unfinished upload.
    uploads: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
}

struct Request {
    method: String,
    key: String,
    /// The parameters of the query, and the headers in lower case.
    fields: BTreeMap<String, String>,
    body: Vec<u8>,
}

struct Response {
    status: u16,
    headers: String,
    body: Vec<u8>,
}

pub(super) fn url(prefix: &str) -> String {
    format!("s3://bucket/{prefix}?endpoint=http://{HARNESS}:{PORT}")
}

impl Bucket {
    /// Answers requests until the process ends.
    pub(super) fn serve() -> anyhow::Result<Arc<Mutex<Self>>> {
        fs::create_dir(DIR)?;
        let (listener, bucket) = (TcpListener::bind((HARNESS, PORT))?, Arc::<Mutex<Self>>::default());
        let served = Arc::clone(&bucket);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let bucket = Arc::clone(&served);
                thread::spawn(move || converse(&bucket, stream));
            }
        });
        Ok(bucket)
    }

    pub(super) fn is_slow(&self) -> bool {
        self.slow_until.is_some_and(|end| Instant::now() < end)
    }

    fn answer(&mut self, Request { method, key, fields, body }: Request) -> anyhow::Result<Response> {
        if self.refuses {
            return Ok(Response::error(403, "ExpiredToken"));
        }
        if self.is_slow() {
            return Ok(Response::error(503, "SlowDown"));
        }
        if let Some(count) =
            self.held_manifests.as_mut().filter(|_| method == "PUT" && key.contains("/runs/"))
        {
            *count += 1;
            return Ok(Response::error(500, "InternalError"));
        }
        let (file, has) = (Path::new(DIR).join(&key), |name| fields.contains_key(name));
        Ok(match method.as_str() {
            "GET" if has("list-type") => list(&fields)?,
            "GET" | "HEAD" if file.is_file() => read(&file, fields.get("range"))?,
            "GET" | "HEAD" => Response::error(404, "NoSuchKey"),
            "PUT" if has("partNumber") => {
                self.uploads.entry(key).or_default().insert(fields["partNumber"].parse()?, body);
                Response::ok("")
            }
            "PUT" if has("if-none-match") && file.exists() => Response::error(412, "PreconditionFailed"),
            "PUT" => write(&file, &body).map(|()| Response::ok(""))?,
            "POST" if has("uploads") => Response::ok("<Result><UploadId>1</UploadId></Result>"),
            "POST" if has("uploadId") => {
                let parts: Vec<_> = self.uploads.remove(&key).unwrap_or_default().into_values().collect();
                write(&file, &parts.concat())?;
                Response::ok("<Result><ETag>1</ETag></Result>")
            }
            "DELETE" => {
                if has("uploadId") {
                    self.uploads.remove(&key);
                } else if file.exists() {
                    fs::remove_file(file)?;
                }
                Response { status: 204, ..Response::ok("") }
            }
            _ => Response::error(501, "NotImplemented"),
        })
    }
}

impl Response {
    fn ok(body: impl Into<Vec<u8>>) -> Self {
        Self { status: 200, headers: String::new(), body: body.into() }
    }

    fn error(status: u16, code: &str) -> Self {
        Self { status, ..Self::ok(format!("<Error><Code>{code}</Code><Message>{code}</Message></Error>")) }
    }
}

fn converse(bucket: &Mutex<Bucket>, mut stream: TcpStream) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    let mut input = BufReader::new(stream.try_clone()?);
    loop {
        let request = receive(&mut input)?;
        let is_head = request.method == "HEAD";
        let Response { status, headers, body } = bucket.lock().answer(request)?;
        let head = format!(
            "HTTP/1.1 {status} \r\nContent-Length: {}\r\nETag: \"1\"\r\nLast-Modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n{headers}\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), if is_head { &[] } else { &body }].concat())?;
    }
}

fn receive(input: &mut BufReader<TcpStream>) -> anyhow::Result<Request> {
    let head: Vec<String> = input.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let mut words = head.first().context("the connection has ended")?.split(' ');
    let (method, target) = words.next().zip(words.next()).context("no request")?;
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let parameters = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut fields: BTreeMap<_, _> =
        parameters.map(|(name, value)| (name.to_owned(), decode(value))).collect();
    let headers = head.iter().filter_map(|line| line.split_once(": "));
    fields.extend(headers.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())));
    let mut body = vec![0; fields.get("content-length").map_or(Ok(0), |length| length.parse())?];
    input.read_exact(&mut body)?;
    let key = decode(path).trim_start_matches("/bucket").trim_start_matches('/').to_owned();
    ensure!(key.split('/').all(|part| part != ".."), "the key leaves the bucket");
    Ok(Request { method: method.to_owned(), key, fields, body })
}

fn list(fields: &BTreeMap<String, String>) -> anyhow::Result<Response> {
    if fields.contains_key("delimiter") {
        return Ok(Response::error(501, "NotImplemented"));
    }
    let field = |name| fields.get(name).map_or("", String::as_str);
    let dir = Path::new(DIR).join(field("prefix").rsplit_once('/').unwrap_or_default().0);
    let mut rows = String::new();
    for file in files(&dir).unwrap_or_default() {
        let (key, size) = (file.strip_prefix(DIR)?.to_string_lossy(), file.metadata()?.len());
        if key.starts_with(field("prefix")) && *key > *field("start-after") {
            let time = "<LastModified>2024-01-01T00:00:00Z</LastModified>";
            write!(rows, "<Contents><Key>{key}</Key><Size>{size}</Size>{time}</Contents>")?;
        }
    }
    Ok(Response::ok(format!("<ListBucketResult>{rows}</ListBucketResult>")))
}

fn read(file: &Path, range: Option<&String>) -> anyhow::Result<Response> {
    let object = fs::read(file)?;
    let Some((first, last)) = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-')) else {
        return Ok(Response::ok(object));
    };
    let (first, size): (usize, _) = (first.parse()?, object.len());
    let end = last.parse().map_or(size, |last: usize| size.min(last.saturating_add(1)));
    if first >= end {
        return Ok(Response::error(416, "InvalidRange"));
    }
    let headers = format!("Content-Range: bytes {first}-{}/{size}\r\n", end - 1);
    Ok(Response { status: 206, headers, body: object[first..end].to_vec() })
}

fn write(file: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    fs::create_dir_all(file.parent().context("no key")?)?;
    fs::write(PART, bytes)?;
    Ok(fs::rename(PART, file)?)
}
