//! HTTP requests as the clients of S3 send them.

use std::collections::HashMap;
use std::io::{BufRead, Read};

use anyhow::{Context, ensure};

/// The head of a request.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) path: String,
    query: String,
    /// By their names in lower case.
    headers: HashMap<String, String>,
}

impl Request {
    /// `None` if the client has closed the connection.
    pub(super) fn read(input: &mut impl BufRead) -> anyhow::Result<Option<Self>> {
        let first = line(input)?;
        let mut words = first.split(' ');
        let (Some(method), Some(target)) = (words.next(), words.next()) else { return Ok(None) };
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut headers = HashMap::new();
        while let Some((name, value)) = line(input)?.split_once(':') {
            headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        }
        Ok(Some(Self { method: method.into(), path: path.into(), query: query.into(), headers }))
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// A parameter of the query; empty if it has no value.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self.query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.find_map(|(key, value)| (key == name).then_some(value))
    }

    /// Reads the body, without the signatures that AWS's clients put between its pieces.
    pub(super) fn body(&self, input: &mut impl BufRead) -> anyhow::Result<Vec<u8>> {
        let mut body = Vec::new();
        if self.header("transfer-encoding").is_some() {
            body = chunks(input)?;
        } else {
            read_more(input, self.header("content-length").unwrap_or("0").parse()?, &mut body)?;
        }
        let is_signed_in_pieces = self.header("x-amz-decoded-content-length").is_some();
        if is_signed_in_pieces { chunks(&mut &body[..]) } else { Ok(body) }
    }
}

/// Joins pieces that each begin with a line that has their length.
fn chunks(input: &mut impl BufRead) -> anyhow::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let head = line(input)?;
        let length = usize::from_str_radix(head.split(';').next().unwrap_or_default(), 16);
        match length.with_context(|| format!("a chunk begins with {head:?}"))? {
            0 => break,
            length => read_more(input, length, &mut body)?,
        }
        line(input)?;
    }
    // Trailers follow.
    while !line(input)?.is_empty() {}
    Ok(body)
}

fn read_more(input: &mut impl BufRead, length: usize, body: &mut Vec<u8>) -> anyhow::Result<()> {
    body.reserve(length);
    ensure!(input.take(length as u64).read_to_end(body)? == length, "a body ends early");
    Ok(())
}

fn line(input: &mut impl BufRead) -> anyhow::Result<String> {
    let mut line = String::new();
    input.read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_between_pieces_are_removed() {
        let body =
            "2;chunk-signature=a\r\nhe\r\n3;chunk-signature=b\r\nllo\r\n0;chunk-signature=c\r\nsum:1\r\n\r\n";
        let head = "PUT /logs/a?partNumber=2&uploads HTTP/1.1\r\nX-Amz-Decoded-Content-Length: 5";
        let text = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let mut input = text.as_bytes();
        let request = Request::read(&mut input).unwrap().unwrap();
        assert_eq!((request.parameter("partNumber"), request.parameter("uploads")), (Some("2"), Some("")));
        assert_eq!(request.body(&mut input).unwrap(), b"hello");
        assert!(Request::read(&mut input).unwrap().is_none());
    }
}
