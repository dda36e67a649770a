//! `docs/reference/metrics.md`: a description of every metric.

use std::fmt::Write as _;

use super::alerts;
use crate::metrics::metric::{Family, Kind, Metric, Severity};
use crate::metrics::table::FAMILIES;

const INTRODUCTION: &str = "# Metrics

A node's metrics for Prometheus, under the names that the usual exporter gives to Kafka's metrics. Names of metrics that only Ottla has begin with
`ottla_`. This page is generated from the code by `cargo xtask docs`.

| endpoint | access |
| --- | --- |
| `/metrics` of the [console](../operating/console.md): <http://localhost:8080/metrics> with `ottla` running | the console's users; if they sign in, with name and password (HTTP Basic) |
| `http://HOST:PORT/metrics` with `ottla.metrics.listener=HOST:PORT` in the node's file | all clients that can reach the address |

The format is OpenMetrics if the `Accept` header asks for it, otherwise Prometheus' text format. For Prometheus:

```yaml
rule_files: [alerts.yml]
scrape_configs:
  - job_name: ottla
    static_configs: [{targets: ['localhost:8080']}]
```

- [`metrics/alerts.yml`](../metrics/alerts.yml) has the [alerts](#alerts).
- [`metrics/grafana.json`](../metrics/grafana.json) is a dashboard: in Grafana, choose *Dashboards*, *New*, *Import*, and load the file.
";

/// The page, as Markdown.
pub fn reference_page() -> String {
    let mut page = INTRODUCTION.to_owned();
    write_alerts(&mut page);
    FAMILIES.iter().for_each(|family| write_family(&mut page, family));
    page
}

fn write_alerts(page: &mut String) {
    push(page, "\n## Alerts\n\n| alert | condition | remedy |\n| --- | --- | --- |\n");
    for (_, alert) in alerts() {
        let condition = format!("{} {}", alert.expression, alert.limit.comparison());
        let duration = if alert.minutes > 0 { format!(" for {} min", alert.minutes) } else { String::new() };
        let severity = match alert.severity {
            Severity::Critical => " (critical)",
            Severity::Warning => "",
        };
        push(page, &format!("| {}{severity} | `{condition}`{duration} | {} |\n", alert.name, alert.remedy));
    }
}

fn write_family(page: &mut String, family: &Family) {
    push(page, &format!("\n## {}\n\n| metric | labels | description |\n| --- | --- | --- |\n", family.title));
    for metric in family.metrics {
        push(page, &format!("| `{}` | {} | {} |\n", metric.exported(), labels(metric), meaning(metric)));
    }
}

fn labels(metric: &Metric) -> String {
    metric.labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ")
}

fn meaning(metric: &Metric) -> String {
    let count = match metric.kind {
        Kind::Summary => format!(" `{}_count` is the number of measurements.", metric.name),
        Kind::Counter | Kind::Gauge => String::new(),
    };
    let advice = if metric.advice.is_empty() { String::new() } else { format!(" {}", metric.advice) };
    format!("{}.{advice}{count}", metric.help)
}

fn push(page: &mut String, text: &str) {
    page.write_str(text).expect("writing to a string cannot fail");
}
