//! Chooses the server of each view.
//!
//! The servers form one group, whose assignment is the list of its members. Each derives the same choice from that list, so a new view
//! needs no rebalance, and only the views of a server that comes or goes move.

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{Client, ClientConfig, ClientError, GroupMember, GroupMemberConfig};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use xxhash_rust::xxh3::xxh3_64;

use super::claim::heartbeat;
use super::topology::{Relatives, Topology, ViewBuild, topology};
use crate::tasks::ViewJob;

/// After this time without a heartbeat, the views of a server move.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) process: String,
    /// `HOST:PORT` of its HTTP port.
    pub(crate) address: String,
}

#[derive(Debug)]
pub(crate) struct Placement {
    own: Server,
    known: watch::Sender<Known>,
    /// When the coordinator last confirmed the list of servers.
    confirmed: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Known {
    servers: Vec<Server>,
    builds: Vec<ViewBuild>,
    /// It is computed when it is needed, since a starting server replays all statements.
    topology: OnceLock<Topology>,
}

impl Known {
    fn relatives(&self, build: &str) -> Option<&Relatives> {
        self.topology.get_or_init(|| topology(&self.builds)).get(build)
    }

    fn server_of(&self, build: &str) -> Option<&Server> {
        let family = &self.relatives(build)?.family.name;
        self.servers.iter().max_by_key(|server| xxh3_64(format!("{family} {}", server.process).as_bytes()))
    }
}

impl Placement {
    pub(crate) fn new(own: Server) -> Self {
        Self { own, known: watch::Sender::default(), confirmed: Mutex::default() }
    }

    pub(crate) fn set_builds(&self, builds: Vec<ViewBuild>) {
        self.known.send_modify(|known| {
            known.builds = builds;
            known.topology.take();
        });
    }

    pub(super) fn relatives(&self, build: &str) -> Option<Relatives> {
        self.known.borrow().relatives(build).cloned()
    }

    /// The server of a build, unless it is this one.
    pub(crate) fn remote_server(&self, build: &str) -> Option<Server> {
        self.known.borrow().server_of(build).filter(|server| server.process != self.own.process).cloned()
    }

    /// Whether a build writes its view's topic on this server.
    pub(super) fn has_writer(&self, job: &ViewJob) -> bool {
        let known = self.known.borrow();
        let build =
            known.builds.iter().find(|build| build.is_current && std::ptr::eq(&raw const *build.job, job));
        build.and_then(|build| known.server_of(&build.id)) == Some(&self.own)
    }

    pub(crate) fn other_servers(&self) -> Vec<Server> {
        self.known
            .borrow()
            .servers
            .iter()
            .filter(|server| server.process != self.own.process)
            .cloned()
            .collect()
    }

    /// Whether the group cannot have given this server's views to another one unnoticed.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.confirmed.lock().is_some_and(|time| time.elapsed() < SESSION_TIMEOUT)
    }

    /// Waits until this server has a build, or until it does not.
    pub(super) async fn until(&self, build: &str, is_here: bool) {
        let has =
            |known: &Known| known.server_of(build).is_some_and(|server| server.process == self.own.process);
        let _ = self.known.subscribe().wait_for(|known| has(known) == is_here).await;
    }

    /// Keeps this server in the group from its first view on. Never ends.
    pub(crate) async fn follow(&self, client: ClientConfig, group: &str) {
        let _ = self.known.subscribe().wait_for(|known| !known.builds.is_empty()).await;
        let client = Client::new(ClientConfig { request_timeout: SESSION_TIMEOUT / 2, ..client });
        let config = GroupMemberConfig {
            group_id: group.into(),
            group_instance_id: Some(self.own.process.as_str().into()),
            protocol_type: "ottla-views".into(),
            protocol: "servers".into(),
            session_timeout: SESSION_TIMEOUT,
        };
        let mut member = GroupMember::new(client.clone(), config);
        let mut failures = 0_u32;
        loop {
            if let Err(error) = self.join(&mut member).await {
                failures += 1;
                if failures > 100 && failures.is_power_of_two() {
                    tracing::warn!(%error, group, "this server cannot join the group that distributes the views");
                }
                sleep(RETRY).await;
                continue;
            }

            failures = 0;
            while let Ok(sent) = heartbeat(&mut member, &client, group).await {
                *self.confirmed.lock() = Some(sent);
                sleep(HEARTBEAT_INTERVAL).await;
            }
        }
    }

    async fn join(&self, member: &mut GroupMember) -> Result<(), ClientError> {
        let joined = member.join(format!("{} {}\n", self.own.process, self.own.address).into()).await?;
        let list: Bytes = joined.members.iter().flat_map(|(_, line)| line.clone()).collect();
        let list =
            member.sync(joined.members.into_iter().map(|(id, _)| (id, list.clone())).collect()).await?;

        let servers = parse_servers(&String::from_utf8_lossy(&list));
        if !servers.contains(&self.own) {
            // A static member gets its former assignment, which has its former address.
            let _ = timeout(SESSION_TIMEOUT, member.leave()).await;
            return Err(ottla_wire::ErrorCode::RebalanceInProgress.into());
        }
        self.known.send_modify(|known| known.servers = servers);
        Ok(())
    }
}

fn parse_servers(list: &str) -> Vec<Server> {
    let server = |(process, address): (&str, &str)| Server {
        process: process.to_owned(),
        address: address.to_owned(),
    };
    list.lines().filter_map(|line| line.split_once(' ')).map(server).collect()
}

#[cfg(test)]
mod tests {
    use super::super::topology::tests::build;
    use super::*;

    #[test]
    fn views_spread_and_only_those_of_a_lost_server_move() {
        let builds: Vec<_> = (0..300).map(|number| build(&format!("v{number} events"))).collect();
        let places = |list| {
            let known = Known { servers: parse_servers(list), builds: builds.clone(), ..Known::default() };
            builds.iter().map(|build| known.server_of(&build.id).unwrap().process.clone()).collect::<Vec<_>>()
        };

        let before = places("a a:1\nb b:1\nc c:1\n");
        for server in ["a", "b", "c"] {
            assert!((75..125).contains(&before.iter().filter(|place| *place == server).count()));
        }
        assert!(before.iter().zip(places("c c:1\na a:1\n")).all(|(old, new)| *old == new || old == "b"));
    }
}
