//! The log of a node, which also tells when the console, streaming SQL and connectors start, and the error of a second node on the
//! same directory.

use std::fs;
use std::io::{self, BufRead, BufReader, Lines, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

const OTTLA: &str = env!("CARGO_BIN_EXE_ottla");

/// Formats a directory and writes the configuration of its node, with further keys.
fn formatted(directory: &Path, more: &str) -> io::Result<PathBuf> {
    let file = directory.join("server.properties");
    let configuration = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\ncontroller.quorum.voters=1@127.0.0.1:9093\n\
         log.dirs={}\n{more}",
        directory.join("data").display()
    );
    fs::write(&file, configuration)?;
    let format = ["storage", "format", "--cluster-id", "5L6g3nShT-eMCtK--X86sw", "--config"];
    let formatted = Command::new(OTTLA).args(format).arg(&file).output()?;
    assert!(formatted.status.success(), "{formatted:?}");
    Ok(file)
}

struct Node {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
    log: Vec<String>,
}

impl Node {
    /// Starts a node and waits until it serves clients.
    fn start(file: &Path) -> io::Result<Self> {
        let mut command = Command::new(OTTLA);
        command.arg("server").arg(file).env_remove("OTTLA_LOG").stdout(Stdio::piped());
        let mut process = command.spawn()?;
        let output = BufReader::new(process.stdout.take().expect("a pipe")).lines();
        let mut node = Self { process, output, log: Vec::new() };
        while !node.log.last().is_some_and(|line| line.contains("Kafka Server started")) {
            let line = node.output.next().expect("the node has not ended")?;
            node.log.push(line);
        }
        Ok(node)
    }

    /// The first line of the log with this text. Waits until the node has written it.
    fn line_with(&mut self, text: &str) -> io::Result<String> {
        loop {
            if let Some(line) = self.log.iter().find(|line| line.contains(text)) {
                return Ok(line.clone());
            }
            let line = self.output.next().expect("the node has not ended")?;
            self.log.push(line);
        }
    }

    fn address_of(&mut self, listener: &str) -> io::Result<String> {
        let line = self.line_with(&format!("listener=\"{listener}\""))?;
        let (_, address) = line.split_once("address=").expect("an address");
        Ok(address.trim().to_owned())
    }

    fn create_topic(&mut self, name: &str, partitions: &str) -> io::Result<()> {
        let address = self.address_of("PLAINTEXT")?;
        let create = ["topics", "--create", "--topic", name, "--partitions", partitions];
        run(create.into_iter().chain(["--bootstrap-server", address.as_str()]), "").map(drop)
    }

    /// Stops the node and returns its whole log.
    fn stop(mut self) -> io::Result<Vec<String>> {
        kill_process(Pid::from_child(&self.process), Signal::TERM)?;
        for line in self.output {
            self.log.push(line?);
        }
        assert!(self.process.wait()?.success(), "{:#?}", self.log);
        Ok(self.log)
    }
}

