//! `docs/reference/metrics.md`: a description of every metric.

use std::fmt::Write as _;

use super::alerts;
use crate::metrics::metric::{Family, Kind, Metric, Severity};
use crate::metrics::table::FAMILIES;

const INTRODUCTION: &str = "# Metrics

This page lists the Prometheus metrics of a node and the alerts that are based on them. Metrics that Kafka also has use the names that the
Prometheus JMX exporter usually gives them, and metrics that are specific to Ottla begin with `ottla_`. `cargo xtask docs` generates this page
from the source code.

| Endpoint | Who can read it |
| --- | --- |
| `/metrics` on the [console](../operating/console.md) port, which is <http://localhost:8080/metrics> when you run `ottla` | Console users. If the console requires sign-in, send the user name and password with HTTP Basic authentication. |
| `http://HOST:PORT/metrics`, if the node's configuration file sets `ottla.metrics.listener=HOST:PORT` | Any client that can reach the address. |

A node responds in the OpenMetrics format if the `Accept` header requests it, and otherwise in the Prometheus text format. The following
Prometheus configuration scrapes a local node and loads the alert rules:

```yaml
rule_files: [alerts.yml]
scrape_configs:
  - job_name: ottla
    static_configs: [{targets: ['localhost:8080']}]
```

- [`metrics/alerts.yml`](../metrics/alerts.yml) contains the Prometheus rules for the [alerts](#alerts).
- [`metrics/grafana.json`](../metrics/grafana.json) is a Grafana dashboard. To import it, choose *Dashboards*, *New*, *Import* in Grafana, and load the file.
";

/// The page, as Markdown.
pub fn reference_page() -> String {
    let mut page = INTRODUCTION.to_owned();
    write_alerts(&mut page);
    FAMILIES.iter().for_each(|family| write_family(&mut page, family));
    page
}

fn write_alerts(page: &mut String) {
    push(page, "\n## Alerts\n\n| Alert | Condition | What to do |\n| --- | --- | --- |\n");
    for (_, alert) in alerts() {
        let condition = format!("{} {}", alert.expression, alert.limit.comparison()).replace('|', "\\|");
        let duration = if alert.minutes > 0 { format!(" for {} min", alert.minutes) } else { String::new() };
        let severity = match alert.severity {
            Severity::Critical => " (critical)",
            Severity::Warning => "",
        };
        push(page, &format!("| {}{severity} | `{condition}`{duration} | {} |\n", alert.name, alert.remedy));
    }
}

fn write_family(page: &mut String, family: &Family) {
    push(page, &format!("\n## {}\n\n| Metric | Labels | Description |\n| --- | --- | --- |\n", family.title));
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
