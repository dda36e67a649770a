//! Databases from Debian's packages, each with its own port and folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};

use crate::files::{copy, renew};
use crate::process::{execute_ok, until, until_within};
use crate::{Server, install, ports, run};

const POSTGRES: &str = "/usr/lib/postgresql/15/bin";

/// The file with the statements that MariaDB runs at each start.
const FIRST: &str = "first.sql";

/// A running database. It ends when dropped.
#[derive(Debug)]
pub struct Database {
    client: DatabaseClient,
    dir: PathBuf,
    /// Further arguments of the server.
    options: Vec<String>,
    server: Option<Server>,
}

/// Runs statements in a database, also while another thread kills and starts it.
#[derive(Debug, Clone, Copy)]
pub struct DatabaseClient {
    kind: Kind,
    port: u16,
}

/// Which database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// PostgreSQL 15.
    Postgres,
    /// MariaDB.
    MariaDb,
}

impl Database {
    /// Starts an empty server with the database `shop`. Installs it if it is missing.
    pub fn start(kind: Kind) -> anyhow::Result<Self> {
        let mut database = Self::without_data(kind)?;
        renew(&database.dir)?;
        match kind {
            Kind::Postgres => create_postgres(&database.dir)?,
            Kind::MariaDb => create_mariadb(&database.dir)?,
        }
        database.start_again()?;
        execute_ok(database.client.command(""), "create database shop;")?;
        Ok(database)
    }

    /// Another server with a copy of the data of this stopped one, which costs a tenth of an empty server. It is not started.
    pub fn duplicate(&self) -> anyhow::Result<Self> {
        ensure!(self.server.is_none(), "the database still runs");
        let mut database = Self::without_data(self.client.kind)?;
        database.options.clone_from(&self.options);
        copy(&self.dir, &database.dir)?;
        Ok(database)
    }

    fn without_data(kind: Kind) -> anyhow::Result<Self> {
        let [port] = ports::free()?;
        // PostgreSQL refuses to run as root, and other users may not have access to the work directory.
        let dir = std::env::temp_dir().join(format!("ottla-database-{}-{port}", std::process::id()));
        Ok(Self { client: DatabaseClient { kind, port }, dir, options: Vec::new(), server: None })
    }

    /// Gives the server these arguments from its next start on.
    pub fn add_options(&mut self, options: &[&str]) {
        self.options.extend(options.iter().map(|option| (*option).to_owned()));
    }

    /// The server's data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Starts the server on its data, and returns when it runs statements.
    pub fn start_again(&mut self) -> anyhow::Result<()> {
        let DatabaseClient { kind, port } = self.client;
        let mut command = match kind {
            Kind::Postgres => postgres(&self.dir, port),
            Kind::MariaDb => mariadb(&self.dir, port),
        };
        command.args(&self.options);
        self.server = Some(Server::start(command, port, &self.dir.join("log"))?);
        until(|| Ok(self.client.command("").output()?.status.success()))
    }

    /// Shuts the server down as a service manager does: PostgreSQL in its fast mode.
    ///
    /// # Errors
    ///
    /// It still runs after `timeout`.
    pub fn stop_within(&mut self, timeout: Duration) -> anyhow::Result<()> {
        let server = self.server.as_mut().context("the database does not run")?;
        let signal = if self.client.kind == Kind::Postgres { "-INT" } else { "-TERM" };
        run(Command::new("kill").args([signal, &server.pid().to_string()]))?;
        until_within(timeout, || Ok(!server.is_running()?))?;
        self.server = None;
        Ok(())
    }

    /// Kills all processes of the server.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        let server = self.server.take().context("the database does not run")?;
        let pid = server.pid();
        let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
        server.kill()?;
        for child in children.split_whitespace() {
            // It may have ended by itself.
            Command::new("kill").args(["-KILL", child]).stderr(Stdio::null()).status()?;
        }
        // A new PostgreSQL does not start before the processes of the old one have let go of its memory.
        let has_ended = |child: &str| {
            let status = fs::read_to_string(format!("/proc/{child}/status"));
            status.map_or(true, |status| status.contains("State:\tZ"))
        };
        until(|| Ok(children.split_whitespace().all(has_ended)))
    }

    /// A client for another thread.
    pub fn client(&self) -> DatabaseClient {
        self.client
    }

    /// Runs statements in the database `shop`.
    pub fn run(&self, statements: &str) -> anyhow::Result<String> {
        self.client.run(statements)
    }

    /// The address as settings of a Debezium connector.
    pub fn settings(&self) -> Vec<String> {
        let user = if self.client.kind == Kind::Postgres { "postgres" } else { "root" };
        let mut settings = vec![
            "database.hostname=127.0.0.1".to_owned(),
            format!("database.port={}", self.client.port),
            format!("database.user={user}"),
            "database.password=secret".to_owned(),
        ];
        if self.client.kind == Kind::Postgres {
            settings.push("database.dbname=shop".to_owned());
        }
        settings
    }

    /// The address as settings of a JDBC sink.
    pub fn jdbc_settings(&self) -> Vec<String> {
        let (protocol, user) = match self.client.kind {
            Kind::Postgres => ("postgresql", "postgres"),
            Kind::MariaDb => ("mariadb", "root"),
        };
        vec![
            format!("connection.url=jdbc:{protocol}://127.0.0.1:{}/shop", self.client.port),
            format!("connection.username={user}"),
            "connection.password=secret".to_owned(),
        ]
    }
}

