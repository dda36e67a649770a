//! Writes metrics in the text formats that Prometheus reads.

use std::fmt::{Display, Write as _};

use super::histogram::QUANTILES;
use super::metric::{Kind, Metric};

/// Names and values of labels.
pub(crate) type Labels = Vec<(&'static str, String)>;

/// A text format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Prometheus' text format 0.0.4, which every scraper reads.
    Text,
    /// OpenMetrics 1.0: the type of a counter is declared for its name without `_total`, and the text ends with `# EOF`.
    OpenMetrics,
}

/// Recent quantiles of a measured value, and the number of all measurements.
pub(crate) struct Summary {
    pub(crate) labels: Labels,
    /// In the order of [`QUANTILES`].
    pub(crate) quantiles: [f64; QUANTILES.len()],
    pub(crate) count: u64,
}

/// The text written so far. A metric without values is left out.
#[derive(Debug)]
pub(crate) struct Exposition {
    format: Format,
    text: String,
}

impl Exposition {
    pub(crate) fn new(format: Format) -> Self {
        Self { format, text: String::new() }
    }

    /// Writes the values of a counter.
    pub(crate) fn counters(&mut self, metric: &Metric, values: impl IntoIterator<Item = (Labels, u64)>) {
        debug_assert_eq!(metric.kind, Kind::Counter, "{}", metric.name);
        let with_total = metric.exported();
        let family = match self.format {
            Format::Text => &with_total,
            Format::OpenMetrics => metric.name,
        };
        self.family(family, "counter", metric.help, &with_total, values);
    }

    /// Writes the values of a gauge.
    pub(crate) fn gauges(&mut self, metric: &Metric, values: impl IntoIterator<Item = (Labels, f64)>) {
        debug_assert_eq!(metric.kind, Kind::Gauge, "{}", metric.name);
        let values = values.into_iter().map(|(labels, value)| (labels, Float(value)));
        self.family(metric.name, "gauge", metric.help, metric.name, values);
    }

    /// Writes quantiles under the metric's name, and counters under the name with `_count`. OpenMetrics, where a counter must end
    /// in `_total`, has both in one family.
    pub(crate) fn summaries(&mut self, metric: &Metric, summaries: &[Summary]) {
        debug_assert_eq!(metric.kind, Kind::Summary, "{}", metric.name);
        let Metric { name, help, .. } = metric;
        let name_of_count = format!("{name}_count");
        if self.format == Format::Text {
            let quantiles = summaries.iter().flat_map(Summary::by_quantile);
            let quantiles = quantiles.map(|(labels, value)| (labels, Float(value)));
            self.family(name, "gauge", help, name, quantiles);
            let counts = summaries.iter().map(|summary| (summary.labels.clone(), summary.count));
            let help = format!("Measurements in {name}");
            self.family(&name_of_count, "counter", &help, &name_of_count, counts);
            return;
        }
        if !summaries.is_empty() {
            self.head(name, "summary", help);
        }
        for summary in summaries {
            for (labels, value) in summary.by_quantile() {
                self.sample(name, pairs(&labels), &Float(value));
            }
            self.sample(&name_of_count, pairs(&summary.labels), &summary.count);
        }
    }

    /// Writes values that clients have pushed, with the clients' name of the metric.
    pub(crate) fn pushed<'a, L: Iterator<Item = (&'a str, &'a str)>>(
        &mut self,
        name: &str,
        is_counter: bool,
        values: impl Iterator<Item = (L, f64)>,
    ) {
        let family = format!("ottla_client_{name}");
        let with_total = format!("{family}_total");
        let name = if is_counter { &with_total } else { &family };
        let head = if self.format == Format::Text { name } else { &family };
        self.head(head, if is_counter { "counter" } else { "gauge" }, "Pushed by clients");
        values.for_each(|(labels, value)| self.sample(name, labels, &Float(value)));
    }

    /// The whole text.
    pub(crate) fn finish(mut self) -> String {
        if self.format == Format::OpenMetrics {
            self.text.push_str("# EOF\n");
        }
        self.text
    }

    fn family<V: Display>(
        &mut self,
        family: &str,
        kind: &str,
        help: &str,
        name: &str,
        values: impl IntoIterator<Item = (Labels, V)>,
    ) {
        for (index, (labels, value)) in values.into_iter().enumerate() {
            if index == 0 {
                self.head(family, kind, help);
            }
            self.sample(name, pairs(&labels), &value);
        }
    }

    fn head(&mut self, family: &str, kind: &str, help: &str) {
        self.write(format_args!("# HELP {family} {help}\n# TYPE {family} {kind}\n"));
    }

    fn sample<'a>(
        &mut self,
        name: &str,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        value: &dyn Display,
    ) {
        self.text.push_str(name);
        let mut before = '{';
        for (label, value) in labels {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            self.write(format_args!("{before}{label}=\"{value}\""));
            before = ',';
        }
        self.text.push_str(if before == '{' { " " } else { "} " });
        self.write(format_args!("{value}\n"));
    }

    fn write(&mut self, text: std::fmt::Arguments<'_>) {
        self.text.write_fmt(text).expect("writing to a string cannot fail");
    }
}

