//! Measures a schema registry: registering schemas, looking them up by id, and a start with all of them. Another
//! registry with Confluent's API can take turns with ours.

use std::io::BufReader;
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::files::renew;
use ottla_rival::http::{self, Request};
use ottla_rival::{Server, ports};

use crate::spread::Spread;

/// Options for measuring registries.
#[derive(Debug, Args)]
pub struct RegistryOptions {
    /// The URL of another registry to compare with, such as `http://127.0.0.1:8080/apis/ccompat/v7`
    #[arg(long, value_name = "URL")]
    beside: Option<String>,
    /// Connections at once
    #[arg(long, default_value_t = 8)]
    connections: usize,
    /// Rounds of each
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Seconds for registering, and as many for looking up, in each round
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// The directory of the node's data
    #[arg(long, default_value = "target/bench-registry")]
    work: PathBuf,
    /// The binary
    #[arg(long, default_value = "target/release/ottla")]
    ottla: PathBuf,
}

/// Measures and prints the figures.
pub fn run(options: &RegistryOptions) -> anyhow::Result<()> {
    renew(&options.work)?;
    let [registry, kafka, _controller] = ports::free()?;
    let start = || {
        let mut node = Command::new(&options.ottla);
        node.args(["--port", &kafka.to_string(), "--dir"]).arg(options.work.join("data"));
        node.args(["--override", &format!("ottla.registry.listener=127.0.0.1:{registry}")]);
        node.args(["--override", "ottla.console.listener="]);
        Server::start(node, registry, &options.work.join("log"))
    };
    let node = start()?;
    let ours = format!("http://127.0.0.1:{registry}");
    let subjects: Vec<&str> = [ours.as_str()].into_iter().chain(options.beside.as_deref()).collect();
    println!("# registry: {} connections, {} s each", options.connections, options.seconds);
    let mut rates = vec![(Spread::default(), Spread::default()); subjects.len()];
    // The first round warms up the JVM.
    for round in 0..=options.rounds {
        for (url, rates) in subjects.iter().zip(&mut rates) {
            let registered = rate(options, url, |thread, n| {
                let name = format!("S{round}_{thread}_{n}");
                let schema = format!(
                    r#"{{\"type\":\"record\",\"name\":\"{name}\",\"fields\":[{{\"name\":\"id\",\"type\":\"long\"}}]}}"#
                );
                (format!("POST /subjects/{name}/versions"), format!(r#"{{"schema":"{schema}"}}"#))
            })?;
            // By now every registry has that many schemas.
            let looked_up =
                rate(options, url, |_, n| (format!("GET /schemas/ids/{}", n % 50 + 1), String::new()))?;
            if round > 0 {
                rates.0.add(registered);
                rates.1.add(looked_up);
            }
        }
    }
    println!("{:<48} {:>26} {:>26}", "median (range)", "registered/s", "looked up/s");
    for (url, (registered, looked_up)) in subjects.iter().zip(rates) {
        println!("{url:<48} {registered:>26} {looked_up:>26}");
    }
    println!("memory of the node with its registry: {} MiB", node.memory_kib("VmRSS")? / 1024);
    node.stop()?;

    let begin = Instant::now();
    let node = start()?;
    let answer = Connection::open(&ours)?.ask("GET /subjects", "")?;
    let (took, schemas) = (begin.elapsed(), answer.matches(',').count() + 1);
    println!("start of the node until it answers with {schemas} schemas: {} ms", took.as_millis());
    node.stop()?;
    Ok(())
}

/// Requests per second of connections that each wait for their responses. A request is made from the number of its
/// connection and its own.
fn rate(
    options: &RegistryOptions,
    url: &str,
    request: impl Fn(usize, usize) -> (String, String) + Sync,
) -> anyhow::Result<f64> {
    let (start, limit) = (Instant::now(), Duration::from_secs(options.seconds));
    let work = |thread: usize| {
        let mut connection = Connection::open(url)?;
        let mut count = 0;
        while start.elapsed() < limit {
            let (line, body) = request(thread, count);
            connection.ask(&line, &body)?;
            count += 1;
        }
        anyhow::Ok(count)
    };
    let counts = thread::scope(|scope| {
        let threads: Vec<_> =
            (0..options.connections).map(|thread| scope.spawn(move || work(thread))).collect();
        let joined = threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| anyhow::bail!("a thread panicked")));
        joined.collect::<anyhow::Result<Vec<usize>>>()
    })?;
    Ok(counts.iter().sum::<usize>() as f64 / start.elapsed().as_secs_f64())
}

/// A connection that stays open.
struct Connection<'a> {
    stream: BufReader<TcpStream>,
    host: &'a str,
    path: &'a str,
}

impl<'a> Connection<'a> {
    fn open(url: &'a str) -> anyhow::Result<Self> {
        let address = url.strip_prefix("http://").context("the URL should begin with http://")?;
        let (host, path) = address.split_at(address.find('/').unwrap_or(address.len()));
        let stream = http::connect(host, Duration::from_secs(300))?;
        Ok(Self { stream: BufReader::new(stream), host, path })
    }

    /// The body of a successful response to `METHOD /path`.
    fn ask(&mut self, line: &str, body: &str) -> anyhow::Result<String> {
        let (method, target) = line.split_once(' ').context("a request has a method and a path")?;
        let full_line = format!("{method} {}{target}", self.path);
        let (head, body) = Request::new(&full_line, self.host).with_body(body).exchange(&mut self.stream)?;

        ensure!(head.status == 200, "{line} was answered by {}: {body}", head.status);
        Ok(body)
    }
}
