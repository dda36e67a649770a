//! A standalone console for two clusters, the larger one with three nodes, a hundred topics, and a hundred partitions in one of them.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use ottla_rival::files::renew;
use ottla_rival::{Cluster, Server, ports};
use serde_json::{Value, json};

use super::{order, tool};
use crate::browser::{Browser, Scheme};
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

/// The topic with a hundred partitions.
const WIDE: &str = "wide";
const MESSAGES: usize = 5000;

/// The other topics.
const TOPICS: usize = 99;

/// The topic of the small cluster.
const SMALL: &str = "of-the-small-cluster";

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = Cluster::formatted(&bed.pair, [bed.subject; 3], "console-large")?;
    cluster.start()?;
    fill(&cluster)?;
    produce(bed, &cluster)?;
    let small = bed.fresh("console-small")?;
    tool(bed, &small, "topics", &["--create", "--topic", SMALL])?;
    let dir = small.dir();
    let file = dir.join("small.properties");
    fs::write(&file, format!("bootstrap.servers={}\n", small.bootstrap()))?;
    let [port] = ports::free()?;
    let page = format!("http://127.0.0.1:{port}/");
    let mut command = Command::new(&bed.pair.ottla);
    command.args([
        "console",
        "--listen",
        &format!("127.0.0.1:{port}"),
        "--bootstrap-server",
        &cluster.bootstrap(),
    ]);
    command.arg("--cluster").arg(format!("small={}", file.display()));
    let _console = Server::start(command, port, &dir.join("console-large.log"))?;
    let browser = &Browser::start(&dir.join("browser"))?;
    browser.open(&page)?;

    report.check("the overview is about all nodes", || {
        browser.see("Group billing has no members")?;
        cluster.node(3).kill()?;
        browser.see_unfolded("Start broker 3.")?;
        cluster.node(3).start()?;
        let remedy = "return document.body.textContent.includes('Start broker 3.')";
        until(|| Ok(browser.run(remedy)? == json!(false)))
    });
    report.check("the traffic of topics is measured", || {
        // Rates need two measurements.
        until(|| {
            produce(bed, &cluster)?;
            let busiest = "return [...document.querySelectorAll('main td a')].some((link) => link.innerText === 'wide')";
            Ok(browser.run(busiest)? == json!(true))
        })?;
        browser.click(WIDE)?;
        browser.click("Groups and users")?;
        browser.see("Messages per second")?;
        browser.see("billing")
    });
    report.check("the newest messages of a hundred partitions are in order", || {
        let script = format!(
            "return (async () => {{
                const answer = await fetch('/api/topics/{WIDE}/messages?limit=1000');
                const lines = (await answer.text()).trim().split('\\n').map(JSON.parse);
                return lines.flatMap(({{ record }}) => record ? [record.time] : []);
            }})()"
        );
        let times = browser.run(&script)?;
        let times: Vec<i64> = times.as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
        ensure!(times.len() == 1000, "{} messages", times.len());
        ensure!(times.is_sorted_by(|newer, older| newer >= older), "the times are {times:?}");
        Ok(())
    });
    report.check("the move of a hundred partitions has a preview", || {
        browser.click("Partitions")?;
        browser.click("Move to other nodes")?;
        browser.see("Cancel")?;
        browser.click("Cancel")
    });
    report.check("focus, selection and clicks survive each refresh", || {
        let pages = [
            ("", "/api/overview"),
            ("groups/billing", "/api/groups/billing"),
            ("topics", "/api/topics"),
            ("groups", "/api/groups"),
            ("topics/wide/use", "/api/topics/wide/use"),
        ];
        for (path, asked) in pages.into_iter().take(bed.pick(pages.len(), 2)) {
            browser.open(&format!("{page}#/{path}"))?;
            stays(browser, asked).with_context(|| format!("on the page #/{path}"))?;
        }
        Ok(())
    });
    report.check("another cluster is shown by its name", || {
        browser.open(&page)?;
        browser.run(
            "const list = document.querySelector('#clusters select'); list.value = 'small'; \
             list.dispatchEvent(new Event('change'))",
        )?;
        browser.click("Topics")?;
        browser.see(SMALL)?;
        let path = browser.run("return location.pathname")?;
        ensure!(path == "/clusters/small/", "the page is at {path}");
        Ok(())
    });
    report.check("no page is wider than a phone", || show_on_phone(bed, browser, &page));
    Ok(())
}

