//! The three sources of Salesforce.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::{Database, Kind};
use serde_json::{Value, json};

use super::mock::{JS, SALESFORCE_CLIENT};
use super::{Site, eventually};
use crate::process::{execute_ok, until};
use crate::{clients, http};

const PLAIN: &str = "key.converter=org.apache.kafka.connect.json.JsonConverter key.converter.schemas.enable=false \
                     value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false \
                     value.converter.decimal.format=NUMERIC";

const SECRET: &str = "salesforce.consumer.secret=s&cret";

fn common(site: &Site<'_>) -> String {
    let mock = &site.mock;
    let addresses =
        format!("salesforce.instance={} ottla.salesforce.pubsub.endpoint={}", mock.url, mock.endpoint);
    format!("{addresses} salesforce.consumer.key=key {}", mock.trust())
}

fn of_rows(site: &Site<'_>, names: &str) -> String {
    format!("SalesforceSource {} sobject.names={names} ottla.salesforce.query.interval.ms=100", common(site))
}

/// The three have a login each: a secret, a key store, and a key in PEM.
pub(super) fn create(site: &Site<'_>) -> anyhow::Result<()> {
    let keys = site.mock.dir.display();
    let signed = format!(
        "{} {PLAIN} salesforce.username=ann@example.com salesforce.jwt.keystore.path={keys}/app",
        common(site)
    );
    let store = format!("{signed}.p12 salesforce.jwt.keystore.password=secret");
    site.create(
        "changes",
        &format!("SalesforceCdcSource {store} salesforce.cdc.channel=AccountChangeEvent kafka.topic=changes"),
    )?;
    let event = "salesforce.platform.event.name=Shipment__e kafka.topic=${_ObjectType}";
    site.create("shipments", &format!("SalesforcePlatformEventSource {signed}.pem {event}"))?;
    site.create("rows", &format!("{} {SECRET} {PLAIN}", of_rows(site, "Account,Bill__c")))?;
    // Events from before a subscription are not for the first two.
    until(|| Ok(site.mock.order("events")?["streams"] == 4))
}

/// Keys and values as JSON.
fn records(site: &Site<'_>, topic: &str) -> anyhow::Result<Vec<(Value, Value)>> {
    let json = |text: &Value| serde_json::from_str::<Value>(text.as_str().unwrap_or("null"));
    site.consume(topic)?.iter().map(|(key, value)| Ok((json(key)?, json(value)?))).collect()
}

pub(super) fn check_events(site: &Site<'_>) -> anyhow::Result<()> {
    let expected = site.mock.order("events")?;
    let wanted: Vec<String> = serde_json::from_value(expected["changes"].clone())?;
    let count = expected["shipments"].as_u64().context("no count")?;
    eventually(|| {
        let line = |(key, value): &(Value, Value)| {
            format!("{} {key} {}", value["ChangeEventHeader"]["commitNumber"], value["_EventType"])
                .replace('"', "")
        };
        let found: Vec<_> = records(site, "changes")?.iter().map(line).collect();
        let differs = found.iter().zip(&wanted).find(|(found, wanted)| found != wanted);
        ensure!(found == wanted, "{} changes in place of {}, with {differs:?}", found.len(), wanted.len());
        let numbers: Vec<_> =
            records(site, "shipment__e")?.iter().map(|(_, value)| value["Number__c"].as_f64()).collect();
        ensure!(
            numbers.iter().copied().eq((0..count).map(|number| Some(number as f64))),
            "the {count} shipments are {numbers:?}"
        );
        eprintln!("      {} changes, {count} platform events", wanted.len());
        Ok(())
    })
}

/// Waits until the events of an object lead to its rows. Returns the events.
fn until_equal(site: &Site<'_>, object: &str) -> anyhow::Result<Vec<Value>> {
    let shown = |row: &Value| (row["Name"].clone(), row["Version__c"].as_f64(), row["Tier__c"].clone());
    let rows: BTreeMap<String, Value> =
        serde_json::from_value(site.mock.order_with("rows", &object.into())?)?;
    let wanted: BTreeMap<_, _> = rows.iter().map(|(id, row)| (id.clone(), shown(row))).collect();
    let mut events = Vec::new();
    eventually(|| {
        let (mut found, mut versions) = (BTreeMap::new(), BTreeMap::new());
        events.clear();
        for (key, event) in records(site, &format!("salesforce.{object}"))? {
            let id = key["Id"].as_str().context("a record has no key")?.to_owned();
            if event["after"].is_null() {
                found.remove(&id);
            } else {
                let row = shown(&event["after"]);
                ensure!(
                    versions.insert(id.clone(), row.1).flatten() <= row.1,
                    "{id} goes back to an older version"
                );
                found.insert(id, row);
            }
            events.push(event);
        }
        let differs = wanted.iter().find(|(id, row)| found.get(*id) != Some(row));
        ensure!(
            found == wanted,
            "{object} has {} rows in place of {}, and lacks {differs:?}",
            found.len(),
            wanted.len()
        );
        Ok(())
    })?;
    Ok(events)
}

pub(super) fn check_rows(site: &Site<'_>) -> anyhow::Result<()> {
    for object in ["Account", "Bill__c"] {
        let (events, mut loaded) = (until_equal(site, object)?, BTreeSet::new());
        for row in events.iter().filter(|event| event["op"] == "r").map(|event| &event["after"]) {
            ensure!(loaded.insert(row["Id"].to_string()), "the load has {} twice", row["Id"]);
            let values = json!([row["Sum__c"], row["Due__c"], row["CreatedDate"]]);
            ensure!(values == json!([1234.5, 19782, "2024-02-29T10:00:00.000000Z"]), "a row has {values}");
        }
        ensure!(!loaded.is_empty(), "{object} had no load");
        eprintln!("      {object}: {} records", events.len());
    }
    Ok(())
}

