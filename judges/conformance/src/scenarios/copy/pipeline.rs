//! The source and the sink, as the manual has a user create them, and what they say.

use anyhow::{bail, ensure};
use ottla_rival::Kind;
use ottla_rival::process::Output;
use serde_json::{Value, json};

use super::super::connectors::Node;
use super::plan::Plan;
use super::servers::Session;
use super::verdict::{Level, Notice};
use super::warehouses::Warehouse;
use crate::http::ask;

pub(super) const SOURCE: &str = "src";
pub(super) const SINK: &str = "copy";

/// The second sink of a warehouse, which appends all events to tables of its own.
pub(super) const LOG: &str = "log";

const LOG_SETTINGS: &[&str] = &[
    "ottla.table.mode=append",
    "ottla.table.coordinates=true",
    "transforms=rename",
    "transforms.rename.type=org.apache.kafka.connect.transforms.RegexRouter",
    r"transforms.rename.regex=src\.(.*)",
    "transforms.rename.replacement=log.$1",
];

const AVRO: [&str; 2] = [
    "key.converter=io.confluent.connect.avro.AvroConverter",
    "value.converter=io.confluent.connect.avro.AvroConverter",
];

/// What `ottla pipeline create --format avro` adds to a source, besides its format. Small chunks give each table several.
const AS_PIPELINE: [&str; 7] = [
    "ottla.pipeline=src",
    "ottla.snapshot.initial=chunks",
    "ottla.snapshot.connections=2",
    "incremental.snapshot.chunk.size=4",
    "ottla.migrations=in_place",
    "ottla.original.header=true",
    "topic.creation.default.partitions=1",
];
const AS_POSTGRES_PIPELINE: [&str; 4] = [
    "ottla.generated.columns=true",
    "ottla.identity.trigger=true",
    "ottla.snapshot.poll.max.bytes=16777216",
    "interval.handling.mode=string",
];
const AS_AVRO_PIPELINE: [&str; 6] = [
    "key.converter.ignore.default.for.nullables=true",
    "key.converter.ottla.keep.names=true",
    "key.converter.ottla.allow.incompatible=true",
    "value.converter.ignore.default.for.nullables=true",
    "value.converter.ottla.keep.names=true",
    "value.converter.ottla.allow.incompatible=true",
];

