//! `docs/metrics/alerts.yml`: alert rules for Prometheus.

use serde_json::Value;

use super::alerts;
use crate::metrics::metric::{Alert, Severity};

/// The rules, as YAML.
pub fn alert_rules() -> String {
    let mut rules = "# Alerts on Ottla's metrics, generated from the code by cargo xtask docs. Prometheus reads them by rule_files.\n\
                     groups:\n  - name: ottla\n    rules:\n"
        .to_owned();
    alerts().for_each(|(_, alert)| rules.push_str(&rule(&alert)));
    rules
}

fn rule(alert: &Alert) -> String {
    let severity = match alert.severity {
        Severity::Critical => "critical",
        Severity::Warning => "warning",
    };
    let condition = format!("{} {}", alert.expression, alert.limit.comparison());
    format!(
        "      - alert: {}\n        expr: {}\n        for: {}m\n        labels:\n          severity: {severity}\n        \
         annotations:\n          summary: {}\n          description: {}\n",
        alert.name,
        quoted(&condition),
        alert.minutes,
        quoted(alert.summary),
        quoted(alert.remedy),
    )
}

/// A quoted string of JSON, which is valid YAML, too.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}
