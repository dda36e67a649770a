//! From `ottla demo` to a live board; a tile of one's own; what a viewer with a lower role gets; and the removal.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ottla_rival::files::renew;
use ottla_rival::{Server, ports};
use serde_json::json;

use crate::browser::{Browser, Scheme};
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

/// From the command to numbers that change.
const TIME_MAX: Duration = Duration::from_secs(60);

const QUERY: &str = "SELECT city, COUNT(*) AS orders FROM demo_orders GROUP BY city EMIT CHANGES;";

/// A node without a configuration file, on free ports.
struct Site<'a> {
    bed: &'a TestBed,
    dir: PathBuf,
    kafka: u16,
    controller: u16,
    console: u16,
    registry: u16,
    sql: u16,
    rest: u16,
}

pub(super) fn check(bed: &TestBed, report: &mut Report, browser: &Browser) -> anyhow::Result<()> {
    let [kafka, controller, console, registry, sql, rest] = ports::free()?;
    let dir = bed.work().join("nodes/console-demo");
    renew(&dir)?;
    let site = Site { bed, dir, kafka, controller, console, registry, sql, rest };
    let began = Instant::now();
    let node = Server::start(site.demo(), console, &site.log())?;
    if !report.check("ottla demo leads to a board whose numbers change", || watch(&site, browser, began)) {
        return Ok(());
    }
    if !bed.quick {
        report.check("the board has its screenshots", || take_screenshots(bed, browser));
    }
    report.check("a query is pinned, and its tile is moved and renamed", || pin(browser));
    report.check("the flow leads through a query to its topic", || {
        super::flow::find_query(browser, &site.page("flow"))
    });
    super::sql::check(report, browser, &site.page(""));
    report.check("pages of localhost read streams, and write nothing", || read_stream(&site, browser));
    report.check("a view of the user keeps the demo from being removed", || {
        keep_for_view(browser, &site.page(""))
    });
    node.stop()?;
    report.check("a viewer gets no hidden fields by a tile", || view_with_masks(&site, browser));
    report.check("ottla demo remove leaves what is the user's", || remove(&site, browser));
    Ok(())
}

impl Site<'_> {
    fn log(&self) -> PathBuf {
        self.dir.join("node.log")
    }

    fn page(&self, place: &str) -> String {
        format!("http://127.0.0.1:{}/#/{place}", self.console)
    }

    fn command(&self, tool: &str, overrides: &[&str]) -> Command {
        let Self { kafka, controller, .. } = self;
        let listeners = format!("PLAINTEXT://127.0.0.1:{kafka},CONTROLLER://127.0.0.1:{controller}");
        let mut settings = vec![
            format!("listeners={listeners}"),
            format!("advertised.listeners={listeners}"),
            format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}"),
            "ottla.console.connect=".to_owned(),
        ];
        let on = [("registry", self.registry), ("sql", self.sql), ("rest", self.rest)];
        settings.extend(on.map(|(name, port)| format!("ottla.{name}.listener=127.0.0.1:{port}")));
        settings.extend(["connect", "webhook", "mqtt"].map(|name| format!("ottla.{name}.listener=")));
        settings.extend(overrides.iter().map(|setting| (*setting).to_owned()));
        let mut command = Command::new(&self.bed.pair.ottla);
        command.arg(tool).current_dir(&self.dir);
        command.args(settings.iter().flat_map(|setting| ["--override", setting]));
        command
    }

    fn demo(&self) -> Command {
        let mut command = self.command("demo", &[]);
        command.args(["--console", &format!("127.0.0.1:{}", self.console)]);
        command
    }

    fn start(&self, overrides: &[&str]) -> anyhow::Result<Server> {
        let console = format!("ottla.console.listener=127.0.0.1:{}", self.console);
        Server::start(self.command("start", &[overrides, &[&console]].concat()), self.console, &self.log())
    }
}

