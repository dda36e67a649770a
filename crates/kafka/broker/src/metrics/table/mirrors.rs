//! Mirrors of other clusters, for the partitions that the node leads.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Mirrors":
    LAG_RECORDS = Metric::gauge("ottla_mirror_lag_records", Unit::Number, "Records in the source cluster that have not been mirrored yet")
    .by(&["mirror", "topic"])
    .graph(Graph::Largest("topic"));
    LAG_SECONDS = Metric::gauge("ottla_mirror_lag_seconds", Unit::Seconds, "Time since the mirrored topic was last fully caught up with the source")
    .by(&["mirror", "topic"])
    .advice("This is the time span of records that you would lose if the source cluster failed now.")
    .alert(Alert {
        name: "OttlaMirrorLags",
        expression: "ottla_mirror_lag_seconds",
        limit: Limit::Above(60.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "The mirrored topic {{ $labels.topic }} on {{ $labels.instance }} is more than a minute behind its source.",
        remedy: "Run ottla mirror status to check whether the source cluster responds and whether the mirror is throttled.",
    });
    BYTES = Metric::counter("ottla_mirror_bytes", Unit::Bytes, "Bytes mirrored from the source cluster").by(&["mirror"]);
    PARTITIONS = Metric::gauge("ottla_mirror_partitions", Unit::Number, "Mirrored partitions in each state")
    .by(&["mirror", "state"])
    .alert(Alert {
        name: "OttlaMirrorNeedsDecision",
        expression: "ottla_mirror_partitions{state=~\"DIVERGED|STALE|MADE_ANEW|SOURCE_GONE\"}",
        limit: Limit::Above(0.0),
        minutes: 1,
        severity: Severity::Warning,
        summary: "Partitions of the mirror {{ $labels.mirror }} on {{ $labels.instance }} are in the state {{ $labels.state }} and are no longer mirrored.",
        remedy: "Run ottla mirror status to see the affected partitions and the command that resumes mirroring.",
    });
    OFFSETS_AGE = Metric::gauge("ottla_mirror_offsets_age_seconds", Unit::Seconds, "Time since the committed offsets of groups were last copied from the source cluster")
    .by(&["mirror"]);
}
