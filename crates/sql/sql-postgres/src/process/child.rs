//! The process for queries, from the inside.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use ottla_client::consumer::{SharedReads, Sharing};
use ottla_service::handover;
use ottla_service::memory::QUERY_SERVICE;
use ottla_service::{ReadAccess, SharingRule};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::net::unix::WriteHalf;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Notify;

use super::memory;
use super::messages::{self, FRAME_BYTES, Start, Tag};
use super::watchdog::{self, Watchdog};
use crate::cells::Cell;
use crate::engine::{Engine, Limits};
use crate::error::{QueryError, Result, code};
use crate::session::{Place, Session};
use crate::topics::{Cluster, Source};
use crate::views::lookup::Lookups;

/// The first argument of the binary that makes it this process.
pub const COMMAND: &str = "__query";

/// The line by which the process says that it listens.
pub(super) const READY: &str = "ready";

/// How often the clients of callers without a running question are closed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// What the items of arrays in a message may take in the node, without room for long rows.
const ITEM_BYTES_MAX: usize = 4 << 20;

/// The last words of a process that ends to stop a cancelled question.
pub(super) const STUCK: &str = "a cancelled query did not stop";

struct Server {
    engine: Engine,
    reads: SharedReads,
    row_bytes_max: usize,
    watchdog: Mutex<Watchdog>,
    /// The clients of Kafka, by the logins that they use.
    clusters: Mutex<HashMap<String, Arc<Cluster>>>,
}

/// Answers the questions of the parent process until that has ended. Returns only if it cannot, with the reason.
pub fn serve(arguments: &[String]) -> String {
    let Err(error) = listen(arguments.first().map_or("", String::as_str));
    error.to_string()
}

fn listen(argument: &str) -> io::Result<Infallible> {
    let Start { socket, limits, process_bytes } = Start::of_argument(argument)?;
    let _ = (rustix::thread::set_name(c"ottla-query"), rustix::process::nice(limits.niceness));
    std::thread::Builder::new().spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(0)
    })?;
    let engine = Engine::new(with_spill_directory(Limits { niceness: 0, ..limits })?)?;
    let server = Arc::new(Server {
        engine,
        reads: SharedReads::new(process_bytes / 4),
        row_bytes_max: messages::row_bytes_max(process_bytes),
        watchdog: Mutex::default(),
        clusters: Mutex::default(),
    });
    server.reads.start();
    memory::limit(process_bytes)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (listener, mut sweep) = (UnixListener::bind(format!("\0{socket}"))?, tokio::time::interval(SWEEP_INTERVAL));
        let parent = rustix::process::getppid().map(|parent| parent.as_raw_nonzero().get());
        let (mut watch, metrics) = (tokio::time::interval(watchdog::INTERVAL), server.engine.runtime().metrics());
        eprintln!("{READY}");
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    let (stream, _) = accepted?;
                    if stream.peer_cred().is_ok_and(|peer| peer.pid() == parent) {
                        tokio::spawn(Arc::clone(&server).converse(stream));
                    }
                }
                _ = watch.tick() => {
                    if server.watchdog.lock().finds_stuck_thread(&metrics) {
                        eprintln!("{STUCK}");
                        std::process::exit(1);
                    }
                }
                _ = sweep.tick() => server.clusters.lock().retain(|_, cluster| Arc::strong_count(cluster) > 1),
            }
        }
    })
}

/// The directory is the node's own, so the spills in it are those of a process that has died.
fn with_spill_directory(mut limits: Limits) -> io::Result<Limits> {
    let with_remedy = |error: io::Error| {
        io::Error::other(format!(
            "cannot write temporary files; check that ottla.query.spill.dir is writable: {error}"
        ))
    };
    for entry in
        limits.spill_directory.iter().filter_map(|directory| directory.read_dir().ok()).flatten().flatten()
    {
        if entry.file_name().to_string_lossy().starts_with("datafusion-") {
            std::fs::remove_dir_all(entry.path()).map_err(with_remedy)?;
        }
    }
    if let Some(directory) = &limits.spill_directory {
        // It is often the disk of the logs, which a question must not fill.
        let disk = rustix::fs::statvfs(directory).map_err(|error| with_remedy(error.into()))?;
        limits.spill_bytes = limits.spill_bytes.min(disk.f_bavail.saturating_mul(disk.f_frsize) / 2);
    }
    Ok(limits)
}

impl Server {
    async fn converse(self: Arc<Self>, mut stream: UnixStream) -> io::Result<()> {
        let (mut input, mut out) = stream.split();
        let (_, length) = messages::read_head(&mut input).await?;
        let request = messages::read_body(&mut input, length).await?;
        let _running = self.watchdog.lock().begin_question();

        let resumed = Notify::new();
        let closed = async {
            while input.read_u8().await.is_ok() {
                resumed.notify_one();
            }
        };
        let result = tokio::select! {
            result = self.answer(&request, &mut out, &resumed) => result,
            // The node has closed the socket, and dropping the answer cancels the question.
            () = closed => {
                self.watchdog.lock().note_cancellation();
                return Ok(());
            }
        };

        // An error also cancels the work that is left, and this process may notice a timeout before the node does.
        if result.is_err() {
            self.watchdog.lock().note_cancellation();
        }
        messages::write(&mut out, Tag::End, &messages::end(&result)).await
    }