pub(super) fn check_reshaping(site: &Site<'_>) -> anyhow::Result<()> {
    site.mock.order("widen")?;
    until_equal(site, "Account")?;
    site.mock.order("overflow")?;
    until_equal(site, "Account")?;
    site.until_status_has("rows", "Account is read again")
}

pub(super) fn check_gap(site: &Site<'_>) -> anyhow::Result<()> {
    site.mock.order("forget")?;
    for (name, key, value) in
        [("rows", "snapshot.mode", "when_needed"), ("changes", "invalid.replay.id.behaviour", "all")]
    {
        site.until_status_has(name, &format!("set {key}={value}"))?;
        let line = format!("PATCH /connectors/{name}/config");
        let (status, answer) = http::ask_by_length(site.node.connect_port(), &line, &json!({key: value}))?;
        ensure!(status == 200, "{line} is answered with {answer}");
    }
    until_equal(site, "Account")?;
    site.until_status_has("changes", "the topic may lack events")?;
    let events = site.mock.order("events")?;
    let last =
        events["changes"].as_array().and_then(|changes| changes.last()?.as_str()).context("no change")?;
    until(|| {
        Ok(records(site, "changes")?
            .last()
            .and_then(|(key, _)| key.as_str())
            .is_some_and(|id| last.contains(id)))
    })
}

pub(super) fn check_mistakes(site: &Site<'_>) -> anyhow::Result<()> {
    site.explains(&format!("{} {SECRET}x", of_rows(site, "Account")), "check the consumer key and secret")?;
    site.explains(&format!("{} {SECRET}", of_rows(site, "Acount")), "check sobject.names")?;
    let channel =
        format!("SalesforceCdcSource {} {SECRET} kafka.topic=t salesforce.cdc.channel=Account", common(site));
    site.explains(&channel, "/data/Account at")?;
    site.mock.order_with("requests", &5000.into())?;
    site.connector(&format!("create thrifty {} {SECRET} topic.prefix=thrifty", of_rows(site, "Bill__c")))?;
    site.until_status_has("thrifty", "has used 95000 of its 100000 daily API requests")?;
    site.mock.order_with("requests", &100_000.into()).map(drop)
}

pub(super) fn check_mock(site: &Site<'_>) -> anyhow::Result<()> {
    let modules = clients::node_modules(
        &site.bed.work().join("salesforce-client"),
        &[SALESFORCE_CLIENT, "underscore@1.13.9"],
    )?;
    let mut node = Command::new("node");
    node.env("NODE_PATH", modules).env("NODE_EXTRA_CA_CERTS", site.mock.dir.join("ca.pem"));
    node.arg(format!("{JS}/client.js")).args([&site.mock.url, &site.mock.endpoint, "100"]);
    let shown = |header: &Value, id: &Value| {
        json!([id, header["commitNumber"], header["changeType"], header["changedFields"]])
    };
    let mut theirs = Vec::new();
    for line in execute_ok(node, "")?.stdout.lines() {
        let header: Value = serde_json::from_str(line)?;
        theirs.extend(header["recordIds"].as_array().context("no ids")?.iter().map(|id| shown(&header, id)));
    }
    let ours: Vec<_> =
        records(site, "changes")?.iter().map(|(id, value)| shown(&value["ChangeEventHeader"], id)).collect();
    let differs = theirs.iter().zip(&ours).find(|(theirs, ours)| theirs != ours);
    ensure!(
        theirs.len() >= 100 && ours.starts_with(&theirs),
        "it reads {} changes, with {differs:?}",
        theirs.len()
    );
    Ok(())
}

pub(super) fn check_table(site: &Site<'_>) -> anyhow::Result<()> {
    let database = Database::start(Kind::Postgres)?;
    site.mock.order("start")?;
    site.create(
        "typed",
        &format!("{} {SECRET} topic.prefix=typed --with-schemas", of_rows(site, "Bill__c")),
    )?;
    let upserts = "insert.mode=upsert primary.key.mode=record_key delete.enabled=true";
    site.create(
        "table",
        &format!("jdbc --with-schemas topics=typed.Bill__c {upserts} {}", database.jdbc_settings().join(" ")),
    )?;
    until(|| {
        Ok(records(site, "typed.Bill__c")
            .is_ok_and(|records| records.iter().filter(|(_, value)| value.is_null()).count() >= 5))
    })?;
    site.mock.order("stop")?;
    let rows: BTreeMap<String, Value> =
        serde_json::from_value(site.mock.order_with("rows", &"Bill__c".into())?)?;
    let wanted: Vec<_> = rows
        .iter()
        .map(|(id, row)| format!("{id} {} 1234.500000000 2024-02-29 1709200800", row["Version__c"]))
        .collect();
    eventually(|| {
        let columns = "id, version__c, sum__c, due__c, extract(epoch from createddate)::bigint";
        let found =
            database.run(&format!("select concat_ws(' ', {columns}) from typed_bill__c order by id"))?;
        ensure!(
            found.lines().eq(&wanted),
            "the table has {found:.500} in place of {:.500}",
            wanted.join("\n")
        );
        Ok(())
    })
}
