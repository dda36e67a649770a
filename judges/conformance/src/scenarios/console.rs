//! Uses the console in a real browser by mouse: finds an order, explains a group's lag and resets its offsets, resends
//! a dead letter, and creates a connector. Then it goes from `ottla demo` to a live board.

mod demo;
mod flow;
mod large;
mod messages;
mod rights;
mod screenshots;
mod sql;
mod storage;
mod users;
mod webhooks;

use std::fmt::Write as _;
use std::process::{Command, Stdio};

use anyhow::ensure;
use ottla_rival::{ConnectWorker, Node, Product, Server, ports, run as run_tool};
use serde_json::json;

use super::Scenario;
use crate::browser::Browser;
use crate::clients;
use crate::http;
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "console",
    about: "the web page in Chromium: finding a record, a group's lag, a reset, a dead letter sent back, the demo's board",
    is_of_our_tools: true,
    run,
};

pub(super) const TYPES: Scenario = Scenario {
    name: "console-types",
    about: "the types of the web page's scripts, checked by TypeScript",
    is_of_our_tools: true,
    run: check_types,
};

pub(super) const LARGE: Scenario = Scenario {
    name: "console-large",
    about: "the web page for two clusters, one with three nodes and a hundred topics, also on a phone",
    is_of_our_tools: true,
    run: large::run,
};

pub(super) const RIGHTS: Scenario = Scenario {
    name: "console-rights",
    about: "random ACLs: the web page allows what the user's own clients may do",
    is_of_our_tools: true,
    run: rights::run,
};

pub(super) const SERVICES: Scenario = Scenario {
    name: "console-pages",
    about: "views, queues, connectors, pipelines and webhooks in Chromium: light, dark and on a phone",
    is_of_our_tools: true,
    run: |bed, report| {
        super::operating::tell(bed, report, "console_pages", || {
            let packages = ["chromium", "chromium-driver", "postgresql"];
            ottla_rival::install::packages_unless(|| super::teams::are_installed(&packages), &packages)?;
            Ok(Vec::new())
        })
    },
};

/// The files of the page.
const PAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/console/pages");

/// WebDriver's code for a key.
const ENTER: char = '\u{e007}';

/// The order to find.
const ORDER: usize = 4711;

/// A key that would become an image and run a script if the page did not escape it.
const HTML: &str = "<img src=x onerror=document.title=1>";

fn check_types(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    report.check("the types of the page hold", || {
        let mut tsc = Command::new(clients::typescript(bed.work())?);
        tsc.args(["-p", "jsconfig.json"]).current_dir(PAGES);
        execute_ok(tsc, "").map(drop)
    });
    Ok(())
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut setup = Setup::start(bed)?;
    let page = &setup.page.clone();
    let count = bed.pick(500_000, 20_000);
    fill(bed, &setup.node, count)?;
    let browser = Browser::start(&setup.node.dir().join("browser"))?;
    browser.open(page)?;

    report.check(&format!("an order is found among {count}"), || {
        browser.click("Topics")?;
        browser.click("orders-dlq")?;
        browser.click("0")?;
        browser.see("no such customer")?;
        browser.click(&format!("id = {ORDER}"))?;
        browser.see("1 found. All messages were searched.")?;
        browser.see(&format!("order-{ORDER}"))
    });
    report.check("a group that has stopped deserves attention", || {
        browser.click("Overview")?;
        browser.see(&format!("Group billing has no members; its lag is {}.", grouped(count)))
    });
    flow::check(bed, report, &setup, &browser, count);
    report.check("a group's lag has a cause", || {
        browser.click("Groups")?;
        browser.see("billing")?;
        browser.click("billing")?;
        browser.see("The group has no members.")
    });
    report.check("a group is reset after a preview", || reset_group(&browser, count));
    report.check("the marker of a transaction is no lag", || pass_marker(bed, &browser, &setup));
    report.check("only a running cluster is healthy", || show_health(&browser, &mut setup.node));
    report.check("a dead letter is sent back", || resend_dead_letter(bed, &browser, &setup.node));
    report.check("names, keys and values with HTML are shown as text", || show_html(bed, &setup, &browser));
    report.check("a cluster without a store says how to get one", || {
        browser.open(&format!("{page}#/topics/orders/storage"))?;
        browser.see("This cluster has no remote storage.")
    });
    report.check("keys go to pages, filters and messages", || use_keys(&browser));
    if let Some(registry) = setup.registry {
        report.check("a value is decoded by a schema that the user chooses", || {
            choose_schema(bed, &setup.node, registry, &browser)
        });
        report.check("the bill follows the user's prices", || {
            browser.open(&format!("{page}#/cost/orders"))?;
            browser.see("Set broker.rack")?;
            browser.see("$0.00 per month")?;
            browser.write("Disk, per GiB-month", "100000000\t")?;
            browser.see("ottla cost orders --prices disk=100000000")?;
            let text = browser.run("return document.querySelector('.summary b').innerText")?;
            ensure!(text != "$0.00", "the sum stays {text}");
            Ok(())
        });
        report.check("SQL keeps its settings, and long numbers", || ask_sql(&browser));
        users::check(bed, report, &browser)?;
        browser.open(page)?;
    }
    messages::check(bed, report, &setup.node, &browser)?;
    if !bed.quick {
        if let Some(port) = setup.webhooks {
            report.check("a webhook's page explains a wrong signature", || {
                webhooks::explain_refusal(bed, &setup.node, port, &browser)
            });
        }
        let worker = connectors(bed, report, &setup, &browser)?;
        report.check("each page has its screenshot", || screenshots::take(bed, &mut setup, &browser));
        drop(worker);
    }
    // CI compiles beside this scenario.
    if !bed.quick {
        report.check("the first paint takes less than 200 ms", || first_paint(&browser, page));
    }
    if bed.subject == Product::Ottla {
        demo::check(bed, report, &browser)?;
        storage::check(bed, report, &browser)?;
    }
    Ok(())
}

