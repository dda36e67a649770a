//! Topics with `ottla.cross.zone=store`.

use crate::metrics::metric::{Alert, Family, Limit, Metric, Severity, Unit, family};

family! { "Between zones":
    UPLOADED_BYTES = Metric::counter("ottla_cross_zone_uploaded_bytes", Unit::Bytes, "Bytes of batches that the node has sent through the store");
    DIRECT_BYTES = Metric::counter("ottla_cross_zone_direct_bytes", Unit::Bytes, "Bytes of such topics that it has sent directly")
        .by(&["cause"]);
    STALLED_BYTES = Metric::counter("ottla_cross_zone_stalled_bytes", Unit::Bytes, "The bytes with the cause stalled, for the first 50 clients")
        .by(&["client_id"])
        .advice("The wait for the store would throttle these producers. Raise their batch.size, and do not let them wait for each response.");
    REQUESTS = Metric::counter("ottla_cross_zone_requests", Unit::Number, "Requests to the store for such topics").by(&["action", "result"]);
    STORE_FAILS = Metric::gauge("ottla_cross_zone_store_fails", Unit::Number, "1 while the store fails, or the node has none")
        .alert(Alert {
            name: "OttlaRecordsCrossZonesDirectly",
            expression: "avg_over_time(ottla_cross_zone_store_fails[10m])",
            limit: Limit::Above(0.2),
            minutes: 5,
            severity: Severity::Warning,
            summary: "{{ $labels.instance }} sends records between zones directly, at the full price.",
            remedy: "The node's log has the store's own words. It needs the rights to write, read, list and delete.",
        });
}
