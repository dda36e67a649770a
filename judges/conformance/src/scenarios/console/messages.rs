//! Messages in many partitions: their order, pages and links.

use std::fmt::Write as _;
use std::process::Command;

use anyhow::{Context, ensure};
use ottla_rival::Node;
use serde_json::json;

use super::tool;
use crate::browser::Browser;
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

const TOPIC: &str = "clock";

/// The number of messages, one for each second.
const COUNT: usize = 400;

/// The timestamp of the first message.
const BEGIN: u64 = 1_797_926_400_000;

/// A number that JavaScript cannot represent exactly.
const NUMBERS: &str = r#"{"id":73314510714175488,"price":10.10,"big":1e400}"#;

pub(super) fn check(
    bed: &TestBed,
    report: &mut Report,
    node: &Node<'_>,
    browser: &Browser,
) -> anyhow::Result<()> {
    fill(bed, node)?;
    report.check("a period is shown whole and in order, a page after the other", || {
        let second = |number: u64| BEGIN + 1000 * number;
        let script = format!(
            "return (async () => {{
                const keys = [];
                let at = '';
                do {{
                    const query = `limit=40&from=time:{}&until={}&at=${{at}}`;
                    const answer = await fetch(`/api/topics/{TOPIC}/messages?${{query}}`);
                    const lines = (await answer.text()).trim().split('\\n').map(JSON.parse);
                    keys.push(...lines.flatMap(({{ record }}) => record ? [Number(record.key.text)] : []));
                    at = lines.at(-1).end.next;
                }} while (at);
                return keys;
            }})()",
            second(100),
            second(194)
        );
        let keys = browser.run(&script)?;
        ensure!(keys == json!((100..195).collect::<Vec<_>>()), "the messages are {keys}");
        Ok(())
    });
    report.check("Back leads from a message and from a page to the one before", || {
        let first = |wanted: usize| {
            let script = "return document.querySelector('tbody tr')?.cells[3].innerText";
            until(|| Ok(browser.run(script)? == json!(wanted.to_string()))).with_context(|| {
                format!(
                    "{:?} begins with {:?}, not with {wanted}",
                    browser.run("return location.hash"),
                    browser.run(script)
                )
            })
        };
        browser.click("Topics")?;
        browser.click(TOPIC)?;
        first(COUNT - 1)?;
        browser.click("Older messages")?;
        first(COUNT - 51)?;
        browser.run("document.querySelector('tbody a').click()")?;
        browser.see("To read this message from the command line")?;
        let title = browser.run("return document.title")?;
        ensure!(title.as_str().is_some_and(|title| title.ends_with(" · clock · Ottla")), "{title}");
        browser.run("history.back()")?;
        until(|| Ok(browser.run("return document.querySelector('dialog')")?.is_null()))?;
        first(COUNT - 51)?;
        browser.run("history.back()")?;
        first(COUNT - 1)
    });
    report.check("numbers are shown and found as they are written", || {
        browser.click("Topics")?;
        browser.click("spelled")?;
        browser.click("0")?;
        browser.see("\"price\": 10.10,")?;
        browser.see("\"big\": 1e400")?;
        browser.click("id = 73314510714175488")?;
        browser.see("1 found. All messages were searched.")
    });
    report.check("a table that refreshes itself keeps the focus", || {
        browser.click("Groups")?;
        browser.click("billing")?;
        browser.see("orders")?;
        browser.run("window.link = document.querySelector('td a'); link.focus()")?;
        let asked = "return performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('/billing')).length";
        let before = browser.run(asked)?.as_u64();
        until(|| Ok(browser.run(asked)?.as_u64() > before.map(|before| before + 1)))?;
        let is_kept = browser.run("return link.isConnected && document.activeElement === link")?;
        ensure!(is_kept == json!(true), "the link was replaced");
        Ok(())
    });
    Ok(())
}

fn fill(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    for (topic, partitions) in [(TOPIC, "12"), ("spelled", "1")] {
        // The messages have fixed times.
        tool(
            bed,
            node,
            "topics",
            &["--create", "--topic", topic, "--partitions", partitions, "--config", "retention.ms=-1"],
        )?;
    }
    let mut messages = String::new();
    for number in 0..COUNT {
        // From 2026-12-22T08:00:00Z on.
        let (minute, second) = (number / 60, number % 60);
        let time = format!("2026-12-22T08:{minute:02}:{second:02}.000Z");
        writeln!(messages, "{}", json!({"key": number.to_string(), "value": "tick", "timestamp": time}))?;
    }
    for (topic, lines) in
        [(TOPIC, messages), ("spelled", format!("{}\n", json!({"key": "n", "value": NUMBERS})))]
    {
        let mut produce = Command::new(&bed.pair.ottla);
        produce.args(["produce", topic, "--json", "--bootstrap-server", &node.bootstrap()]);
        execute_ok(produce, &lines)?;
    }
    Ok(())
}
