//! The database servers. Each seed has a source of its own; the copies of all seeds share a server, which gets no blows.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::files::{copy, see};
use ottla_rival::process::{Output, TIMEOUT, execute};
use ottla_rival::{Database, DatabaseClient, Kind};

/// Tests kill processes, never the machine, so nothing need reach the disk.
const POSTGRES_OPTIONS: &[&str] = &[
    "--fsync=off",
    "--full-page-writes=off",
    "--autovacuum=off",
    "--jit=off",
    "--hot-standby=off",
    "--shared-buffers=16MB",
    "--max-connections=80",
    "--max-wal-senders=10",
    "--max-replication-slots=10",
    "--max-prepared-transactions=2",
    "--restore-command=false",
];

const MARIADB_OPTIONS: &[&str] = &[
    "--debug-no-sync",
    "--innodb-flush-log-at-trx-commit=2",
    "--innodb-log-file-size=16M",
    "--innodb-buffer-pool-size=32M",
    "--innodb-buffer-pool-load-at-startup=0",
    "--innodb-stats-persistent=0",
    "--aria-pagecache-buffer-size=4M",
    "--key-buffer-size=1M",
    "--character-set-server=utf8mb4",
];

/// The encoding of `shop` would depend on the machine's locale.
const POSTGRES_SETUP: &str = r"
drop database shop;
create database shop template template0 encoding 'UTF8' locale 'C';
create role capture login superuser replication password 'secret';
\connect shop
create extension hstore;
create extension ltree;
create extension citext;
create type mood as enum ('sad', 'so, so', 'it''s fine');
create type pair as (n int, word text);
create domain amount as numeric(6,3);
";

/// The rights are those of the manual.
const MARIADB_SETUP: &str = "
alter database shop character set utf8mb4;
create database elsewhere;
create table elsewhere.filler (n int);
insert into elsewhere.filler values (0);
create user capture identified by 'secret';
grant select, reload, show databases, replication slave, replication client on *.* to capture;
";

/// What the seeds of one database share.
pub(super) struct Servers {
    kind: Kind,
    /// It is stopped.
    template: Database,
    copies: Database,
}

impl Servers {
    pub(super) fn start(kind: Kind) -> anyhow::Result<Self> {
        let mut template = Database::start(kind)?;
        let (setup, options) = match kind {
            Kind::Postgres => (POSTGRES_SETUP, POSTGRES_OPTIONS),
            Kind::MariaDb => (MARIADB_SETUP, MARIADB_OPTIONS),
        };
        Session { kind, client: template.client(), database: String::new() }.run(setup)?;
        template.stop_within(TIMEOUT)?;
        template.add_options(options);
        if kind == Kind::MariaDb {
            // The server shrinks its redo log, which each seed would else have to do.
            template.start_again()?;
            template.stop_within(TIMEOUT)?;
        }
        let mut copies = template.duplicate()?;
        copies.start_again()?;
        Ok(Self { kind, template, copies })
    }

    /// A new server, and sessions in its database `shop`.
    pub(super) fn source(&self, options: &[&str]) -> anyhow::Result<(Database, Session)> {
        let mut source = self.template.duplicate()?;
        source.add_options(options);
        source.start_again()?;
        let session = Session { kind: self.kind, client: source.client(), database: "shop".to_owned() };
        Ok((source, session))
    }

    /// Runs `trial` with sessions in an empty database.
    pub(super) fn with_copy<T>(
        &self,
        name: &str,
        trial: impl FnOnce(&Session) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let server = Session { kind: self.kind, client: self.copies.client(), database: String::new() };
        let (with_extensions, with_force) = match self.kind {
            Kind::Postgres => ("template shop strategy file_copy", "(force)"),
            Kind::MariaDb => ("", ""),
        };
        let log = self.copies.data_dir().with_file_name("log");
        let run = |sql: String| {
            server.run(&sql).with_context(|| format!("the server of the copies fails, {}", see(&log)))
        };
        run(format!("create database {name} {with_extensions};"))?;
        let result = trial(&Session { database: name.to_owned(), ..server });
        run(format!("drop database {name} {with_force};"))?;
        result
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // A killed PostgreSQL would leave its shared memory behind.
        let _ = self.copies.stop_within(Duration::from_secs(30));
    }
}

/// Replaces the data of a stopped server with what [`save`] has copied.
pub(super) fn restore(database: &Database) -> anyhow::Result<()> {
    copy(&database.data_dir().with_file_name("saved"), &database.data_dir())
}

/// Copies the data of a stopped server.
pub(super) fn save(database: &Database) -> anyhow::Result<()> {
    copy(&database.data_dir(), &database.data_dir().with_file_name("saved"))
}

/// Has a stopped server start as a standby with the same data does when it takes over: PostgreSQL on a new timeline and
/// with the slots, MariaDB with another id.
pub(super) fn promote(database: &mut Database, kind: Kind, server_id: usize) -> anyhow::Result<()> {
    match kind {
        Kind::Postgres => fs::write(database.data_dir().join("recovery.signal"), "")?,
        Kind::MariaDb => database.add_options(&[&format!("--server-id={server_id}")]),
    }
    Ok(())
}

/// Runs scripts with the database's own client, each in a new session.
#[derive(Debug, Clone)]
pub(super) struct Session {
    pub(super) kind: Kind,
    pub(super) client: DatabaseClient,
    pub(super) database: String,
}

impl Session {
    /// What the statements print. Fails if one of them does.
    pub(super) fn run(&self, sql: &str) -> anyhow::Result<String> {
        let output = self.run_all(sql)?;
        let errors = errors(&output);
        ensure!(errors.is_empty(), "{}", errors.join("\n"));
        Ok(output.ok()?.stdout)
    }

    /// Goes on after a statement that fails.
    pub(super) fn run_all(&self, sql: &str) -> anyhow::Result<Output> {
        execute(self.command(), sql, TIMEOUT)
    }

    fn command(&self) -> Command {
        let mut client = self.client.command(&self.database);
        match self.kind {
            Kind::Postgres => client.args(["-v", "ON_ERROR_STOP=0"]).envs([
                ("PGCLIENTENCODING", "UTF8"),
                ("PGTZ", "UTC"),
                ("PGDATESTYLE", "ISO"),
            ]),
            Kind::MariaDb => client.args([
                "--force",
                "--default-character-set=utf8mb4",
                "--init-command=set time_zone = '+00:00'",
            ]),
        };
        client
    }
}

/// The first line of each error.
pub(super) fn errors(output: &Output) -> Vec<&str> {
    output.stderr.lines().filter(|line| line.starts_with("ERROR") || line.starts_with("FATAL")).collect()
}