impl DatabaseClient {
    /// Runs statements in the database `shop`.
    pub fn run(&self, statements: &str) -> anyhow::Result<String> {
        Ok(execute_ok(self.command("shop"), statements)?.stdout)
    }

    /// The server's port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The database's own client, which reads statements and prints only values. `database` may be empty.
    pub fn command(&self, database: &str) -> Command {
        let port = self.port.to_string();
        let mut client;
        match self.kind {
            Kind::Postgres => {
                let database = if database.is_empty() { "postgres" } else { database };
                client = Command::new(format!("{POSTGRES}/psql"));
                client.args([
                    "-X",
                    "-q",
                    "-t",
                    "-A",
                    "-v",
                    "ON_ERROR_STOP=1",
                    "-h",
                    "127.0.0.1",
                    "-p",
                    &port,
                ]);
                client.args(["-U", "postgres", "-d", database]);
            }
            Kind::MariaDb => {
                client = Command::new("mariadb");
                client.args([
                    "--no-defaults",
                    "-N",
                    "-B",
                    "-h",
                    "127.0.0.1",
                    "-P",
                    &port,
                    "-u",
                    "root",
                    "-psecret",
                ]);
                client.args(Some(database).filter(|name| !name.is_empty()));
            }
        }
        client
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // The remaining files are in the system's temporary directory.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

fn create_postgres(dir: &Path) -> anyhow::Result<()> {
    install::packages_unless(|| Path::new(POSTGRES).join("initdb").exists(), &["postgresql-15"])?;
    run(Command::new("chown").arg("postgres").arg(dir))?;
    let mut initdb = as_postgres("initdb", dir);
    initdb.args(["-A", "trust", "-U", "postgres"]);
    execute_ok(initdb, "").map(drop)
}

fn as_postgres(program: &str, dir: &Path) -> Command {
    // `setpriv` replaces itself with the program, so that signals reach the database.
    let mut command = Command::new("setpriv");
    command.args(["--reuid=postgres", "--regid=postgres", "--init-groups", "--"]);
    command.arg(format!("{POSTGRES}/{program}"));
    command.arg("-D").arg(dir.join("data")).current_dir(dir);
    command
}

fn postgres(dir: &Path, port: u16) -> Command {
    let mut postgres = as_postgres("postgres", dir);
    postgres.args(["-p", &port.to_string(), "-c", "wal_level=logical", "-c", "listen_addresses=127.0.0.1"]);
    // Each connector has a slot, a process that sends the log, and several connections.
    for limit in ["max_replication_slots=200", "max_wal_senders=400", "max_connections=600"] {
        postgres.args(["-c", limit]);
    }
    postgres.arg("-c").arg(format!("unix_socket_directories={}", dir.display()));
    postgres
}

fn create_mariadb(dir: &Path) -> anyhow::Result<()> {
    let packages = ["mariadb-server-core", "mariadb-client-core"];
    install::packages_unless(|| Path::new("/usr/sbin/mariadbd").exists(), &packages)?;
    let data = dir.join("data");
    let mut create = Command::new("mariadb-install-db");
    create.args([
        "--no-defaults",
        "--user=root",
        "--auth-root-authentication-method=normal",
        "--skip-test-db",
    ]);
    create.arg(format!("--datadir={}", data.display())).arg(own_tmpdir(dir));
    execute_ok(create, "")?;
    // The server expects one statement per line.
    let statements = "create or replace user root@'127.0.0.1' identified by 'secret';\n\
                      grant all on *.* to root@'127.0.0.1' with grant option;\n";
    fs::write(dir.join(FIRST), statements).context("cannot write the first statements")
}

/// A server that starts deletes all temporary tables in this directory, which crashes another server that has them open.
fn own_tmpdir(dir: &Path) -> String {
    format!("--tmpdir={}", dir.display())
}

fn mariadb(dir: &Path, port: u16) -> Command {
    let mut mariadb = Command::new("/usr/sbin/mariadbd");
    mariadb.args([
        "--no-defaults",
        "--user=root",
        "--bind-address=127.0.0.1",
        "--skip-name-resolve",
        "--server-id=1",
    ]);
    mariadb.args(["--log-bin=binlog", "--binlog-format=ROW", "--binlog-row-metadata=FULL"]);
    mariadb
        .arg(format!("--port={port}"))
        .arg(format!("--datadir={}", dir.join("data").display()))
        .arg(own_tmpdir(dir))
        .arg(format!("--socket={}", dir.join("socket").display()));
    mariadb.arg(format!("--init-file={}", dir.join(FIRST).display()));
    mariadb
}
