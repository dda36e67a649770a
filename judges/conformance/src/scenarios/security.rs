//! Clients of five projects log in by each mechanism, with and without TLS. ACLs and quotas apply, including those from
//! a directory of Apache Kafka. Nodes of both products log in to each other by certificates and passwords.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_rival::files::renew;
use ottla_rival::{Cluster, Node, Product, ports, run as run_tool};

use super::Scenario;
use super::failover::kill_nodes;
use crate::clients;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "security",
    about: "clients log in by each mechanism, with TLS and without; users, ACLs and quotas in a directory of Kafka still apply",
    is_of_our_tools: false,
    run,
};

/// The password of all users and stores; keytool requires six characters.
const PASSWORD: &str = "secret";

/// The addresses of the listeners with logins, and the folder of the key stores.
pub(super) struct Listeners {
    plain: String,
    pub(super) encrypted: String,
    certified: String,
    stores: PathBuf,
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let listeners = Listeners::new(&bed.work().join("nodes/security-stores"))?;
    let settings = listeners.settings();
    let settings: Vec<(&str, &str)> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
    let node = bed.fresh_with("security", &settings)?;
    report.check("users, ACLs and quotas are created", || prepare(bed, &node));
    // kafka-python takes a second for each refused password, since it retries.
    for client in bed.pick(&["confluent", "kafka-python"][..], &["confluent"][..]) {
        report.check(&format!("{client} logs in by each mechanism"), || {
            let mut python = bed.python("logins");
            python.arg(client).args([&listeners.plain, &listeners.encrypted]).arg(listeners.authority());
            execute_ok(python, "").map(drop)
        });
    }
    let go = clients::go(bed.work(), "logins")?;
    for client in ["franz-go", "kafka-go"] {
        report.check(&format!("{client} logs in by each mechanism"), || {
            let mut program = Command::new(&go);
            program.arg(client).args([&listeners.plain, &listeners.encrypted]).arg(listeners.authority());
            execute_ok(program, "").map(drop)
        });
    }
    report.check("the Java client logs in by each mechanism", || listeners.ask(bed, "mechanisms"));
    report.check("the Java client is known by its certificate", || listeners.ask(bed, "certificates"));
    drop(node);
    if bed.quick {
        return Ok(());
    }

    let mut first = Node::formatted_with(&bed.pair, Product::Kafka, "security-before", &settings)?;
    first.start()?;
    prepare(bed, &first)?;
    first.stop()?;
    let mut successor = first.successor_with(bed.subject, "security-after", &settings)?;
    successor.start()?;
    for (what, check) in [
        ("certificates", "users by their certificates"),
        ("rules", "SCRAM users and ACLs"),
        ("quotas", "quotas"),
    ] {
        report
            .check(&format!("{} on a directory of Kafka: {check}", bed.subject), || listeners.ask(bed, what));
    }
    successor.stop()?;

    let settings = listeners.settings_of_cluster();
    let settings: Vec<(&str, &str)> = settings.iter().map(|(key, value)| (*key, value.as_str())).collect();
    let kinds = [Product::Ottla, Product::Ottla, Product::Kafka];
    let user = format!("SCRAM-SHA-256=[name=node,password={PASSWORD}]");
    let cluster =
        Cluster::formatted_with(&bed.pair, kinds, "security-cluster", &settings, &["--add-scram", &user])?;
    kill_nodes(bed, report, cluster, "nodes that log in over TLS", 3)
}

fn prepare(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    let mut java = bed.java("Logins");
    java.arg("prepare").arg(node.bootstrap());
    execute_ok(java, "").map(drop)
}

