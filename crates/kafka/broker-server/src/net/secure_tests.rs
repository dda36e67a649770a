//! Clients of listeners with TLS and SASL, over sockets of this machine.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ottla_broker::gates::RequestMemory;
use ottla_broker::security::{ListenerSecurity, NodeLogins};
use ottla_broker::testing::Rig;
use ottla_config::{Endpoint, ListenerName, SecurityProtocol, ServerConfig};
use ottla_link::{
    CallError, Connection, ConnectionError, ConnectionSettings, Login, LoginCredentials, Security, Transport,
    negotiate,
};
use ottla_sasl::{Credentials, Mechanism};
use ottla_tls::TlsSettings;
use ottla_wire::Versions;
use ottla_wire::api::metadata::MetadataRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};

use super::{ConnectionOptions, ConnectionTask};

const LIMIT: Duration = Duration::from_secs(30);
const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../base/tls/tests/stores");
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

struct Scene {
    rig: Rig,
    security: Arc<ListenerSecurity>,
    stop: watch::Sender<bool>,
}

impl Scene {
    /// A node with a listener IN that uses this protocol.
    fn new(protocol: SecurityProtocol, more: &str) -> Self {
        let rig = Rig::new();
        let name = protocol.name();
        let file = format!(
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=/data\n\
             listeners=OWN://:9091,IN://:9092,CONTROLLER://:9093\ninter.broker.listener.name=OWN\n\
             listener.security.protocol.map=OWN:PLAINTEXT,IN:{name},CONTROLLER:PLAINTEXT\n\
             ssl.keystore.type=PEM\nssl.keystore.location={STORES}/server.pem\n\
             ssl.truststore.type=PEM\nssl.truststore.location={STORES}/ca.pem\n\
             connection.failed.authentication.delay.ms=0\n{more}"
        );
        let config = ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap();
        let endpoint = Endpoint {
            listener: ListenerName::new("IN").unwrap(),
            security_protocol: protocol,
            host: None,
            port: 9092,
        };
        let security =
            ListenerSecurity::new(&config, &endpoint, &rig.broker.metadata, &rig.broker.identities).unwrap();
        Self { rig, security: Arc::new(security), stop: watch::channel(false).0 }
    }

    fn with_users(protocol: SecurityProtocol) -> Self {
        Self::new(
            protocol,
            &format!(
                "sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\nlistener.name.in.plain.sasl.jaas.config={PLAIN} user_ann=\"right\";\n\
                 listener.name.in.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;\n"
            ),
        )
    }

    /// A client's socket, and the node's record of the connection.
    async fn open(&self) -> (TcpStream, Arc<ottla_broker::request::Connection>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, address) = listener.accept().await.unwrap();
        let endpoint =
            Arc::clone(&self.rig.context(ottla_wire::api::ApiKey::ApiVersions, 3).connection.endpoint);
        let connection =
            ottla_broker::request::Connection::new(endpoint, ottla_wire::api::Listener::Broker, address);
        let connection = Arc::new(connection);
        let options = ConnectionOptions {
            request_bytes_max: 10 << 20,
            idle_max: None,
            memory: RequestMemory::new(0),
            linger: Arc::default(),
        };
        let task =
            ConnectionTask::new(Arc::clone(&self.rig.broker), Arc::clone(&connection), stream, options);
        tokio::spawn(task.protected(&self.security).unwrap().run(self.stop.subscribe()));
        (client, connection)
    }

    /// Connects, sends a request, and returns the client's principal.
    async fn connect(&self, security: &Security) -> Result<String, CallError> {
        let (stream, known) = self.open().await;
        let stream = security.encrypt(Box::new(stream) as Box<dyn Transport>, "localhost").await?;
        let settings = ConnectionSettings {
            client_id: "test".into(),
            in_flight_max: 5,
            response_bytes_max: 1 << 20,
            idle: None,
            lost: Arc::new(Notify::new()),
        };
        let connection = Connection::start(stream, settings);
        negotiate(&connection, LIMIT).await?;
        security.log_in(&connection, "localhost", LIMIT).await?;
        let answer = connection.call(&MetadataRequest::default(), Versions::ALL, LIMIT).await?;
        assert!(answer.cluster_id.is_some());
        Ok(known.principal().to_string())
    }
}

fn tls() -> TlsSettings {
    TlsSettings {
        truststore_type: "PEM".to_owned(),
        truststore_location: Some(format!("{STORES}/ca.pem")),
        endpoint_identification_algorithm: "https".to_owned(),
        ..TlsSettings::default()
    }
}

fn login(password: &str) -> Option<Login> {
    let credentials = Credentials::Password { username: "ann".to_owned(), password: password.into() };
    Some(Login { mechanism: Mechanism::Plain, credentials: LoginCredentials::Fixed(credentials) })
}