/// Creates the topics, and a group that has read nothing.
fn fill(cluster: &Cluster<'_>) -> anyhow::Result<()> {
    cluster.tool("topics", &["--create", "--topic", WIDE, "--partitions", "100"])?;
    for number in 1..=TOPICS {
        cluster
            .tool("topics", &["--create", "--topic", &format!("shop-{number:02}"), "--partitions", "3"])?;
    }
    let reset = ["--group", "billing", "--topic", WIDE, "--reset-offsets", "--to-earliest", "--execute"];
    cluster.tool("consumer-groups", &reset).map(drop)
}

fn produce(bed: &TestBed, cluster: &Cluster<'_>) -> anyhow::Result<()> {
    let mut lines = String::new();
    for id in 0..MESSAGES {
        writeln!(lines, "order-{id}\t{}", order(id))?;
    }
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &cluster.bootstrap(), "-t", WIDE, "-K", "\t"]);
    execute_ok(kcat, &lines).map(drop)
}

/// Checks that a link keeps the focus and its text the selection while the page asks twice more.
fn stays(browser: &Browser, asked: &str) -> anyhow::Result<()> {
    let is_there = "return document.querySelector('main td a') !== null";
    until(|| Ok(browser.run(is_there)? == json!(true)))?;
    browser.run(
        "window.link = document.querySelector('main td a'); link.focus(); \
         getSelection().selectAllChildren(link); window.text = String(getSelection())",
    )?;
    let count = format!(
        "return performance.getEntriesByType('resource').filter(({{ name }}) => new URL(name).pathname === '{asked}').length"
    );
    let before = browser.run(&count)?.as_u64();
    until(|| Ok(browser.run(&count)?.as_u64() > before.map(|before| before + 1)))?;
    let kept = browser.run(
        "return [link.isConnected, document.activeElement === link, text !== '' && String(getSelection()) === text]",
    )?;
    ensure!(kept == json!([true, true, true]), "the link is there, has the focus, is selected: {kept}");
    Ok(())
}

/// Checks that each page fits, and takes its picture by night.
fn show_on_phone(bed: &TestBed, browser: &Browser, page: &str) -> anyhow::Result<()> {
    let folder = bed.work().join("phone");
    renew(&folder)?;
    browser.set_phone(true)?;
    browser.set_scheme(Scheme::Dark)?;
    let shown = show_pages(browser, page, &folder);
    browser.set_scheme(Scheme::Light)?;
    browser.set_phone(false)?;
    shown
}

fn show_pages(browser: &Browser, page: &str, folder: &Path) -> anyhow::Result<()> {
    let mut wide = Vec::new();
    for (path, text) in [
        ("", "Log directories"),
        ("topics", WIDE),
        ("topics/wide/messages", "order-"),
        ("topics/wide/use", "billing"),
        ("topics/wide/partitions", "End offset"),
        ("topics/wide/settings", "retention.ms"),
        ("groups", "billing"),
        ("groups/billing", "The group has no members."),
        ("nodes/1", "log.dirs"),
        ("access", "Quotas"),
    ] {
        browser.open("about:blank")?;
        browser.open(&format!("{page}#/{path}"))?;
        browser.see(text)?;
        browser.screenshot(&folder.join(format!("phone-{}.webp", path.replace('/', "-"))))?;
        let width = browser.run("return document.documentElement.scrollWidth")?.as_u64().unwrap_or_default();
        if width > 390 {
            wide.push(format!("#/{path}: {width}"));
        }
    }
    ensure!(wide.is_empty(), "wider than 390 pixels: {wide:?}");
    Ok(())
}