/// The node needs only Connect and the registry, and starts sooner with few partitions.
pub(crate) const NODE_SETTINGS: &[&str] = &[
    "ottla.sql.listener=",
    "ottla.console.listener=",
    "ottla.webhook.listener=",
    "ottla.rest.listener=",
    "ottla.mqtt.listener=",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

pub(super) struct Pipeline<'a> {
    pub(super) node: Node<'a>,
    plan: &'a Plan,
    /// Where the source reaches the database.
    port: u16,
    /// What `connector create` has printed for each connector.
    printed: Vec<(&'static str, Notice)>,
    /// The commands so far.
    pub(super) commands: Vec<String>,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(node: Node<'a>, plan: &'a Plan, port: u16) -> Self {
        Self { node, plan, port, printed: Vec::new(), commands: Vec::new() }
    }

    /// Creates the source. If it is refused for a table with a fitting cause, leaves that table out, as a user would.
    pub(super) fn create_source(&mut self) -> anyhow::Result<()> {
        let mut left_out = Vec::new();
        loop {
            let output = self.create(SOURCE, self.source_words(self.plan.selecting_settings(&left_out)))?;
            if output.status == Some(0) || self.status(SOURCE)?.is_some() {
                return Ok(());
            }
            let refusal =
                Notice { is_of_sink: false, level: Level::Failed, text: output.stdout + &output.stderr };
            let is_refused =
                |place: &usize| !left_out.contains(place) && refusal.fits(&self.plan.tables[*place]);
            let refused: Vec<_> = (0..self.plan.tables.len()).filter(is_refused).collect();
            if refused.is_empty() {
                bail!("the source is refused for a cause that the seed did not give: {}", refusal.text);
            }
            left_out.extend(refused);
            // The whole table is missing from now on, as if the sink had refused its rows.
            self.printed.push((SOURCE, Notice { is_of_sink: true, level: Level::Warning, ..refusal }));
        }
    }

    /// Another source, for a table that the first does not capture.
    pub(super) fn create_second_source(&mut self) -> anyhow::Result<()> {
        let settings =
            [r"table.include.list=public\.bystander_keyed", "publication.autocreate.mode=filtered"];
        self.create("second", self.source_words(settings.map(str::to_owned).into()))?.ok().map(drop)
    }

    pub(super) fn create_sink(&mut self, copy: &Session) -> anyhow::Result<()> {
        let (protocol, user) = match self.plan.kind {
            Kind::Postgres => ("postgresql", "postgres"),
            Kind::MariaDb => ("mariadb", "root"),
        };
        let mut words = vec![
            "jdbc".to_owned(),
            format!("connection.url=jdbc:{protocol}://127.0.0.1:{}/{}", copy.client.port(), copy.database),
            format!("connection.username={user}"),
        ];
        let fixed = [
            "connection.password=secret",
            "insert.mode=upsert",
            "primary.key.mode=record_key",
            "delete.enabled=true",
        ];
        words.extend(fixed.map(str::to_owned));
        self.start_sink(SINK, words)
    }

    /// Creates both sinks of a warehouse, which they reach with these settings.
    pub(super) fn create_table_sinks(
        &mut self,
        warehouse: Warehouse,
        settings: &[String],
    ) -> anyhow::Result<()> {
        let format: &[&str] = if self.plan.is_avro { &[] } else { &["--with-schemas"] };
        for (name, own) in [(SINK, &[][..]), (LOG, LOG_SETTINGS)] {
            let words =
                [&[warehouse.name(), "tasks.max=2", "ottla.table.interval.ms=300"], format, own].concat();
            self.start_sink(name, words.into_iter().map(str::to_owned).chain(settings.to_vec()).collect())?;
        }
        Ok(())
    }

    fn start_sink(&mut self, name: &'static str, mut words: Vec<String>) -> anyhow::Result<()> {
        words.push(format!("topics.regex={}.*", regex::escape(&self.topic_prefix())));
        words.push("offset.flush.interval.ms=500".to_owned());
        if self.plan.is_avro {
            words.extend(AVRO.map(str::to_owned));
        }
        let output = self.create(name, words)?;
        // The command also fails if the task does, whose status is judged later.
        if self.status(name)?.is_none() {
            output.ok()?;
        }
        Ok(())
    }

    /// The names of the sinks.
    pub(super) fn sinks(&self) -> &'static [&'static str] {
        if self.plan.warehouse.is_some() { &[SINK, LOG] } else { &[SINK] }
    }

    /// Gives each sink so many tasks.
    pub(super) fn rebalance(&self, tasks: usize) -> anyhow::Result<()> {
        for name in self.sinks() {
            let change = json!({"tasks.max": tasks.to_string()});
            let (status, answer) =
                ask(self.node.connect_port(), &format!("PATCH /connectors/{name}/config"), &change)?;
            ensure!(status < 300, "a change of tasks.max was answered by {status}: {answer}");
        }
        Ok(())
    }

    /// What the names of the tables' topics begin with.
    pub(super) fn topic_prefix(&self) -> String {
        format!("{SOURCE}.{}.", self.plan.namespace())
    }

    /// Pauses or resumes the source.
    pub(super) fn order(&self, order: &str) -> anyhow::Result<()> {
        let (status, answer) =
            ask(self.node.connect_port(), &format!("PUT /connectors/{SOURCE}/{order}"), &Value::Null)?;
        ensure!(status < 300, "{order} was answered by {status}: {answer}");
        Ok(())
    }

    /// Whether a new copy of a table is on its way.
    pub(super) fn is_copying(&self) -> anyhow::Result<bool> {
        let statuses = json!([self.status(SOURCE)?, self.status(SINK)?]).to_string();
        Ok([
            "is being re-snapshotted,",
            "gets a new snapshot,",
            "is read in chunks",
            "gets its first snapshot",
            "waits for its first",
        ]
        .iter()
        .any(|state| statuses.contains(&format!("\"{state}"))))
    }

    pub(super) fn is_paused(&self) -> anyhow::Result<bool> {
        Ok(self.status(SOURCE)?.is_some_and(|status| status["tasks"][0]["state"] == "PAUSED"))
    }

    /// What the commands have printed, and what the statuses say now.
    pub(super) fn notices(&self) -> anyhow::Result<Vec<Notice>> {
        self.notices_of(&[&[SOURCE], self.sinks()].concat())
    }

    /// The same for some connectors.
    pub(super) fn notices_of(&self, names: &[&str]) -> anyhow::Result<Vec<Notice>> {
        let printed = self.printed.iter().filter(|(name, _)| names.contains(name));
        let mut notices: Vec<_> = printed.map(|(_, notice)| notice.clone()).collect();
        for name in names {
            notices.extend(self.status(name)?.iter().flat_map(|status| notices_in(status, *name != SOURCE)));
        }
        Ok(notices)
    }

    fn status(&self, name: &str) -> anyhow::Result<Option<Value>> {
        let (status, answer) =
            ask(self.node.connect_port(), &format!("GET /connectors/{name}/status"), &Value::Null)?;
        Ok((status == 200).then_some(answer))
    }

    fn source_words(&self, selection: Vec<String>) -> Vec<String> {
        let (connector, database) = match self.plan.kind {
            Kind::Postgres => ("debezium-postgres", "database.dbname=shop"),
            Kind::MariaDb => ("debezium-mariadb", "database.include.list=shop"),
        };
        let port = format!("database.port={}", self.port);
        let address = [
            "database.hostname=127.0.0.1",
            &port,
            "database.user=capture",
            "database.password=secret",
            database,
        ];
        let format: &[&str] = if self.plan.is_avro { &AVRO } else { &["--with-schemas"] };
        let options = match self.plan.kind {
            _ if !self.plan.is_pipeline => Vec::new(),
            Kind::Postgres => [&AS_PIPELINE[..], &AS_POSTGRES_PIPELINE].concat(),
            Kind::MariaDb => AS_PIPELINE.into(),
        };

        let of_avro: &[&str] =
            if self.plan.is_pipeline && self.plan.is_avro { &AS_AVRO_PIPELINE } else { &[] };

        [&[connector], &address[..], format, &options, of_avro]
            .concat()
            .into_iter()
            .map(str::to_owned)
            .chain(selection)
            .collect()
    }

    fn create(&mut self, name: &'static str, words: Vec<String>) -> anyhow::Result<Output> {
        let words: Vec<&str> = ["create", name].into_iter().chain(words.iter().map(String::as_str)).collect();
        let output = self.node.connectors.run(&words)?;
        self.commands.push(format!("{}\n{}{}", output.command, output.stdout, output.stderr));
        let notice =
            |line: &str| Notice { is_of_sink: name != SOURCE, level: Level::Warning, text: line.to_owned() };
        self.printed
            .extend(output.stdout.lines().chain(output.stderr.lines()).map(|line| (name, notice(line))));
        Ok(output)
    }
}

fn notices_in(status: &Value, is_of_sink: bool) -> Vec<Notice> {
    let mut notices = Vec::new();
    for part in status["tasks"].as_array().into_iter().flatten().chain([&status["connector"]]) {
        let notice = |level, text: &Value| Notice {
            is_of_sink,
            level,
            text: text.as_str().unwrap_or_default().to_owned(),
        };
        notices.extend(
            part["warnings"].as_array().into_iter().flatten().map(|text| notice(Level::Warning, text)),
        );
        match part["state"].as_str() {
            Some("FAILED") => notices.push(notice(Level::Failed, &part["trace"])),
            Some("RESTARTING") => notices.push(notice(Level::Restarting, &part["trace"])),
            _ => {}
        }
    }
    notices
}
