//! Ottla's services, which run in all three nodes: two queries, a connector, webhooks in both directions, and MQTT.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_client::admin::NewTopic;
use ottla_rival::process::{execute_ok, follow_with_input};
use ottla_rival::{Database, DatabaseClient, Kind};

use super::{Shared, TOPIC, rust_client, topic, webhooks};
use crate::cluster::{Cluster, PATIENCE};
use crate::history::{Event, RecordId};
use crate::install::Installed;
use crate::network::{self, HARNESS, NODES};

/// The consumers that follow [`COPIES`] and [`CHANGES`].
pub(crate) const QUERY: &str = "query";
pub(crate) const CONNECTOR: &str = "connector";

/// The producer that inserts rows into PostgreSQL.
pub(crate) const WRITER: &str = "postgres";

/// The producer whose lanes are the devices, and their subscriber.
pub(crate) const DEVICES: &str = "mqtt";
pub(crate) const SUBSCRIBER: &str = "mqtt-subscriber";

/// The results of the queries, the connector, the webhook and the devices.
pub(crate) const COPIES: &str = "copies";
pub(crate) const COUNTS: &str = "counts";
pub(crate) const CHANGES: &str = "shop.public.sales";
pub(crate) const EVENTS: &str = "events";
pub(crate) const READINGS: &str = "readings";

const CONNECT_PORT: u16 = 8083;
pub(super) const WEBHOOK_PORT: u16 = 8084;
const SQL_PORT: u16 = 8088;
const MQTT_PORT: u16 = 1883;

/// The pause between two rows, events, or messages of a device.
pub(super) const PAUSE: Duration = Duration::from_millis(400);

/// The settings of the node at this address.
pub(crate) fn settings(host: &str) -> String {
    format!(
        "ottla.sql.listener={host}:{SQL_PORT}\nottla.connect.listener={host}:{CONNECT_PORT}\n\
         ottla.webhook.listener={host}:{WEBHOOK_PORT}\nottla.webhook.allow.private=true\n\
         ottla.mqtt.listener={host}:{MQTT_PORT}\nottla.mqtt.topics=devices/#:{READINGS}\n"
    )
}

/// Creates queries, connector and webhooks by the commands of this binary, and starts all their clients but the devices.
pub(super) fn start(shared: &Shared, cluster: &mut Cluster<'_>, ottla: &Path) -> anyhow::Result<Database> {
    let database = database()?;
    let single = |name| NewTopic::new(name, Some(1), None);
    Cluster::create_topics(&[single(COPIES), single(CHANGES), topic(EVENTS), topic(READINGS)])?;
    cluster.until_in_sync()?;
    let command = |words: &[&str], input: &str| {
        let mut command = Command::new(ottla);
        command.args(words);
        execute_ok(command, input).map(drop)
    };
    let host = network::host(NODES[0]);
    command(&["sql", "--server", &format!("http://{host}:{SQL_PORT}")], &statements())?;
    rust_client::start_consumer(shared, QUERY, COPIES);

    let (bootstrap, worker) = (network::bootstrap(), format!("http://{host}:{CONNECT_PORT}"));
    let create = [
        "webhook",
        "create",
        webhooks::NAME,
        "--topic",
        EVENTS,
        "--bearer",
        "--key",
        "PRODUCER",
        "--id",
        "body",
    ];
    command(&[&create[..], &["-b", &bootstrap]].concat(), webhooks::SECRET)?;
    let receiver = webhooks::start(shared)?;
    let send = ["webhook", "send", "out", "--topic", EVENTS, "--from-beginning", "--to", &receiver];
    command(&[&send[..], &["-b", &bootstrap, "--worker", &worker]].concat(), "")?;

    let mut settings = database.settings();
    settings.retain(|setting| !setting.starts_with("database.hostname="));
    settings.push(format!("database.hostname={HARNESS}"));
    let mut create = vec!["connector", "create", "shop", "debezium-postgres", "--worker", &worker];
    create.extend(settings.iter().map(String::as_str));
    command(&create, "")?;
    rust_client::start_consumer(shared, CONNECTOR, CHANGES);
    let client = database.client();
    shared.spawn(WRITER, move |shared| insert(shared, client));
    Ok(database)
}

pub(super) fn devices(installed: &Installed) -> Command {
    let mut devices = installed.python("devices.py");
    devices.arg(MQTT_PORT.to_string()).arg(PAUSE.as_millis().to_string()).args(NODES.map(network::host));
    devices
}

/// One query copies each record. The other has a repartition topic and a store. With the default of ten commits a second, their
/// twelve threads would keep two cores busy with an unoptimised binary.
fn statements() -> String {
    format!(
        "SET 'auto.offset.reset' = 'earliest';
         SET 'commit.interval.ms' = '500';
         CREATE STREAM orders (producer VARCHAR, lane INT, number BIGINT) WITH (KAFKA_TOPIC='{TOPIC}', VALUE_FORMAT='JSON');
         CREATE STREAM copies WITH (KAFKA_TOPIC='{COPIES}', PARTITIONS=1) AS SELECT * FROM orders EMIT CHANGES;
         CREATE TABLE counts WITH (KAFKA_TOPIC='{COUNTS}') AS
           SELECT producer, COUNT(*) AS total FROM orders GROUP BY producer EMIT CHANGES;\n"
    )
}

/// PostgreSQL with an empty table, at an address that the nodes reach.
fn database() -> anyhow::Result<Database> {
    let mut database = Database::start(Kind::Postgres)?;
    database.run(r#"create table sales ("PRODUCER" text, "LANE" int, "NUMBER" bigint primary key);"#)?;
    database.stop_within(PATIENCE)?;
    let mut rules = File::options().append(true).open(database.data_dir().join("pg_hba.conf"))?;
    writeln!(rules, "host all all samenet trust")?;
    database.add_options(&["-c", &format!("listen_addresses=127.0.0.1,{HARNESS}")]);
    database.start_again()?;
    Ok(database)
}

fn insert(shared: &Shared, database: DatabaseClient) -> anyhow::Result<()> {
    let errors = std::env::temp_dir().join("psql.log");
    // The sandbox ends the program at the latest; 0 is no time limit.
    let (mut psql, mut input) = follow_with_input(&database.command("shop"), Duration::ZERO, &errors)?;
    for number in (1..).take_while(|_| !shared.is_finishing()) {
        let id = RecordId::new(WRITER, 0, number);
        shared.recorder.record(Event::Sent(id.clone()));
        writeln!(input, r#"insert into sales values ('{WRITER}', 0, {number}) returning "NUMBER";"#)?;
        let answer = psql.lines.next().with_context(|| ottla_rival::files::see(&errors))??;
        ensure!(answer == number.to_string(), "psql has answered {answer:?}");
        shared.recorder.record(Event::Acknowledged(id, None));
        thread::sleep(PAUSE);
    }
    shared.finished(WRITER);
    Ok(())
}
