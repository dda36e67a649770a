//! From a topic of plain JSON to a live map; the list beside the editor for SQL, and its completions; the numbers of messages.

use anyhow::{Context, ensure};
use serde_json::json;

use super::demo::texts;
use crate::browser::Browser;
use crate::process::until;
use crate::report::Report;

/// The node has the demo.
pub(super) fn check(report: &mut Report, browser: &Browser, page: &str) {
    report.check("a link leads from positions to a live map", || follow_ships(browser, page));
    report.check("maps find positions and keys by their names", || find_positions(browser));
    report.check("the page SQL lists and completes names", || complete(browser, page));
    report.check("the list of topics counts messages", || {
        browser.open(&format!("{page}topics"))?;
        let count =
            |topic: &str| texts(browser, &format!("tr:has([href='#/topics/{topic}']) td:nth-child(6)"));
        until(|| Ok(count("ships-at-sea")? == ["≤ 5"]))?;
        let plain = count("demo_orders")?.concat();
        ensure!(plain.replace(',', "").parse::<u64>().is_ok(), "a topic without compaction has {plain}");
        Ok(())
    });
}

fn follow_ships(browser: &Browser, page: &str) -> anyhow::Result<()> {
    let post = |path: &str, body| {
        browser.run(&format!(
            "return import('./api.js').then(api => api.change('POST', '{path}'.split('/'), {body}))"
        ))
    };
    let send = |ship: &str, lat: f64, lng: f64| {
        post(
            "topics/ships-at-sea/messages",
            json!({"key": ship, "value": json!({"lat": lat, "lng": lng}).to_string()}),
        )
    };
    post("topics", json!({"name": "ships-at-sea", "settings": {"cleanup.policy": "compact"}}))?;
    send("west", -17.5, 179.5)?;
    send("east", -17.1, -179.5)?;
    send("lost", 91.5, 10.5)?;
    browser.open(&format!("{page}sql?topic=ships-at-sea&view=map&from=beginning"))?;
    browser.see("has no stream yet")?;
    browser.click("Run")?;
    browser.see("2 marks, one for each ROWKEY. 1 row had no valid position.")?;
    let scale = texts(browser, ".ruler")?.concat();
    ensure!(["10 km", "20 km", "50 km"].contains(&&*scale), "across the date line, the scale is {scale}");
    browser.click("Clear")?;
    let sql = "SET 'auto.offset.reset' = 'earliest'; SELECT * FROM ships_at_sea EMIT CHANGES;";
    post("boards", json!({"title": "Ships", "tiles": [{"title": "Now", "view": "map", "sql": sql}]}))?;
    browser.open(&format!("{page}boards/ships"))?;
    until(|| Ok(texts(browser, ".tile position-map p")?.concat().starts_with("2 marks")))?;
    send("west", -17.5, -179.9)?;
    send("third", -17.3, 179.9)?;
    browser.see("3 marks")?;
    let script = "return performance.getEntriesByType('resource').map(each => each.name).filter(url => !url.startsWith(origin))";
    let foreign = browser.run(script)?;
    ensure!(foreign == json!([]), "the page has loaded {foreign}");
    Ok(())
}

fn find_positions(browser: &Browser) -> anyhow::Result<()> {
    for (columns, row, expected) in [
        ("ts truck GPSLAT GPSLON", json!(["1", "a", "5", "90"]), json!([["a", 0.75]])),
        ("id to_lat to_lon longitude latitude", json!(["a", "1", "1", "90", "5"]), json!([["a", 0.75]])),
        ("id place _key", json!(["a", r#"{"LAT":5,"LON":90}"#, null]), json!([["a", 0.75]])),
        ("place _key", json!([r#"{"type":"Point","coordinates":[90,5]}"#, "k"]), json!([["k", 0.75]])),
        ("flat salon", json!(["5", "90"]), json!([])),
        ("lat lon", json!(["0", "0"]), json!([])),
        ("lat lon", json!(["", "90"]), json!([])),
        ("lat lon", json!(["5", null]), json!([])),
    ] {
        let marks = browser.run(&format!(
            "return import('./rows.js').then(({{Rows}}) => {{ \
               const columns = '{columns}'.split(' '), rows = new Rows({{columns, types: columns.map(() => 'text')}}, 9); \
               rows.add({row}); \
               return [...rows.positions.marks].map(([key, mark]) => [key, mark.x]) }})"
        ))?;
        ensure!(marks == expected, "{columns} with {row} have the marks {marks}");
    }
    Ok(())
}

fn complete(browser: &Browser, page: &str) -> anyhow::Result<()> {
    browser.open(&format!("{page}sql"))?;
    browser.click("DEMO_TRUCKS")?;
    browser.see("KM_LEFT")?;
    until(|| {
        Ok(texts(browser, "td .links a")?
            .windows(2)
            .any(|topics| topics == ["demo_payments", "demo_suspects"]))
    })
    .context("the fraud rule has no links to its topics")?;
    for (typed, expected) in [
        ("SEL", "SELECT"),
        ("select latest_by", "select latest_by_offset("),
        ("SELECT * FROM demo_tr", "SELECT * FROM demo_trucks"),
        ("FROM demo_trucks t WHERE t.k", "FROM demo_trucks t WHERE t.km_left"),
        ("SELECT 'demo_tr", "SELECT 'demo_tr"),
    ] {
        let completed = browser.run(&format!(
            "const text = document.querySelector('textarea'); text.focus(); text.select(); \
             document.execCommand('insertText', false, {}); \
             text.dispatchEvent(new KeyboardEvent('keydown', {{key: 'Tab'}})); return text.value",
            json!(typed)
        ))?;
        ensure!(completed == expected, "{typed} becomes {completed}");
    }
    Ok(())
}