fn pairs(labels: &Labels) -> impl Iterator<Item = (&str, &str)> {
    labels.iter().map(|(name, value)| (*name, value.as_str()))
}

impl Summary {
    fn by_quantile(&self) -> impl Iterator<Item = (Labels, f64)> {
        QUANTILES.iter().zip(self.quantiles).map(|((quantile, _), value)| {
            let own = ("quantile", (*quantile).to_owned());
            (self.labels.iter().cloned().chain([own]).collect(), value)
        })
    }
}

/// Prints a number with its fraction, even if that is 0.
struct Float(f64);

impl Display for Float {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            f64::INFINITY => f.write_str("+Inf"),
            f64::NEG_INFINITY => f.write_str("-Inf"),
            number => write!(f, "{number:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;
    use crate::metrics::metric::Unit;

    fn check(format: Format, expected: Expect) {
        let mut text = Exposition::new(format);
        let seen = Metric::counter("seen", Unit::Number, "Things seen");
        text.counters(&seen, [(vec![("path", "a\\b\"c\nd".to_owned())], 7)]);
        text.counters(&Metric::counter("unseen", Unit::Number, "Without values"), []);
        let depth = Metric::gauge("depth", Unit::Number, "How deep");
        text.gauges(&depth, [(Labels::new(), 1.0), (Labels::new(), f64::INFINITY)]);
        let quantiles = [1.0, 2.0, 3.0, 4.0, 5.0, 6.5];
        let labels = vec![("of", "a".to_owned())];
        let size = Metric::summary("size", Unit::Number, "How large");
        text.summaries(&size, &[Summary { labels, quantiles, count: 9 }]);
        expected.assert_eq(&text.finish());
    }

    #[test]
    fn text_format() {
        check(
            Format::Text,
            expect![[r##"
            # HELP seen_total Things seen
            # TYPE seen_total counter
            seen_total{path="a\\b\"c\nd"} 7
            # HELP depth How deep
            # TYPE depth gauge
            depth 1.0
            depth +Inf
            # HELP size How large
            # TYPE size gauge
            size{of="a",quantile="0.5"} 1.0
            size{of="a",quantile="0.75"} 2.0
            size{of="a",quantile="0.95"} 3.0
            size{of="a",quantile="0.98"} 4.0
            size{of="a",quantile="0.99"} 5.0
            size{of="a",quantile="0.999"} 6.5
            # HELP size_count Measurements in size
            # TYPE size_count counter
            size_count{of="a"} 9
        "##]],
        );
    }

    #[test]
    fn openmetrics_format() {
        check(
            Format::OpenMetrics,
            expect![[r##"
            # HELP seen Things seen
            # TYPE seen counter
            seen_total{path="a\\b\"c\nd"} 7
            # HELP depth How deep
            # TYPE depth gauge
            depth 1.0
            depth +Inf
            # HELP size How large
            # TYPE size summary
            size{of="a",quantile="0.5"} 1.0
            size{of="a",quantile="0.75"} 2.0
            size{of="a",quantile="0.95"} 3.0
            size{of="a",quantile="0.98"} 4.0
            size{of="a",quantile="0.99"} 5.0
            size{of="a",quantile="0.999"} 6.5
            size_count{of="a"} 9
            # EOF
        "##]],
        );
    }
}