/// The text of each element.
pub(super) fn texts(browser: &Browser, selector: &str) -> anyhow::Result<Vec<String>> {
    let script =
        format!("return [...document.querySelectorAll({})].map(each => each.textContent)", json!(selector));
    Ok(serde_json::from_value(browser.run(&script)?)?)
}

fn watch(site: &Site<'_>, browser: &Browser, began: Instant) -> anyhow::Result<()> {
    let printed = || fs::read_to_string(site.log());
    let address = format!("Its board: {}\n", site.page("boards/demo"));
    until(|| Ok(printed()?.contains(&address))).with_context(|| printed().unwrap_or_default())?;
    browser.open(&site.page("boards/demo"))?;
    let is_full = || {
        Ok(!texts(browser, ".tile")?.is_empty() && texts(browser, ".tile :is(.blank, .failure)")?.is_empty())
    };
    until(is_full).with_context(|| format!("the tiles have {:?}", texts(browser, ".tile .view")))?;
    let first = texts(browser, ".figure")?;
    until(|| Ok(texts(browser, ".figure")? != first))?;
    ensure!(began.elapsed() < TIME_MAX, "it took {:?}", began.elapsed());
    let views = texts(browser, "[aria-label=views] dd")?;
    let views: Vec<u64> = views.iter().map(|text| text.replace(',', "").parse()).collect::<Result<_, _>>()?;
    ensure!(views.len() == 10 && views.is_sorted_by(|one, next| one >= next), "the top ten are {views:?}");
    Ok(())
}

fn take_screenshots(bed: &TestBed, browser: &Browser) -> anyhow::Result<()> {
    for (scheme, name) in [(Scheme::Dark, "dark"), (Scheme::Light, "light")] {
        browser.set_scheme(scheme)?;
        browser.screenshot(&bed.work().join(format!("console/board-{name}.webp")))?;
    }
    Ok(())
}

fn pin(browser: &Browser) -> anyhow::Result<()> {
    let titles = || texts(browser, ".tile h2");
    browser.click("SQL")?;
    browser.click("Streaming SQL")?;
    browser.see("in the ksqlDB dialect")?;
    browser.see("Running queries")?;
    browser.run(&format!("document.querySelector('textarea').value = {}", json!(QUERY)))?;
    browser.click("Run")?;
    browser.click("Pin to a board")?;
    browser.write("Title", "Cities")?;
    browser.choose("Show as", "Bars")?;
    browser.click("Pin")?;
    until(|| Ok(!texts(browser, ".tile:last-child:has(.live) dt")?.is_empty()))?;
    // These go to the last tile that has such a button.
    browser.click("Edit")?;
    browser.click("Change")?;
    browser.write("Title", "Orders by city")?;
    browser.write("Query", "DROP STREAM demo_orders;")?;
    browser.click("Save")?;
    browser.see("a tile is read-only")?;
    browser.write("Query", QUERY)?;
    browser.click("Save")?;
    browser.see("Orders by city")?;
    browser.click("←")?;
    until(|| Ok(titles()?.ends_with(&["Orders by city".to_owned(), "Trucks".to_owned()])))?;
    browser.click("Done")
}

fn read_stream(site: &Site<'_>, browser: &Browser) -> anyhow::Result<()> {
    // Any page at another port will do.
    browser.open(&format!("http://localhost:{}/subjects", site.registry))?;
    let rest = format!("http://127.0.0.1:{}", site.rest);
    browser.run(&format!(
        "window.seen = []; \
         new EventSource('{rest}/stream/demo_stock?from=30m&key=*tea*').onmessage = event => seen.push(JSON.parse(event.data)); \
         fetch('{rest}/topics/demo_stock', {{method: 'POST', mode: 'no-cors', body: new Blob(['{{\"records\": [{{\"key\": \"dGVh\"}}]}}'])}}); \
         fetch('{rest}/topics').then(() => window.listed = true, () => window.listed = false)"
    ))?;
    until(|| Ok(browser.run("return seen.length > 100 && 'listed' in window")? == true))?;
    let keys = browser.run("return [...new Set(seen.map(record => record.key))].sort()")?;
    ensure!(keys == json!(["green-tea", "teapot"]), "the keys are {keys}");
    ensure!(browser.run("return listed")? == false, "the page may list topics");
    let minutes = browser.run("return (Date.now() - seen[0].timestamp) / 60000")?;
    ensure!(
        minutes.as_f64().is_some_and(|minutes| (25.0..31.0).contains(&minutes)),
        "the first record is {minutes} minutes old"
    );
    Ok(())
}

