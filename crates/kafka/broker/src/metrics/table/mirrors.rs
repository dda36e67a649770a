//! Mirrors of other clusters, for the partitions that the node leads.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Mirrors":
    LAG_RECORDS = Metric::gauge("ottla_mirror_lag_records", Unit::Number, "Records of the source that are not copied yet")
    .by(&["mirror", "topic"])
    .graph(Graph::Largest("topic"));
    LAG_SECONDS = Metric::gauge("ottla_mirror_lag_seconds", Unit::Seconds, "Time since the topic last had all records of the source")
    .by(&["mirror", "topic"])
    .advice("What a loss of the source would cost.")
    .alert(Alert {
        name: "OttlaMirrorLags",
        expression: "ottla_mirror_lag_seconds",
        limit: Limit::Above(60.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "The copy of {{ $labels.topic }} on {{ $labels.instance }} is more than a minute behind its source.",
        remedy: "ottla mirror status shows whether the source answers, and the throttle.",
    });
    BYTES = Metric::counter("ottla_mirror_bytes", Unit::Bytes, "Bytes copied from the source").by(&["mirror"]);
    PARTITIONS = Metric::gauge("ottla_mirror_partitions", Unit::Number, "Mirrored partitions in each state")
    .by(&["mirror", "state"])
    .alert(Alert {
        name: "OttlaMirrorNeedsDecision",
        expression: "ottla_mirror_partitions{state=~\"DIVERGED|STALE|MADE_ANEW|SOURCE_GONE\"}",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Warning,
        summary: "Partitions of the mirror {{ $labels.mirror }} on {{ $labels.instance }} are {{ $labels.state }} and no longer copied.",
        remedy: "ottla mirror status names them, with the command that continues.",
    });
    OFFSETS_AGE = Metric::gauge("ottla_mirror_offsets_age_seconds", Unit::Seconds, "Time since committed offsets were last copied")
    .by(&["mirror"]);
}