/// Shows markup in messages, and in the names of a group, its client, a user and a schema.
fn show_html(bed: &TestBed, setup: &Setup<'_>, browser: &Browser) -> anyhow::Result<()> {
    let node = &setup.node;
    let user = [
        "--alter",
        "--entity-type",
        "users",
        "--entity-name",
        HTML,
        "--add-config",
        "SCRAM-SHA-256=[password=secret]",
    ];
    tool(bed, node, "configs", &user)?;
    let mut kcat = bed.kcat.command();
    kcat.args(["-b", &node.bootstrap(), "-X", &format!("client.id={HTML}"), "-G", HTML, "html"]);
    let mut member = kcat.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let shown = ["#/topics/html/messages", "#/groups", "#/access"].iter().try_for_each(|place| {
        browser.open(&format!("{}{place}", setup.page))?;
        browser.see(HTML)
    });
    let shown = shown.and_then(|()| {
        browser.open(&format!("{}#/groups/{}", setup.page, HTML.replace(' ', "%20")))?;
        // As the name of the group, and as that of its client.
        let count = format!("return document.querySelector('main').innerText.split({}).length", json!(HTML));
        until(|| Ok(browser.run(&count)?.as_u64() >= Some(3)))
    });
    member.kill()?;
    member.wait()?;
    shown?;
    if let Some(registry) = setup.registry {
        let line = format!(
            "POST /subjects/{}/versions",
            HTML.replace(' ', "%20").replace('<', "%3C").replace('>', "%3E")
        );
        let (status, answer) = http::ask(registry, &line, &json!({"schema": "\"string\""}))?;
        ensure!(status == 200, "the schema is refused: {answer}");
        browser.open(&format!("{}#/schemas", setup.page))?;
        browser.see(HTML)?;
    }
    let images = browser.run("return document.querySelectorAll('img').length + document.title")?;
    ensure!(
        images == "0Schemas · Ottla" || setup.registry.is_none(),
        "the page has images, or another title: {images}"
    );
    Ok(())
}

