//! Topics with `ottla.cross.zone=store`.

use crate::metrics::metric::{Alert, Family, Limit, Metric, Severity, Unit, family};

family! { "Cross-zone traffic":
    UPLOADED_BYTES = Metric::counter("ottla_cross_zone_uploaded_bytes", Unit::Bytes, "Bytes of batches that this node has sent to other zones through the object store");
    DIRECT_BYTES = Metric::counter("ottla_cross_zone_direct_bytes", Unit::Bytes, "Bytes of topics with `ottla.cross.zone=store` that this node has sent directly instead of through the object store")
        .by(&["cause"]);
    STALLED_BYTES = Metric::counter("ottla_cross_zone_stalled_bytes", Unit::Bytes, "Bytes sent directly because waiting for the object store would throttle the producer, for the first 50 client IDs")
        .by(&["client_id"])
        .advice("To make these producers use the object store, raise their `batch.size`, and do not let them wait for each response before they send more records.");
    REQUESTS = Metric::counter("ottla_cross_zone_requests", Unit::Number, "Requests to the object store for topics with `ottla.cross.zone=store`").by(&["action", "result"]);
    STORE_FAILS = Metric::gauge("ottla_cross_zone_store_fails", Unit::Number, "1 while the object store for cross-zone traffic is failing or is not configured on this node")
        .alert(Alert {
            name: "OttlaRecordsCrossZonesDirectly",
            expression: "avg_over_time(ottla_cross_zone_store_fails[10m])",
            limit: Limit::Above(0.2),
            minutes: 5,
            severity: Severity::Warning,
            summary: "{{ $labels.instance }} cannot use the object store and sends records between zones directly, at the full network cost.",
            remedy: "Check the node's log for the object store's error message. The node requires permission to write, read, list and delete objects.",
        });
}