    async fn answer(&self, request: &[u8], out: &mut WriteHalf<'_>, resumed: &Notify) -> Result<()> {
        let (logins, settings, question, task) = messages::read_request(request)?;
        let place = Place::Here(self.engine.clone(), self.cluster(&logins, &settings.user)?);
        let mut answer = Session { place, settings, lookups: Lookups::default(), timeout: Duration::MAX }
            .start(&question, task)
            .await?;
        send(out, Tag::Description, &messages::description(&answer)).await?;
        loop {
            let rows = answer.next().await?;
            let notices = answer.notices.drain();
            if !notices.is_empty() {
                send(out, Tag::Notices, json!(notices).to_string().as_bytes()).await?;
            }
            let Some(rows) = rows else { return Ok(()) };
            // The last piece is sent first. The size of a batch also counts memory that it only shares.
            let mut pieces = vec![(rows.batch.clone(), rows.batch.get_array_memory_size())];
            while let Some((piece, guessed_bytes)) = pieces.pop() {
                let count = piece.num_rows();
                let item_bytes =
                    piece.columns().iter().map(item_count).sum::<usize>() * size_of::<Cell<'_>>();
                let has_many_items = item_bytes > ITEM_BYTES_MAX;
                let is_split = count > 1 && (guessed_bytes > 2 * FRAME_BYTES || has_many_items);
                let body = (!is_split).then(|| messages::rows(&piece)).transpose()?;
                match body {
                    Some(body) if body.len() <= FRAME_BYTES && !has_many_items => {
                        send(out, Tag::Rows, &body).await?
                    }
                    Some(mut body) if count == 1 && body.len() + item_bytes <= self.row_bytes_max => {
                        // The node makes room by the length of a message, and needs it for the items, too.
                        body.resize(body.len() + item_bytes, 0);
                        send(out, Tag::Rows, &body).await?;
                    }
                    Some(_) if count == 1 => {
                        let message = format!(
                            "a row exceeds the maximum of {} MiB, which is an eighth of ottla.query.process.memory",
                            self.row_bytes_max >> 20
                        );
                        return Err(QueryError::new(code::LIMIT, message));
                    }
                    _ => pieces.extend(
                        [piece.slice(count / 2, count - count / 2), piece.slice(0, count / 2)]
                            .map(|half| (half, guessed_bytes / 2)),
                    ),
                }
            }

            drop(rows);
            if question.is_endless() {
                send(out, Tag::Pause, &[]).await?;
                resumed.notified().await;
            }
        }
    }

    fn cluster(&self, logins: &Value, user: &str) -> Result<Arc<Cluster>> {
        let (mut clusters, key) = (self.clusters.lock(), format!("{logins} {user}"));
        if let Some(cluster) = clusters.get(&key) {
            return Ok(Arc::clone(cluster));
        }
        // Only the node can check permissions, so the queries of different users share no records.
        let sharing = if logins["has_quota"] == true { Sharing::None } else { Sharing::Login };
        let reads = ReadAccess {
            reads: self.reads.clone(),
            service: QUERY_SERVICE,
            rule: SharingRule::Fixed(sharing),
        };
        let source = || {
            Ok::<_, String>(Source {
                user: user.to_owned(),
                login: handover::read_login(&logins["login"])?.with_reads(reads),
                registry: handover::read_client(&logins["registry"])?,
                sql: handover::read_client(&logins["sql"])?,
                own_login: Some(handover::read_login(&logins["own"])?),
                masks: logins["masks"]
                    .as_str()
                    .unwrap_or_default()
                    .parse()
                    .map_err(|error: ottla_service::InvalidMasks| error.to_string())?,
            })
        };
        let source = source().map_err(|error| {
            QueryError::new(
                code::CONNECTION,
                format!("the query process cannot connect to its node: {error}"),
            )
        })?;
        Ok(Arc::clone(clusters.entry(key).or_insert_with(|| Arc::new(Cluster::new(source)))))
    }
}

/// The items of arrays and the fields of records, at any depth.
fn item_count(column: &ArrayRef) -> usize {
    let with_items = |part: &ArrayRef| part.len() + item_count(part);
    match (column.as_list_opt::<i32>(), column.as_struct_opt()) {
        (Some(lists), _) => {
            let [first, end] = [0, lists.len()].map(|index| lists.value_offsets()[index] as usize);
            with_items(&lists.values().slice(first, end - first))
        }
        (_, Some(records)) => records.columns().iter().map(with_items).sum(),
        _ => 0,
    }
}

async fn send(out: &mut WriteHalf<'_>, tag: Tag, body: &[u8]) -> Result<()> {
    messages::write(out, tag, body)
        .await
        .map_err(|error| QueryError::new(code::CONNECTION, error.to_string()))
}
