//! `connector verify`: has the worker compare the tables of a sink with those of their source.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use ottla_connect::rest::escape;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{Worker, snapshot};

pub(super) const REPAIR: OptionSpec = OptionSpec::flag(
    "repair",
    "With verify: re-snapshot the tables that differ from the source. --mend is an alias.",
)
.with_alias("mend");

const PAUSE: Duration = Duration::from_millis(100);

/// How often a long comparison tells its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// Fails unless all tables are equal, or are re-snapshotted.
pub(super) async fn verify(
    worker: &Worker,
    arguments: &Arguments,
    console: &mut Console<'_>,
    sink: &str,
    tables: &[&str],
) -> Result<(), Stop> {
    if worker.ask("GET", "/", None).await?["commit"] != "ottla" {
        return Err(Stop::Message("verify needs Ottla's own worker".to_owned()));
    }
    let target = format!("/connectors/{}/verification", escape(sink));
    let query: Vec<_> = tables.iter().map(|table| format!("table={}", escape(table))).collect();
    worker.ask("POST", &format!("{target}?{}", query.join("&")), None).await?;
    let (mut found, mut told) = (Vec::new(), Instant::now());
    loop {
        let report = worker.ask("GET", &target, None).await?;
        for table in report["tables"].as_array().into_iter().flatten().skip(found.len()) {
            write!(console.out(), "{}", lines(table))?;
            found.push(table.clone());
            told = Instant::now();
        }
        let Some(topic) = report["running"]["topic"].as_str() else { break };
        if told.elapsed() >= PROGRESS_INTERVAL {
            writeln!(console.out(), "{topic}: {} rows read in this pass", report["running"]["rows"])?;
            told = Instant::now();
        }
        console.flush()?;
        sleep(PAUSE).await;
    }
    let with = |state: &'static str| found.iter().filter(move |table| table["state"] == state);
    if arguments.has(&REPAIR) {
        let mut orders = BTreeMap::<_, Vec<_>>::new();
        for (source, pattern) in
            with("differs").filter_map(|table| table["source"].as_str().zip(table["pattern"].as_str()))
        {
            orders.entry(source).or_default().push(pattern);
        }
        for (source, patterns) in orders {
            snapshot::snapshot(worker, arguments.into(), console, source, &patterns).await?;
        }
    } else if let count @ 1.. = with("differs").count() {
        return Err(Stop::Message(format!(
            "{count} of {} tables differ: use --repair to re-snapshot them",
            found.len()
        )));
    }
    match with("unknown").count() {
        0 => Ok(()),
        count => Err(Stop::Message(format!(
            "{count} of {} tables could not be compared in full; the output above shows the cause for each",
            found.len()
        ))),
    }
}

fn lines(table: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().replace(char::is_control, " ");
    let topic = text(&table["topic"]);
    if table["cause"].is_string() {
        let state = if table["state"] == "differs" { "differs" } else { "not compared" };
        return format!("{topic}: {state}: {}\n", text(&table["cause"]));
    }
    let mut lines = match (table["differing"].as_u64().unwrap_or_default(), table["is_counted"] == true) {
        (0, _) if table["state"] == "unknown" => {
            format!(
                "{topic}: equal as far as change events can represent the values, rows: {}",
                table["rows"]
            )
        }
        (0, _) => format!("{topic}: equal, rows: {}", table["rows"]),
        (count, is_counted) => {
            format!(
                "{topic}: differs in {}{count} of {} rows",
                if is_counted { "" } else { "at least " },
                table["rows"]
            )
        }
    };
    if let Some(count @ 1..) = table["changed_meanwhile"].as_u64() {
        lines += &format!("; changed meanwhile, and not compared: {count}");
    }
    let inexact: Vec<_> = table["inexact_columns"].as_array().into_iter().flatten().map(text).collect();
    if !inexact.is_empty() {
        lines += &format!("; not compared exactly: {}", inexact.join(", "));
    }
    for loss in table["losses"].as_array().into_iter().flatten() {
        lines += &format!("\n  {}", text(loss));
    }
    for row in table["named"].as_array().into_iter().flatten() {
        lines += &format!("\n  {} {}", text(&row["fault"]), text(&row["key"]));
    }
    lines + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn mend_is_an_alias_of_repair() {
        for line in ["verify shop --repair", "verify shop --mend"] {
            assert!(Arguments::of_options(&[REPAIR], line).has(&REPAIR), "{line}");
        }
    }

    #[test]
    fn keys_stay_on_their_lines() {
        let named = [json!({"key": "(a\n\u{1b}b)", "fault": "missing"})];
        let table = json!({"topic": "t", "rows": 9, "differing": 1, "is_counted": true, "changed_meanwhile": 2, "named": named});
        assert_eq!(
            lines(&table),
            "t: differs in 1 of 9 rows; changed meanwhile, and not compared: 2\n  missing (a  b)\n"
        );
    }
}
