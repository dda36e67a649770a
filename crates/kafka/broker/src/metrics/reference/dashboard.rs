//! `docs/metrics/grafana.json`: a dashboard that Grafana imports as it is.

use serde_json::{Value, json};

use super::alerts;
use crate::metrics::metric::{Family, Graph, Kind, Limit, Metric, Unit};
use crate::metrics::table::FAMILIES;

/// The width of Grafana's grid.
const COLUMNS: usize = 24;

const ALERT_WIDTH: usize = 4;
const ALERT_HEIGHT: usize = 4;
const GRAPH_WIDTH: usize = 8;
const GRAPH_HEIGHT: usize = 8;

/// The nodes that are selected at the top of the page.
const NODES: &str = "instance=~\"$instance\"";

/// The panels placed so far.
#[derive(Default)]
struct Panels {
    placed: Vec<Value>,
    x: usize,
    y: usize,
    /// Height of the current line.
    height: usize,
}

/// The dashboard, as JSON.
pub fn dashboard() -> String {
    let mut panels = Panels::default();
    panels.row("Alerts");
    for (metric, alert) in alerts() {
        let limit = match alert.limit {
            Limit::Above(limit) => {
                json!([{"color": "green", "value": null}, {"color": "red", "value": limit + 1e-9}])
            }
            Limit::Below(limit) => {
                json!([{"color": "red", "value": null}, {"color": "green", "value": limit}])
            }
        };
        let worst = if matches!(alert.limit, Limit::Above(_)) { "max" } else { "min" };
        let panel = json!({
            "type": "stat",
            "title": spaced(alert.name.trim_start_matches("Ottla")),
            "description": alert.remedy,
            "fieldConfig": {
                "defaults": {"unit": unit(metric, false), "thresholds": {"mode": "absolute", "steps": limit}},
                "overrides": [],
            },
            "options": {"colorMode": "background", "graphMode": "none", "reduceOptions": {"calcs": ["lastNotNull"]}},
            "targets": [target(&format!("{worst}({})", alert.expression), "")],
        });
        panels.add(panel, ALERT_WIDTH, ALERT_HEIGHT);
    }
    for family in FAMILIES {
        family_graphs(&mut panels, family);
    }
    let dashboard = json!({
        "title": "Ottla",
        "uid": "ottla",
        "tags": ["ottla", "kafka"],
        "editable": true,
        "schemaVersion": 39,
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [
            {"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus"},
            {
                "name": "instance",
                "label": "Node",
                "type": "query",
                "datasource": source(),
                "query": {"query": "label_values(kafka_server_kafkaserver_brokerstate, instance)", "refId": "instance"},
                "refresh": 2,
                "includeAll": true,
                "multi": true,
                "current": {"text": "All", "value": "$__all"},
            },
        ]},
        "panels": panels.placed,
    });
    format!("{dashboard:#}\n")
}

fn family_graphs(panels: &mut Panels, family: &Family) {
    let drawn: Vec<(&Metric, Graph)> =
        family.metrics.iter().filter_map(|metric| Some((*metric, metric.graph?))).collect();
    if !drawn.is_empty() {
        panels.row(family.title);
    }
    for (metric, graph) in drawn {
        let (expression, legend) = query(metric, graph);
        let title = match metric.kind {
            Kind::Counter => format!("{} (per second)", metric.help),
            Kind::Gauge => metric.help.to_owned(),
            Kind::Summary => format!("{} (99th percentile)", metric.help),
        };
        let panel = json!({
            "type": "timeseries",
            "title": title,
            "description": metric.advice,
            "fieldConfig": {
                "defaults": {"unit": unit(metric, metric.kind == Kind::Counter), "min": 0},
                "overrides": [],
            },
            "options": {"legend": {"displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi", "sort": "desc"}},
            "targets": [target(&expression, &legend)],
        });
        panels.add(panel, GRAPH_WIDTH, GRAPH_HEIGHT);
    }
}

/// The PromQL expression of a graph, and the legend of its lines.
fn query(metric: &Metric, graph: Graph) -> (String, String) {
    // Leaves out values without the label, which are sums of the others.
    let chosen = match graph {
        Graph::Node => NODES.to_owned(),
        Graph::Largest(label) => format!("{NODES},{label}!=\"\""),
        Graph::Errors => format!("{NODES},error!=\"NONE\""),
    };
    let name = metric.exported();
    let values = match metric.kind {
        Kind::Counter => format!("rate({name}{{{chosen}}}[$__rate_interval])"),
        Kind::Gauge => format!("{name}{{{chosen}}}"),
        Kind::Summary => format!("{name}{{{chosen},quantile=\"0.99\"}}"),
    };
    let label = match graph {
        Graph::Node => return (values, "{{instance}}".to_owned()),
        Graph::Largest(label) => label,
        Graph::Errors => "error",
    };
    let combined = if metric.kind == Kind::Summary || metric.unit == Unit::Seconds { "max" } else { "sum" };
    (format!("topk(10, {combined} by ({label}) ({values}))"), format!("{{{{{label}}}}}"))
}

fn target(expression: &str, legend: &str) -> Value {
    json!({"refId": "A", "datasource": source(), "expr": expression, "legendFormat": legend})
}

/// The data source that is selected at the top of the page.
fn source() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

/// Grafana's name of a unit.
fn unit(metric: &Metric, is_rate: bool) -> &'static str {
    match metric.unit {
        Unit::Bytes if is_rate => "Bps",
        Unit::Number if is_rate => "ops",
        Unit::Number => "short",
        Unit::Bytes => "bytes",
        Unit::Milliseconds => "ms",
        Unit::Seconds => "s",
        Unit::Percent => "percent",
        Unit::Share => "percentunit",
    }
}

/// `NoActiveController` as words.
fn spaced(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
            words.extend(letter.to_lowercase());
        } else {
            words.push(letter);
        }
    }
    words
}

impl Panels {
    fn row(&mut self, title: &str) {
        self.break_line();
        let place = json!({"x": 0, "y": self.y, "w": COLUMNS, "h": 1});
        let id = self.placed.len() + 1;
        self.placed.push(json!({"id": id, "type": "row", "title": title, "gridPos": place, "collapsed": false, "panels": []}));
        self.y += 1;
    }

    fn add(&mut self, mut panel: Value, width: usize, height: usize) {
        if self.x + width > COLUMNS {
            self.break_line();
        }
        panel["id"] = json!(self.placed.len() + 1);
        panel["datasource"] = source();
        panel["gridPos"] = json!({"x": self.x, "y": self.y, "w": width, "h": height});
        self.placed.push(panel);
        self.x += width;
        self.height = self.height.max(height);
    }

    fn break_line(&mut self) {
        self.y += self.height;
        (self.x, self.height) = (0, 0);
    }
}