fn keep_for_view(browser: &Browser, page: &str) -> anyhow::Result<()> {
    let call = |arguments: &str| {
        browser.run(&format!(
            "return import('./api.js').then(api => api.change({arguments})).catch(error => error.message)"
        ))
    };
    let ask = |sql: &str| {
        let request = json!({"method": "POST", "headers": {"content-type": "application/json"}, "body": json!({"sql": sql}).to_string()});
        browser.run(&format!("return fetch('/api/questions', {request}).then(answer => answer.text())"))
    };
    browser.open(page)?;
    let created = ask("create materialized view mine as select count(*) from demo_orders")?;
    let refusal = call("'DELETE', ['demo']")?;
    ensure!(refusal.to_string().contains("the view mine reads demo_orders"), "{created} and then {refusal}");
    ask("drop materialized view mine").map(drop)
}

fn view_with_masks(site: &Site<'_>, browser: &Browser) -> anyhow::Result<()> {
    let node = site.start(&["ottla.console.roles=look:*", "ottla.console.masks=demo_orders:customer"])?;
    browser.open(&site.page("boards/demo"))?;
    // Three tiles of the demo read its orders, and so does the pinned one.
    until(|| {
        Ok(texts(browser, ".tile .failure")?.iter().filter(|text| text.contains("has hidden fields")).count()
            == 4)
    })?;
    browser.see("/products/coffee")?;
    ensure!(texts(browser, "#edit")?.is_empty(), "a viewer can edit the board");
    browser.open("about:blank")?;
    node.stop().map(drop)
}

/// Without a running node, as after Ctrl-C.
fn remove(site: &Site<'_>, browser: &Browser) -> anyhow::Result<()> {
    let mut command = site.demo();
    command.arg("remove");
    execute_ok(command, "")?;
    let node = site.start(&[])?;
    let topics = |arguments: &[&str]| {
        let mut command = Command::new(&site.bed.pair.ottla);
        command.args(["topics", "--bootstrap-server", &format!("127.0.0.1:{}", site.kafka)]).args(arguments);
        execute_ok(command, "").map(|output| output.stdout)
    };
    let left = topics(&["--list"])?;
    ensure!(!left.to_lowercase().contains("demo"), "the topics are {left}");
    browser.open(&site.page("boards/demo"))?;
    browser.see("DEMO_ORDERS")?;
    let titles = texts(browser, ".tile h2")?;
    ensure!(titles == ["Orders by city"], "the tiles are {titles:?}");

    // The overview has the first steps only without topics.
    topics(&["--delete", "--topic", "ships-at-sea"])?;
    browser.click("Overview")?;
    browser.see(&format!("curl http://127.0.0.1:{}/topics", site.rest))?;
    browser.click("Start the demo")?;
    topics(&["--create", "--topic", "demo_orders"])?;
    browser.click("Start")?;
    browser.see("the topic demo_orders exists and does not belong to the demo")?;
    let mut command = Command::new(&site.bed.pair.ottla);
    command.args(["demo", "remove", "--console", &format!("127.0.0.1:{}", site.console)]);
    execute_ok(command, "")?;
    ensure!(topics(&["--list"])?.contains("demo_orders"), "the user's topic is gone");
    browser.open("about:blank")?;
    node.stop().map(drop)
}
