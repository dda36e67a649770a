//! The page Flow shows what feeds what, and leads to the pages of its boxes.

use anyhow::{Context as _, ensure};
use ottla_rival::Product;
use serde_json::json;

use super::{Setup, grouped};
use crate::browser::Browser;
use crate::process::until;
use crate::report::Report;
use crate::test_bed::TestBed;

/// Lays out random graphs with cycles, and returns the first fault.
const LAYOUTS: &str = "return import('./flow-layout.js').then(({ layOut, HEIGHT }) => {
    let seed = 1;
    const random = (below) => (seed = (seed * 48271) % 2147483647) % below;
    for (const count of [...Array(40).keys(), 500]) {
        const ids = [...Array(count).keys()].flatMap((at) => [`topic:${at}`, `query:${at}`]);
        const links = ids.map((_, at) => ({ from: ids[2 * random(count) + at % 2], to: ids[2 * random(count) + 1 - at % 2] }));
        const { corners, paths, width, height } = layOut(ids, links);
        if (paths.join().includes('NaN')) return `a link of ${count} topics has no path`;
        for (const [x, y] of corners) {
            if (!(x >= 0 && y >= 0 && x < width && y + HEIGHT <= height)) return `a box of ${count} topics is outside`;
            if (corners.filter(([left, top]) => left === x && Math.abs(top - y) < HEIGHT).length > 1) return `${count} topics overlap`;
        }
    }
    return 'none';
})";

/// The group `billing` has read none of the `count` orders.
pub(super) fn check(bed: &TestBed, report: &mut Report, setup: &Setup<'_>, browser: &Browser, count: usize) {
    report.check("a topic's flow has its producer and its group", || {
        browser.open(&format!("{}#/topics/orders", setup.page))?;
        browser.click("Show its flow")?;
        browser.see("Upstream and downstream of orders.")?;
        browser.see(&format!("lag {}", grouped(count)))?;
        if bed.subject == Product::Ottla {
            return see_boxes(browser, &["group:billing", "producer:", "topic:orders"]);
        }
        browser.see("do not report their producers")?;
        see_boxes(browser, &["group:billing", "topic:orders"])
    });
    report.check("keys follow the flow to a group's page", || {
        let press = |key: &str| {
            let event = format!("new KeyboardEvent('keydown', {{key: {}, bubbles: true}})", json!(key));
            browser.run(&format!("document.activeElement.dispatchEvent({event})"))
        };
        browser.run("document.querySelector('.box.marked').focus()")?;
        press("ArrowRight")?;
        press(" ")?;
        browser.see("The group has a lag, but no members.")?;
        press("Enter")?;
        browser.see("Committed offset")
    });
    report.check("boxes of flows with cycles do not overlap", || {
        let fault = browser.run(LAYOUTS)?;
        ensure!(fault == "none", "{fault}");
        Ok(())
    });
}

/// Searches the flow of the demo. The clients and the group of a query are no boxes of their own.
pub(super) fn find_query(browser: &Browser, flow: &str) -> anyhow::Result<()> {
    browser.open(&format!("{flow}?find=demo_suspects"))?;
    see_boxes(browser, &["producer:", "query:", "topic:demo_payments", "topic:demo_suspects"])?;

    // The box of the view has the name of its topic, and comes first.
    browser.click("demo_suspects")?;
    browser.see("Reads demo_payments")?;
    browser.click("Its topic")?;
    browser.see("Produce a message")
}

/// Waits until the sorted ids of all boxes begin with these texts.
fn see_boxes(browser: &Browser, wanted: &[&str]) -> anyhow::Result<()> {
    let mut ids: Vec<String> = Vec::new();
    let seen = until(|| {
        let script = "return [...document.querySelectorAll('.box')].map((box) => box.dataset.id).sort()";
        ids = serde_json::from_value(browser.run(script)?)?;
        Ok(ids.len() == wanted.len() && ids.iter().zip(wanted).all(|(id, start)| id.starts_with(start)))
    });
    seen.with_context(|| format!("the flow has {ids:?}, expected {wanted:?}"))
}
