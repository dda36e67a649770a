//! Checks configuration files and formatted directories, each with one thing that is wrong.

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use ottla_broker_server::Node;
use ottla_config::Written;
use ottla_quorum::storage::{Formatter, random_bytes};
use ottla_record::Timestamp;
use tempfile::TempDir;

use super::*;

const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// A formatted directory and its node's file.
struct Rig {
    dir: TempDir,
    text: String,
}

impl Rig {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
             controller.quorum.voters=1@127.0.0.1:9093\nlog.dirs={}\n",
            dir.path().join("data").display()
        );
        let rig = Self { dir, text };
        rig.format(&rig.text, CLUSTER_ID);
        rig
    }

    fn format(&self, text: &str, cluster_id: &str) {
        let config = ServerConfig::from_properties("server.properties", text.as_bytes()).unwrap();
        let formatter = Formatter::for_config(&config, cluster_id).unwrap();
        formatter.run(&RealDisk, Timestamp(1), &mut random_bytes, &mut |_| ()).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The findings with further lines in the file.
    fn check(&self, more: &str) -> Findings {
        let file = self.path("server.properties");
        fs::write(&file, format!("{}{more}", self.text)).unwrap();
        let mut findings = Findings::default();
        check(file.to_str().unwrap(), [], &|_| None, &mut findings);
        findings
    }

    /// Checks that exactly one thing stops the node, which begins with this text.
    fn check_stop(&self, more: &str, expected: &str) {
        let findings = self.check(more);
        let [stop] = findings.stops() else { panic!("{more}: {findings:?}") };
        assert!(stop.contains(expected), "{more}: {stop}");
    }

    fn start(&self) -> Node {
        let written = Written::from_file("server.properties", self.text.as_bytes()).unwrap();
        let config = ServerConfig::from_written(&written).unwrap();
        let clock = Arc::new(SystemClock::new());
        Node::start(NodeOptions { written, config, disk: Arc::new(RealDisk), clock, loggers: Arc::default() })
            .unwrap()
    }
}

/// All files below a directory with their contents.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        }
        found.insert(path.clone(), fs::read(&path).unwrap_or_default());
    }
    found
}

#[test]
fn node_that_passes_starts_and_nothing_has_changed() {
    let rig = Rig::new();
    let before = contents(&rig.path("data"));
    let findings = rig.check("");
    assert!(findings.stops().is_empty() && findings.differences().is_empty(), "{findings:?}");
    assert_eq!(contents(&rig.path("data")), before);

    let node = rig.start();
    let findings = rig.check("");
    assert!(findings.stops().is_empty(), "{findings:?}");
    let mut out = Vec::new();
    findings.write(&mut out).unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains(&format!("as process {}", std::process::id())), "{out}");
    assert!(out.contains("Node 1 of cluster AAAAAAAAAAAAAAAAAAAAAQ, metadata.version 4.3-IV0."), "{out}");
    node.shutdown();
    assert!(rig.check("").stops().is_empty());
    rig.start().shutdown();
}

#[test]
fn invalid_values_are_named_together() {
    let findings = Rig::new().check("node.id=one\nnum.io.threads=many\nlog.dir.typo=1\n");
    assert!(findings.stops().len() >= 2, "{findings:?}");
    let findings = Rig::new().check("log.retention.ms=0\ngroup.coordinator.rebalance.protocols=consumer\n");
    assert_eq!(findings.stops().len(), 2, "{findings:?}");
}

#[test]
fn unsupported_features_stop_the_node() {
    let rig = Rig::new();
    rig.check_stop(
        "authorizer.class.name=org.example.Authorizer\n",
        "authorizer.class.name: org.example.Authorizer",
    );
    rig.check_stop("create.topic.policy.class.name=org.example.Policy\n", "create.topic.policy.class.name: ");
    rig.check_stop(
        "remote.log.storage.system.enable=true\nremote.log.metadata.manager.listener.name=PLAINTEXT\n\
         remote.log.storage.manager.class.name=x\n",
        "remote.log.storage.system.enable: ",
    );
    rig.check_stop(
        "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.2:0,CONTROLLER://127.0.0.1:0\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT\n",
        "sasl.enabled.mechanisms has GSSAPI, but",
    );
}

#[test]
fn missing_key_store_stops_the_node() {
    let findings = Rig::new().check(
        "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.2:0,CONTROLLER://127.0.0.1:0\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\n\
         ssl.keystore.location=/no/such/store.jks\nssl.keystore.password=secret\n",
    );
    assert!(findings.stops()[0].contains("/no/such/store.jks"), "{findings:?}");
}

#[test]
fn ignored_keys_make_a_difference() {
    let findings = Rig::new().check(
        "metric.reporters=org.example.Reporter\nconfluent.balancer.enable=true\nqueued.max.requests=9\n\
         sasl.server.callback.handler.class=org.example.Handler\n",
    );
    assert!(findings.stops().is_empty(), "{findings:?}");
    for expected in [
        "metric.reporters has no effect here: ",
        "unknown setting confluent.balancer.enable: nothing here reads it",
        "queued.max.requests has no effect here: leave it",
        "sasl.server.callback.handler.class has no effect here: clients",
    ] {
        assert!(
            findings.differences().iter().any(|line| line.contains(expected)),
            "{expected}: {findings:?}"
        );
    }
}

#[test]
fn directories_must_be_those_of_the_node() {
    let rig = Rig::new();
    let data = rig.path("data");
    let with = |name: &str| format!("log.dirs={},{}\n", data.display(), rig.path(name).display());
    rig.check_stop(&with("missing"), "missing does not exist: mount its disk");
    fs::write(rig.path("file"), "").unwrap();
    rig.check_stop(&with("file"), "file is not a directory");
    fs::create_dir(rig.path("empty")).unwrap();
    rig.check_stop(&with("empty"), "empty is not formatted, since it has no meta.properties");
    fs::create_dir(rig.path("other")).unwrap();
    let other = format!("{}log.dirs={}\n", rig.text, rig.path("other").display());
    rig.format(&other, "BBBBBBBBBBBBBBBBBBBBBQ");
    rig.check_stop(&with("other"), "Invalid cluster.id in: ");
    rig.check_stop(
        "node.id=2\ncontroller.quorum.voters=2@127.0.0.1:9093\n",
        "Stored node id 1 doesn't match",
    );
}

#[test]
fn ports_in_use_stop_the_node_only_while_it_is_stopped() {
    let rig = Rig::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0\n");
    rig.check_stop(&listeners, "; stop that program, or change `listeners`");
    let node = rig.start();
    assert!(rig.check(&listeners).stops().is_empty());
    node.shutdown();
}

#[test]
fn missing_file_is_named() {
    let mut findings = Findings::default();
    check("/no/such/server.properties", [], &|_| None, &mut findings);
    assert!(
        findings.stops()[0].starts_with("cannot read the configuration file /no/such/server.properties: ")
    );
}