/// Runs a tool with this standard input, and returns its output.
fn run<'a>(arguments: impl IntoIterator<Item = &'a str>, input: &str) -> io::Result<String> {
    let mut tool = Command::new(OTTLA);
    tool.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = tool.spawn()?;
    process.stdin.take().expect("a pipe").write_all(input.as_bytes())?;
    let output = process.wait_with_output()?;
    assert!(output.status.success(), "{output:?}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Gets a page as a browser does.
fn get(address: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "GET / HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

#[test]
fn console_starts_with_its_first_request() -> io::Result<()> {
    let directory = TempDir::new()?;
    let file = formatted(directory.path(), "ottla.console.listener=127.0.0.1:0\n")?;
    let mut node = Node::start(&file)?;
    node.address_of("console")?;
    let log = node.stop()?;
    assert!(!log.iter().any(|line| line.contains("console has started")), "{log:#?}");

    let mut node = Node::start(&file)?;
    let page = get(&node.address_of("console")?)?;
    assert!(page.contains("200 OK"), "{page}");
    node.line_with("console has started")?;
    node.stop().map(drop)
}

#[test]
fn sql_queries_go_on_after_a_restart_without_a_request() -> io::Result<()> {
    let directory = TempDir::new()?;
    let more = "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n\
                transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
                transaction.state.log.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n\
                ottla.sql.listener=127.0.0.1:0\n";
    let file = formatted(directory.path(), more)?;
    let mut node = Node::start(&file)?;
    let server = format!("http://{}", node.address_of("streaming SQL")?);
    let statements = "CREATE STREAM a (text VARCHAR) WITH (KAFKA_TOPIC='a', PARTITIONS=1, VALUE_FORMAT='JSON'); \
                      CREATE STREAM b AS SELECT UCASE(text) AS text FROM a;";
    run(["sql", "--server", server.as_str(), "--execute", statements], "")?;
    node.stop()?;

    let mut node = Node::start(&file)?;
    node.line_with("streaming SQL has started")?;
    let address = node.address_of("PLAINTEXT")?;
    let client = |tool, topic| [tool, "--bootstrap-server", address.as_str(), "--topic", topic];
    run(client("console-producer", "a"), "{\"TEXT\":\"hello\"}\n")?;
    let limits = ["--from-beginning", "--max-messages", "1", "--timeout-ms", "60000"];
    let result = run(client("console-consumer", "B").into_iter().chain(limits), "")?;
    assert!(result.starts_with("{\"TEXT\":\"HELLO\"}\n"), "{result}");
    node.stop().map(drop)
}

#[test]
fn connectors_go_on_after_a_crash_without_a_request() -> io::Result<()> {
    let directory = TempDir::new()?;
    let more = "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n\
                transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
                transaction.state.log.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n\
                ottla.connect.listener=127.0.0.1:0\n";
    let file = formatted(directory.path(), more)?;
    let lines = directory.path().join("lines.txt");
    fs::write(&lines, "one\n")?;
    let read = |node: &mut Node, count| {
        let address = node.address_of("PLAINTEXT")?;
        let consumer =
            ["console-consumer", "--bootstrap-server", &address, "--topic", "lines", "--from-beginning"];
        let limits =
            ["--isolation-level", "read_committed", "--max-messages", count, "--timeout-ms", "60000"];
        run(consumer.into_iter().chain(limits), "")
    };

    let mut node = Node::start(&file)?;
    let worker = node.address_of("Kafka Connect")?;
    let source = format!("file={}", lines.display());
    let create =
        ["connector", "create", "a", "FileStreamSource", &source, "topic=lines", "--worker", &worker];
    run(create, "")?;
    assert!(read(&mut node, "1")?.starts_with("one\n"));
    kill_process(Pid::from_child(&node.process), Signal::KILL)?;
    node.process.wait()?;

    fs::write(&lines, "one\ntwo\nthree\n")?;
    let mut node = Node::start(&file)?;
    assert!(read(&mut node, "3")?.starts_with("one\ntwo\nthree\n"));
    node.stop().map(drop)
}

#[test]
fn log_length_does_not_grow_with_partitions() -> io::Result<()> {
    let directory = TempDir::new()?;
    let file = formatted(directory.path(), "")?;
    let mut node = Node::start(&file)?;
    node.create_topic("orders", "40")?;
    node.create_topic("__consumer_offsets", "50")?;
    node.stop()?;

    let log = Node::start(&file)?.stop()?;
    let loaded: Vec<&String> = log.iter().filter(|line| line.contains("logs are loaded")).collect();
    assert!(
        matches!(loaded[..], [line] if line.contains("logs=90 ") && line.contains("elapsed_ms=")),
        "{log:#?}"
    );
    assert!(log.len() < 20, "{log:#?}");
    Ok(())
}

#[test]
fn second_node_on_a_directory_names_the_first() -> io::Result<()> {
    let directory = TempDir::new()?;
    let file = formatted(directory.path(), "")?;
    let node = Node::start(&file)?;
    let second = Command::new(OTTLA).arg("server").arg(&file).env_remove("OTTLA_LOG").output()?;
    let said = String::from_utf8_lossy(&second.stderr).into_owned();
    let expected = format!(
        "a node already runs on {}, as process {}; stop that node first",
        directory.path().join("data").display(),
        node.process.id()
    );
    assert!(!second.status.success() && said.contains(&expected), "{said}");
    node.stop()?;
    Ok(())
}

/// Key and certificate are files of a provider, as in the Helm chart.
#[test]
fn expired_certificate_is_named_until_its_files_are_replaced() {
    let directory = TempDir::new().unwrap();
    let folder = directory.path().display();
    let issue = |year| {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        fs::write(format!("{folder}/tls.key"), key.serialize_pem()).unwrap();
        fs::write(format!("{folder}/tls.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
    };
    issue(2020);
    let keys = format!(
        "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT\nconfig.providers=files\n\
         config.providers.files.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\nssl.keystore.type=PEM\n\
         ssl.keystore.key=${{files:{folder}:tls.key}}\nssl.keystore.certificate.chain=${{files:{folder}:tls.crt}}\n\
         ottla.console.listener=https://127.0.0.1:0\n"
    );
    let file = formatted(directory.path(), &keys).unwrap();
    let client = format!("{folder}/client.properties");
    fs::write(
        &client,
        format!("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={folder}/tls.crt"),
    )
    .unwrap();
    let said = |words: &[&str]| {
        let output = Command::new(OTTLA).args(words).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let check = said(&["server", file.to_str().unwrap(), "--check"]);
    assert!(
        check.contains("stops connections:\n  SSL, console: ") && !check.contains("Nothing stops"),
        "{check}"
    );

    let mut node = Node::start(&file).unwrap();
    let [plain, encrypted, _] = ["PLAINTEXT", "SSL", "console"].map(|name| node.address_of(name).unwrap());
    let top = |more: &[&str]| said(&[&["top", "--interval", "1ms", "--bootstrap-server"][..], more].concat());
    let both = || [top(&[&plain]), top(&[&encrypted, "--command-config", &client])];
    let before = both();
    issue(2200);
    let after = both();
    let log = node.stop().unwrap();
    assert!(
        before[0].contains("tls.crt expired on 2020-01-01 at 00:00 UTC. Ports: SSL, console"),
        "{before:?}"
    );
    assert!(before[1].contains("the node's certificate has expired"), "{before:?}");
    assert!(
        after.iter().all(|page| page.contains("Brokers: 1") && !page.contains("certificate")),
        "{after:?}"
    );
    assert!(log.iter().any(|line| line.contains("ERROR") && line.contains("tls.crt expired")), "{log:#?}");
}

#[test]
fn removed_version_is_logged_with_client_and_remedy() -> io::Result<()> {
    let directory = TempDir::new()?;
    let mut node = Node::start(&formatted(directory.path(), "")?)?;
    let mut client = TcpStream::connect(node.address_of("PLAINTEXT")?)?;
    // The header of Fetch in version 3.
    client.write_all(b"\0\0\0\x12\0\x01\0\x03\0\0\0\x01\0\x08Telegraf")?;
    let line = node.line_with("connection closed")?;
    node.stop()?;
    assert!(line.contains("\"Telegraf\" sends Fetch version 3") && line.contains("kafka_version"), "{line}");
    Ok(())
}

#[test]
fn node_is_not_ready_before_its_services_have_their_ports() -> io::Result<()> {
    let directory = TempDir::new()?;
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let file = formatted(directory.path(), &format!("ottla.registry.listener={}\n", taken.local_addr()?))?;
    let socket = directory.path().join("notify");
    let supervisor = UnixDatagram::bind(&socket)?;
    supervisor.set_nonblocking(true)?;

    let ended = Command::new(OTTLA).arg("server").arg(file).env("NOTIFY_SOCKET", socket).output()?;

    assert!(String::from_utf8_lossy(&ended.stderr).contains("cannot start the schema registry"), "{ended:?}");
    assert_eq!(supervisor.recv(&mut [0; 64]).map_err(|error| error.kind()), Err(io::ErrorKind::WouldBlock));
    Ok(())
}