/// Settings of a cluster whose brokers log in by SCRAM over TLS, and whose controllers by certificates. Creates their key
/// stores in `stores`. Also returns the user that `kafka-storage format --add-scram` must add.
pub(super) fn cluster_with_logins(stores: &Path) -> anyhow::Result<(Vec<(&'static str, String)>, String)> {
    let user = format!("SCRAM-SHA-256=[name=node,password={PASSWORD}]");
    Ok((Listeners::new(stores)?.settings_of_cluster(), user))
}

impl Listeners {
    /// Creates the key stores with the usual tools: keytool for the node, openssl for the client.
    pub(super) fn new(stores: &Path) -> anyhow::Result<Self> {
        renew(stores)?;
        let address = |port: u16| format!("127.0.0.1:{port}");
        let [plain, encrypted, certified] = ports::free()?.map(address);
        let keytool = |arguments: &[&str]| {
            let mut keytool = Command::new("keytool");
            run_tool(keytool.args(arguments).args(["-storepass", PASSWORD]).current_dir(stores))
        };
        let openssl =
            |arguments: &[&str]| run_tool(Command::new("openssl").args(arguments).current_dir(stores));
        let key = ["-keyalg", "RSA", "-keysize", "2048", "-validity", "3650", "-dname", "CN=node"];
        let names = ["-ext", "san=ip:127.0.0.1,dns:localhost", "-ext", "bc=ca:true"];
        let store = ["-genkeypair", "-alias", "node", "-keystore", "node.jks", "-storetype", "JKS"];
        keytool(&[&store[..], &key, &names, &["-keypass", PASSWORD]].concat())?;
        keytool(&["-exportcert", "-rfc", "-alias", "node", "-keystore", "node.jks", "-file", "node.pem"])?;
        openssl(&[
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-days",
            "3650",
            "-subj",
            "/CN=ann",
            "-keyout",
            "client.key",
            "-out",
            "client.pem",
        ])?;
        let export = ["pkcs12", "-export", "-inkey", "client.key", "-in", "client.pem", "-out", "client.p12"];
        openssl(&[&export[..], &["-passout", "pass:secret"]].concat())?;
        let trust = ["-importcert", "-noprompt", "-alias", "client", "-file", "client.pem"];
        keytool(&[&trust[..], &["-keystore", "clients.p12", "-storetype", "PKCS12"]].concat())?;
        let trust = ["-importcert", "-noprompt", "-alias", "node", "-file", "node.pem"];
        keytool(&[&trust[..], &["-keystore", "nodes.p12", "-storetype", "PKCS12"]].concat())?;
        Ok(Self { plain, encrypted, certified, stores: fs::canonicalize(stores)? })
    }

    pub(super) fn authority(&self) -> PathBuf {
        self.stores.join("node.pem")
    }

    /// Settings of a cluster with TLS: brokers log in by SCRAM, controllers by certificates.
    fn settings_of_cluster(&self) -> Vec<(&'static str, String)> {
        let store = |name: &str| self.stores.join(name).display().to_string();
        let login = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"node\" password=\"{PASSWORD}\";"
        );
        let text = str::to_owned;
        vec![
            ("listeners", text("SASL_SSL://127.0.0.1:PORT")),
            ("listener.security.protocol.map", text("CONTROLLER:SSL,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL")),
            ("inter.broker.listener.name", text("SASL_SSL")),
            ("sasl.enabled.mechanisms", text("SCRAM-SHA-256")),
            ("sasl.mechanism.inter.broker.protocol", text("SCRAM-SHA-256")),
            ("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config", login),
            ("listener.name.controller.ssl.client.auth", text("required")),
            ("ssl.keystore.type", text("JKS")),
            ("ssl.keystore.location", store("node.jks")),
            ("ssl.keystore.password", text(PASSWORD)),
            ("ssl.key.password", text(PASSWORD)),
            ("ssl.truststore.type", text("PKCS12")),
            ("ssl.truststore.location", store("nodes.p12")),
            ("ssl.truststore.password", text(PASSWORD)),
        ]
    }

    /// Settings of a node with a listener for each kind of login, beside the plaintext one where all clients are super
    /// users.
    pub(super) fn settings(&self) -> Vec<(&'static str, String)> {
        let Self { plain, encrypted, certified, stores } = self;
        let module = |name: &str| format!("org.apache.kafka.common.security.{name}");
        let users = format!("{} required user_ann=\"{PASSWORD}\";", module("plain.PlainLoginModule"));
        let scram = format!("{} required;", module("scram.ScramLoginModule"));
        let tokens = format!(
            "{} required unsecuredLoginStringClaim_sub=\"node\";",
            module("oauthbearer.OAuthBearerLoginModule")
        );
        let store = |name: &str| stores.join(name).display().to_string();
        let text = str::to_owned;
        vec![
            ("listeners", format!("SASL_PLAINTEXT://{plain},SASL_SSL://{encrypted},SSL://{certified}")),
            (
                "listener.security.protocol.map",
                text(
                    "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL",
                ),
            ),
            ("sasl.enabled.mechanisms", text("PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER")),
            ("listener.name.sasl_plaintext.plain.sasl.jaas.config", users.clone()),
            ("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", scram.clone()),
            ("listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", scram.clone()),
            ("listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config", tokens.clone()),
            ("listener.name.sasl_ssl.plain.sasl.jaas.config", users),
            ("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config", scram.clone()),
            ("listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config", scram),
            ("listener.name.sasl_ssl.oauthbearer.sasl.jaas.config", tokens),
            ("ssl.keystore.type", text("JKS")),
            ("ssl.keystore.location", store("node.jks")),
            ("ssl.keystore.password", text(PASSWORD)),
            ("ssl.key.password", text(PASSWORD)),
            ("ssl.truststore.type", text("PKCS12")),
            ("ssl.truststore.location", store("clients.p12")),
            ("ssl.truststore.password", text(PASSWORD)),
            ("listener.name.ssl.ssl.client.auth", text("required")),
            ("ssl.principal.mapping.rules", text("RULE:^CN=(.*?)$/$1/,DEFAULT")),
            ("authorizer.class.name", text("org.apache.kafka.metadata.authorizer.StandardAuthorizer")),
            ("super.users", text("User:ANONYMOUS")),
        ]
    }

    fn ask(&self, bed: &TestBed, what: &str) -> anyhow::Result<()> {
        let mut java = bed.java("Logins");
        java.arg(what).args([&self.plain, &self.encrypted, &self.certified]).arg(&self.stores);
        execute_ok(java, "").map(drop)
    }
}
