//! Takes the screenshots of the manual, on a node with realistic data.

use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use ottla_rival::files::renew;
use serde_json::json;

use super::{Setup, order};
use crate::browser::{Browser, Scheme};
use crate::http;
use crate::process::{execute_ok, until};
use crate::test_bed::TestBed;

/// How long orders are produced before the screenshots: graphs have a point every ten seconds.
const TRAFFIC: Duration = Duration::from_secs(110);

/// The number of orders in each second, repeated about every minute.
const ORDERS: [usize; 7] = [12, 30, 18, 25, 9, 21, 14];

const STREAM: &str = "CREATE STREAM IF NOT EXISTS orders (id BIGINT, total BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
const QUERY: &str = "SELECT id, total FROM orders WHERE total > 20 EMIT CHANGES LIMIT 12;";

/// Takes a screenshot of each page in light and dark.
pub(super) fn take(bed: &TestBed, setup: &mut Setup<'_>, browser: &Browser) -> anyhow::Result<()> {
    // Restart the graphs: next to half a million orders at once, the new ones would not be visible.
    setup.node.stop()?;
    setup.node.start()?;
    let setup = &*setup;
    let folder = bed.work().join("console");
    renew(&folder)?;
    if let Some(port) = setup.registry {
        // The registry opens its port after the node has opened that for clients.
        until(|| Ok(TcpStream::connect(("127.0.0.1", port)).is_ok()))?;
        register(port)?;
    }
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let sending = scope.spawn(|| send_until(bed, setup, &is_over));
        thread::sleep(TRAFFIC);
        let taken = take_all(setup, browser, &folder);
        is_over.store(true, Ordering::Relaxed);
        match sending.join() {
            Ok(sent) => taken.and(sent),
            Err(_) => bail!("the producer has panicked"),
        }
    })
}

fn take_all(setup: &Setup<'_>, browser: &Browser, folder: &Path) -> anyhow::Result<()> {
    for (scheme, name) in [(Scheme::Light, "light"), (Scheme::Dark, "dark")] {
        browser.set_scheme(scheme)?;
        let screenshot = |of: &str| browser.screenshot(&folder.join(format!("{of}-{name}.webp")));
        for (path, shown, of) in [
            ("", "Log directories", "overview"),
            ("topics", "orders", "topics"),
            ("topics/orders/messages", "order-", "messages"),
            ("topics/orders/partitions", "End offset", "partitions"),
            ("topics/orders/settings", "retention.ms", "settings"),
            ("groups", "billing", "groups"),
            ("groups/billing", "Committed offset", "group"),
            ("connectors", "failed", "connectors"),
        ] {
            browser.open(&format!("{}#/{path}", setup.page))?;
            browser.see(shown)?;
            screenshot(of)?;
        }
        browser.open(&format!("{}#/topics/orders-dlq/messages", setup.page))?;
        browser.click("0")?;
        browser.see("no such customer")?;
        screenshot("record")?;
        browser.click("Close")?;
        if setup.registry.is_some() {
            browser.open(&format!("{}#/schemas/orders-value", setup.page))?;
            browser.see("total")?;
            screenshot("schema")?;
            for (statement, shown) in [(STREAM, "orders"), (QUERY, "12 rows")] {
                browser.run(&format!("sessionStorage.setItem('sql', {})", json!(statement)))?;
                browser.open(&format!("{}#/sql", setup.page))?;
                browser.run("location.reload()")?;
                browser.see("Running queries")?;
                browser.click("Run")?;
                browser.see(shown)?;
            }
            screenshot("sql")?;
        }
    }
    Ok(())
}

/// Registers two versions of a schema; the second has one more field.
fn register(port: u16) -> anyhow::Result<()> {
    let mut fields =
        vec![json!({"name": "id", "type": "long"}), json!({"name": "customer", "type": "string"})];
    for field in [None, Some(json!({"name": "total", "type": "double", "default": 0}))] {
        fields.extend(field);
        let schema = json!({"type": "record", "name": "Order", "fields": fields});
        let body = json!({"schema": schema.to_string()});
        let (status, answer) = http::ask(port, "POST /subjects/orders-value/versions", &body)?;
        ensure!(status == 200, "the schema is refused: {answer}");
    }
    Ok(())
}

/// Produces some orders each second.
fn send_until(bed: &TestBed, setup: &Setup<'_>, is_over: &AtomicBool) -> anyhow::Result<()> {
    let mut next = 1_000_000;
    for count in ORDERS.into_iter().cycle() {
        if is_over.load(Ordering::Relaxed) {
            break;
        }
        let begun = Instant::now();
        let lines: Vec<String> =
            (next..next + count).map(|id| format!("order-{id}\t{}\n", order(id))).collect();
        next += count;
        let mut kcat = bed.kcat.command();
        kcat.args(["-P", "-b", &setup.node.bootstrap(), "-t", "orders", "-K", "\t"]);
        execute_ok(kcat, &lines.concat())?;
        thread::sleep(Duration::from_secs(1).saturating_sub(begun.elapsed()));
    }
    Ok(())
}