/// Opens a message and the one behind it without the mouse.
fn use_keys(browser: &Browser) -> anyhow::Result<()> {
    let press = |key: char| {
        let event = format!("new KeyboardEvent('keydown', {{key: '{key}', bubbles: true}})");
        browser.run(&format!("document.activeElement.dispatchEvent({event})"))
    };
    let title = || browser.run("return document.querySelector('dialog[open]')?.getAttribute('aria-label')");
    press('g')?;
    press('t')?;
    browser.see("orders-dlq")?;
    press('/')?;
    ensure!(browser.run("return document.activeElement.type")? == "search", "/ does not reach the filter");
    browser.run("document.activeElement.blur()")?;
    browser.click("orders")?;
    browser.see("Older messages")?;
    press('j')?;
    browser.run("document.activeElement.click()")?;
    until(|| Ok(title()? != json!(null)))?;
    let first = title()?;
    press('j')?;
    until(|| Ok(![json!(null), first.clone()].contains(&title()?)))?;
    browser.click("Close")
}

/// Resets the offsets of a group with a lag of `count`, after a preview of the new offsets.
fn reset_group(browser: &Browser, count: usize) -> anyhow::Result<()> {
    browser.click("Reset offsets")?;
    browser.see("Choose where to reset the offsets.")?;
    let button = "return [...document.querySelectorAll('dialog [type=submit]')].at(-1).disabled";
    ensure!(browser.run(button)? == true, "a group can be reset although nothing is chosen");
    // Enter is pressed before the preview arrives, which must not replace the result.
    browser.choose("Offsets", "To latest")?;
    browser.see("New lag")?;
    browser.choose("Offsets", "To an offset")?;
    browser.write("Offset", &format!("1000{ENTER}"))?;
    browser.see("--reset-offsets --all-topics --to-offset 1000 --execute")?;
    until(|| Ok(browser.run(button)? == false))?;
    browser.click("Reset")?;
    browser.see(&format!("lag {}", grouped(count - 3000)))?;
    browser.click("Reset offsets")?;
    browser.choose("Offsets", "To latest")?;
    browser.see("--reset-offsets --all-topics --to-latest --execute")?;
    browser.see("New lag")?;
    browser.click("Reset")?;
    browser.see("lag 0")
}

/// Shows a group that has read the only message of a transaction, and one that has not.
fn pass_marker(bed: &TestBed, browser: &Browser, setup: &Setup<'_>) -> anyhow::Result<()> {
    let node = &setup.node;
    tool(bed, node, "topics", &["--create", "--topic", "paid", "--partitions", "1"])?;
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &node.bootstrap(), "-t", "paid", "-X", "transactional.id=till"]);
    execute_ok(kcat, "shoes\n")?;
    for (offset, lag) in [("0", "lag 2"), ("1", "lag 0")] {
        let reset =
            ["--group", "till", "--topic", "paid", "--reset-offsets", "--to-offset", offset, "--execute"];
        tool(bed, node, "consumer-groups", &reset)?;
        browser.open(&format!("{}#/groups/till", setup.page))?;
        browser.see(lag)?;
    }
    Ok(())
}

/// The overview calls the cluster healthy only while its node runs.
fn show_health(browser: &Browser, node: &mut Node<'_>) -> anyhow::Result<()> {
    let shows = |text: &str| -> anyhow::Result<bool> {
        let shown = browser.run("return document.querySelector('main').innerText")?;
        Ok(shown.as_str().unwrap_or_default().contains(text))
    };
    browser.click("Overview")?;
    // The disk of this machine may be nearly full.
    let is_judged =
        || -> anyhow::Result<bool> { Ok(shows("The cluster is healthy.")? || shows("nearly full")?) };
    until(is_judged)?;
    node.stop()?;
    until(|| Ok(!is_judged()?))?;
    node.start()?;
    until(is_judged)
}

fn resend_dead_letter(bed: &TestBed, browser: &Browser, node: &Node<'_>) -> anyhow::Result<()> {
    browser.click("Topics")?;
    browser.click("orders-dlq")?;
    browser.click("0")?;
    browser.click("Send it back")?;
    browser.click("Send back")?;
    browser.see("Sent back to orders, partition")?;
    let sent = bed.committed(node, "orders")?.lines().filter(|line| *line == order(ORDER)).count();
    ensure!(sent == 2, "the order is {sent} times in its topic, expected 2");
    browser.click("Close")
}