#[tokio::test]
async fn tls_without_and_with_a_certificate() {
    let scene = Scene::new(SecurityProtocol::Ssl, "ssl.client.auth=requested\n");
    let anonymous = Security::new(Some(tls()), None).unwrap();
    assert_eq!(scene.connect(&anonymous).await.unwrap(), "User:ANONYMOUS");
    let known = TlsSettings {
        keystore_type: "PEM".to_owned(),
        keystore_location: Some(format!("{STORES}/server.pem")),
        ..tls()
    };
    let known = Security::new(Some(known), None).unwrap();
    assert_eq!(scene.connect(&known).await.unwrap(), "User:CN=server,OU=Streams,O=Example\\, Inc.,C=DE");
}

#[tokio::test]
async fn node_shows_its_renewed_certificate() {
    let config = |keystore: &str| {
        let file = format!(
            "process.roles=broker\nnode.id=2\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=localhost:9093\nlisteners=IN://:9092\ninter.broker.listener.name=IN\n\
             listener.security.protocol.map=IN:SSL,CONTROLLER:SSL\nssl.keystore.type=PEM\nssl.keystore.location={STORES}/{keystore}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={STORES}/ca.pem"
        );
        ServerConfig::from_properties("server.properties", file.as_bytes()).unwrap()
    };
    let scene = Scene::new(SecurityProtocol::Ssl, "ssl.client.auth=required\n");
    let logins = NodeLogins::new(&config("own.pem")).unwrap();
    let in_use = [logins.brokers.clone(), logins.controllers.clone()];
    for (keystore, is_trusted) in [("own.pem", false), ("server.pem", true), ("missing.pem", true)] {
        logins.reload(&config(keystore));
        for security in &in_use {
            assert_eq!(scene.connect(security).await.is_ok(), is_trusted, "{keystore}");
        }
    }
}

#[tokio::test]
async fn request_that_comes_with_the_end_of_tls() {
    let scene = Scene::new(SecurityProtocol::Ssl, "");
    let (stream, _) = scene.open().await;
    let security = Security::new(Some(tls()), None).unwrap();
    let mut stream = security.encrypt(Box::new(stream) as Box<dyn Transport>, "localhost").await.unwrap();
    scene.rig.create_topic(1);
    // The node's task runs on this thread, so it reads both at once.
    stream.write_all(&super::tests::produce(0)).await.unwrap();
    stream.shutdown().await.unwrap();
    let _ = stream.read_to_end(&mut Vec::new()).await;
    assert_eq!(scene.rig.partition(0).high_watermark().0, 1);
}

#[tokio::test]
async fn plain_login_over_tls_and_without() {
    for (protocol, tls) in [(SecurityProtocol::SaslPlaintext, None), (SecurityProtocol::SaslSsl, Some(tls()))]
    {
        let scene = Scene::with_users(protocol);
        let right = Security::new(tls.clone(), login("right")).unwrap();
        assert_eq!(scene.connect(&right).await.unwrap(), "User:ann");
        let wrong = Security::new(tls, login("wrong")).unwrap();
        let Err(CallError::Connection(ConnectionError::Authentication(reason))) = scene.connect(&wrong).await
        else {
            panic!()
        };
        assert_eq!(reason, "Authentication failed: Invalid username or password");
    }
}

#[tokio::test]
async fn unsigned_token_login() {
    let scene = Scene::with_users(SecurityProtocol::SaslPlaintext);
    let part = |text: &str| BASE64_URL_SAFE_NO_PAD.encode(text);
    let token = format!("{}.{}.", part("{\"alg\":\"none\"}"), part("{\"sub\":\"bob\",\"exp\":99999999999}"));
    let credentials =
        LoginCredentials::Fixed(Credentials::Bearer { token: token.into(), extensions: Default::default() });
    let security =
        Security::new(None, Some(Login { mechanism: Mechanism::Oauthbearer, credentials })).unwrap();
    assert_eq!(scene.connect(&security).await.unwrap(), "User:bob");
}

#[tokio::test]
async fn disabled_mechanism_is_refused() {
    let scene = Scene::with_users(SecurityProtocol::SaslPlaintext);
    let scram = Login { mechanism: "SCRAM-SHA-256".parse().unwrap(), ..login("right").unwrap() };
    let refused = scene.connect(&Security::new(None, Some(scram)).unwrap()).await.unwrap_err();
    assert!(refused.to_string().ends_with("it offers PLAIN, OAUTHBEARER"), "{refused}");
}

#[tokio::test]
async fn requests_before_the_login_close_the_connection() {
    let scene = Scene::with_users(SecurityProtocol::SaslPlaintext);
    let refused = scene.connect(&Security::default()).await.unwrap_err();
    assert!(matches!(refused, CallError::Connection(ConnectionError::ClosedByNode)), "{refused}");
}

#[tokio::test]
async fn client_without_tls_is_disconnected() {
    let scene = Scene::new(SecurityProtocol::Ssl, "");
    let (mut client, _) = scene.open().await;
    client.write_all(&[0, 0, 0, 20, 0, 18, 0, 3]).await.unwrap();
    let mut answer = Vec::new();
    client.read_to_end(&mut answer).await.unwrap();
    // An alert, if anything.
    assert!(answer.is_empty() || answer[0] == 0x15, "{answer:?}");
}
