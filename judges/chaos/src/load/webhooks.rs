//! A service that reports events to a webhook, and one that gets them from a webhook out.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use ottla_rival::http::{self, Request};
use parking_lot::Mutex;

use super::Shared;
use super::services::{PAUSE, WEBHOOK_PORT};
use crate::history::{Event, RecordId, Stored};
use crate::network::{self, HARNESS, NODES};

pub(crate) const SENDER: &str = "webhook";
pub(crate) const RECEIVER: &str = "webhook-receiver";

/// The name and the token of the webhook.
pub(super) const NAME: &str = "in";
pub(super) const SECRET: &str = "token-of-the-chaos-run";

/// How long the sender waits before it tries the next node.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Starts both, and returns the URL of the receiver.
pub(super) fn start(shared: &Shared) -> anyhow::Result<String> {
    let listener = TcpListener::bind((HARNESS, 0))?;
    let url = format!("http://{}/events", listener.local_addr()?);
    shared.spawn(RECEIVER, move |shared| {
        let arrivals = Arc::new(Mutex::new(0));
        for stream in listener.incoming() {
            let (stream, shared, arrivals) = (stream?, shared.clone(), Arc::clone(&arrivals));
            // A request that breaks off is the node's to repeat.
            thread::spawn(move || receive(&stream, &shared, &arrivals));
        }
        Ok(())
    });
    shared.spawn(SENDER, |shared| {
        send(shared);
        Ok(())
    });
    Ok(url)
}

/// Sends one event at a time to the nodes in turn, and repeats it until one answers 200.
fn send(shared: &Shared) {
    let mut number = 1;
    for node in NODES.into_iter().cycle().take_while(|_| !shared.is_finishing()) {
        let id = RecordId::new(SENDER, 0, number);
        shared.recorder.record(Event::Sent(id.clone()));
        if post(node, &id.value()).is_ok() {
            shared.recorder.record(Event::Acknowledged(id, None));
            number += 1;
        }
        thread::sleep(PAUSE);
    }
    shared.finished(SENDER);
}

fn post(node: i32, body: &str) -> anyhow::Result<()> {
    let address = format!("{}:{WEBHOOK_PORT}", network::host(node));
    let line = format!("POST /{NAME}");
    let request = Request::new(&line, &address).with_header("Authorization", &format!("Bearer {SECRET}"));

    let (head, _) = request.with_body(body).open(http::connect(&address, TIMEOUT)?)?;
    ensure!(head.status == 200, "the response has the status {}", head.status);
    Ok(())
}

fn receive(mut stream: &TcpStream, shared: &Shared, arrivals: &Mutex<i64>) -> anyhow::Result<()> {
    let mut request = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        ensure!(request.read_line(&mut line)? > 0, "the request breaks off");
        if line.trim().is_empty() {
            break;
        }
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse()?;
        }
    }
    let mut body = vec![0; length];
    request.read_exact(&mut body)?;
    let mut arrivals = arrivals.lock();
    let record = Stored { partition: 0, offset: *arrivals, id: RecordId::of_value(&body) };
    shared.recorder.record(Event::Read { consumer: RECEIVER.to_owned(), record });
    *arrivals += 1;
    Ok(stream.write_all(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?)
}