/// The servers that the console connects to.
struct Setup<'a> {
    node: Node<'a>,
    page: String,
    /// The port of the schema registry, if there is one.
    registry: Option<u16>,
    /// The port for webhooks, if there is one.
    webhooks: Option<u16>,
    /// The port for a Connect worker.
    worker: u16,
    /// The console, if it does not run in the node.
    _console: Option<Server>,
}

impl<'a> Setup<'a> {
    /// Our node runs the console, with schemas and SQL. For Apache Kafka's node the console is a separate process.
    fn start(bed: &'a TestBed) -> anyhow::Result<Self> {
        let ports @ [console, registry, _, worker, webhooks] = ports::free()?;
        let [address, schemas, sql, connect, hooks] = ports.map(|port| format!("127.0.0.1:{port}"));
        let page = format!("http://{address}/");
        if bed.subject == Product::Ottla {
            let node = bed.fresh_with(
                "console",
                &[
                    ("ottla.console.listener", &address),
                    ("ottla.registry.listener", &schemas),
                    ("ottla.sql.listener", &sql),
                    ("ottla.console.connect", &connect),
                    ("ottla.webhook.listener", &hooks),
                ],
            )?;
            return Ok(Self {
                node,
                page,
                registry: Some(registry),
                webhooks: Some(webhooks),
                worker,
                _console: None,
            });
        }
        let node = bed.fresh("console")?;
        let mut command = Command::new(&bed.pair.ottla);
        command.args(["console", "--listen", &address, "--worker", &connect]);
        command.args(["--bootstrap-server", &node.bootstrap()]);
        let server = Server::start(command, console, &node.dir().join("console.log"))?;
        Ok(Self { node, page, registry: None, webhooks: None, worker, _console: Some(server) })
    }
}

/// With a real worker, creates a connector in the form, including errors, and checks that a failed one shows its cause.
fn connectors<'a>(
    bed: &'a TestBed,
    report: &mut Report,
    setup: &Setup<'_>,
    browser: &Browser,
) -> anyhow::Result<ConnectWorker<'a>> {
    let worker = ConnectWorker::start_at(&bed.pair, &setup.node, &[], setup.worker)?;
    let file = setup.node.dir().join("orders.txt");
    report.check("a connector is created from a form that names mistakes", || {
        browser.click("Connectors")?;
        browser.click("Create a connector")?;
        browser.write("Name", "copy")?;
        browser.choose("Plugin", "FileStreamSink (sink)")?;
        browser.write("topics", "orders-dlq")?;
        browser.write("file", &file.display().to_string())?;
        // The keys are not JSON.
        let other = "key.converter=org.apache.kafka.connect.storage.StringConverter";
        browser.write("Additional settings, one per line", other)?;
        browser.write("tasks.max", "many")?;
        browser.click("Create")?;
        browser.see("Not a number of type INT")?;
        browser.write("tasks.max", "1")?;
        browser.click("Create")?;
        browser.see("1 of 1 tasks running")?;
        browser.see("Reads orders-dlq")?;
        until(|| Ok(std::fs::read_to_string(&file).is_ok_and(|text| text.contains("4711"))))
    });
    report.check("a connector that fails says why, and is restarted", || {
        let words = ["create", "lost", "FileStreamSink", "topics=html", "file=/nowhere/orders.txt"];
        // The tool fails, too, if the task has failed before the tool ends.
        worker.connector(&words)?;
        browser.see("failed")?;
        browser.see("/nowhere/orders.txt")?;
        browser.click("Restart")?;
        browser.see("ottla connector restart lost")?;
        browser.click("Restart")?;
        browser.see("failed")
    });
    Ok(worker)
}

/// Shows Protobuf without the id of its schema.
fn choose_schema(bed: &TestBed, node: &Node<'_>, registry: u16, browser: &Browser) -> anyhow::Result<()> {
    let schema = json!({
        "schemaType": "PROTOBUF",
        "schema": "syntax = \"proto3\"; message Cart { int64 id = 1; } message Shoe { int64 size = 1; string colour = 2; }",
    });
    let (status, answer) = http::ask(registry, "POST /subjects/shoes-value/versions", &schema)?;
    ensure!(status == 200, "the schema is refused: {answer}");
    tool(bed, node, "topics", &["--create", "--topic", "bare", "--partitions", "1"])?;
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &node.bootstrap(), "-t", "bare"]);
    execute_ok(kcat, "\u{8}*\u{12}\u{5}green\n")?;
    browser.click("Topics")?;
    browser.click("bare")?;
    browser.choose("Show as", "By a schema")?;
    browser.write("Schema", "shoes-value")?;
    browser.write("Protobuf message", "Shoe")?;
    browser.click("Read")?;
    browser.see(r#""colour":"green""#)
}

/// Runs a script with several statements, whose settings also apply to the next one.
fn ask_sql(browser: &Browser) -> anyhow::Result<()> {
    let run = |sql: &str| {
        browser.run(&format!("document.querySelector('textarea').value = {}", json!(sql)))?;
        browser.click("Run")
    };
    browser.click("SQL")?;
    browser.click("Streaming SQL")?;
    browser.see("in the ksqlDB dialect")?;
    run("CREATE STREAM numbers (n BIGINT, d DECIMAL(9, 2)) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=1);
        INSERT INTO numbers VALUES (73314510714175488, 10.10);
        SET 'auto.offset.reset' = 'earliest';
        SELECT * FROM numbers EMIT CHANGES LIMIT 1;")?;
    browser.see("73314510714175488")?;
    browser.see("10.10")?;
    browser.see("1 row. Done.")?;
    run("SELECT n AS again FROM numbers EMIT CHANGES LIMIT 1;")?;
    browser.see("AGAIN")?;
    browser.see("1 row. Done.")?;
    browser.click("Clear")
}

/// Measures the first contentful paint in a window without cache.
fn first_paint(browser: &Browser, page: &str) -> anyhow::Result<()> {
    const LIMIT_MS: f64 = 200.0;
    let mut times = Vec::new();
    // Other work on the machine only adds time, so the best load counts.
    while times.len() < 10 && times.iter().all(|time| *time >= LIMIT_MS) {
        browser.open("about:blank")?;
        browser.open(page)?;
        browser.see("Overview")?;
        let script = "return performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? null";
        until(|| Ok(browser.run(script)?.as_f64().map(|time| times.push(time)).is_some()))?;
    }
    let best = times.into_iter().fold(f64::INFINITY, f64::min);
    ensure!(best < LIMIT_MS, "the first paint came after {best:.0} ms");
    Ok(())
}

/// A number with separators as the page shows it.
fn grouped(number: usize) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", number / 1000, number % 1000) }
}

fn order(id: usize) -> String {
    format!(r#"{{"id":{id},"customer":{{"name":"Customer {}"}},"total":{}}}"#, id % 977, id % 89)
}

/// Produces orders, a group that has read none of them, a dead letter, and a key with HTML.
fn fill(bed: &TestBed, node: &Node<'_>, count: usize) -> anyhow::Result<()> {
    for (topic, partitions) in [("orders", "3"), ("orders-dlq", "1"), ("html", "1")] {
        tool(bed, node, "topics", &["--create", "--topic", topic, "--partitions", partitions])?;
    }
    let mut orders = String::new();
    for id in 0..count {
        writeln!(orders, "order-{id}\t{}", order(id))?;
    }
    let send = |topic: &str, arguments: &[&str], lines: &str| {
        let mut kcat = bed.kcat.command();
        kcat.args(["-P", "-b", &node.bootstrap(), "-t", topic, "-K", "\t"]).args(arguments);
        execute_ok(kcat, lines).map(drop)
    };
    send("orders", &[], &orders)?;
    let headers = [
        "-H",
        "__connect.errors.topic=orders",
        "-H",
        "__connect.errors.partition=0",
        "-H",
        "__connect.errors.exception.message=no such customer",
    ];
    send("orders-dlq", &headers, &format!("order-{ORDER}\t{}\n", order(ORDER)))?;
    send("html", &[], &format!("{HTML}\t<script>document.title=2</script>\n"))?;
    let reset = ["--group", "billing", "--topic", "orders", "--reset-offsets", "--to-earliest", "--execute"];
    tool(bed, node, "consumer-groups", &reset)
}

fn tool(bed: &TestBed, node: &Node<'_>, name: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let mut tool = bed.tool(Product::Ottla, name)?;
    run_tool(tool.args(["--bootstrap-server", &node.bootstrap()]).args(arguments))
}
