//! The node as a whole: its state and how busy it is.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Node":
    STATE = Metric::gauge("kafka_server_kafkaserver_brokerstate", Unit::Number, "State of the node; 3 while it runs")
        .advice("In any other state a node serves no metrics.")
        .alert(Alert {
            name: "OttlaNodeIsDown",
            // Prometheus itself exports `up`, also for a node that is down. Other programs are left out by looking for a node's
            // metric in the last week.
            expression: "(up{job=\"ottla\"} or up and on (job, instance) count_over_time(kafka_server_kafkaserver_brokerstate[7d]))",
            limit: Limit::Below(1.0),
            minutes: 1,
            severity: Severity::Critical,
            summary: "Prometheus gets no metrics from {{ $labels.instance }}: the node is down or unreachable.",
            remedy: "See the end of the node's log for the cause, and start it again. If it runs, check the network between it and Prometheus.",
        });
    HANDLER_IDLE = Metric::gauge(
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        Unit::Share,
        "Share of the last minute or two in which the threads that serve clients were idle",
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaNodeIsBusy",
        expression: "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        limit: Limit::Below(0.2),
        minutes: 15,
        severity: Severity::Warning,
        summary: "The threads of {{ $labels.instance }} that serve clients are hardly ever idle.",
        remedy: "Move partitions to other nodes, or give this one more processors.",
    });
    NETWORK_IDLE = Metric::gauge(
        "kafka_network_socketserver_networkprocessoravgidlepercent",
        Unit::Share,
        "The same value, since the same threads read and write the network",
    );
    SILENT_BROKERS = Metric::gauge("ottla_silent_brokers", Unit::Number, "Other brokers that hang or cannot be reached from this one")
    .advice("The node's log names them.");
    STALLED_DISK = Metric::gauge("ottla_disk_stalled", Unit::Number, "1 while appends in a log directory stall, or the metadata log has no room")
    .advice("Other in-sync replicas lead the node's partitions meanwhile.");
    RECENT_LOSSES = Metric::gauge("ottla_recent_record_losses", Unit::Number, "Elections of the last 24 hours in which a partition of the cluster may have lost records, and ranges that this broker could not repair")
    .alert(Alert {
        name: "OttlaRecordsWereLost",
        expression: "max by (job) (ottla_recent_record_losses)",
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "Partitions have continued with a replica that may lack acknowledged records.",
        remedy: "ottla top names the partitions and offsets. Produce these records again, or restore them from a backup under another name.",
    });
    DIRECTORY_DOWN = Metric::gauge("ottla_directory_unavailable", Unit::Number, "1 if the last read of the LDAP directory has failed")
    .alert(Alert {
        name: "OttlaDirectoryIsUnavailable",
        expression: "ottla_directory_unavailable",
        limit: Limit::Above(0.0),
        minutes: 2,
        severity: Severity::Critical,
        summary: "{{ $labels.instance }} cannot read the LDAP directory: its passwords fail, and groups stay as they were last read.",
        remedy: "Check the servers of ottla.ldap.urls; ottla top and the node's log report the cause.",
    });
    DIRECTORY_AGE = Metric::gauge("ottla_directory_age_seconds", Unit::Seconds, "Time since the groups in use were read from the directory");
    DIRECTORY_PROBLEMS = Metric::gauge("ottla_directory_doubtful_groups", Unit::Number, "Groups in ACLs whose names are ambiguous, mean a mailing list, or have lost their group")
    .alert(Alert {
        name: "OttlaGroupIsDoubtful",
        expression: "ottla_directory_doubtful_groups",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "An ACL or a team names a group that is not exactly one security group of the directory.",
        remedy: "ottla top names the group. Use its DN or SID, or correct the directory.",
    });
    AUDIT_WAITING = Metric::gauge("ottla_audit_waiting_events", Unit::Number, "Events that wait for the audit log, in this node's memory and in the cluster's metadata");
    AUDIT_DELAY = Metric::gauge("ottla_audit_delay_seconds", Unit::Seconds, "Age of the oldest event that waits for the audit log")
    .alert(Alert {
        name: "OttlaAuditLogIsStalled",
        expression: "ottla_audit_delay_seconds",
        limit: Limit::Above(120.0),
        minutes: 2,
        severity: Severity::Critical,
        summary: "The audit log takes no events of {{ $labels.instance }}.",
        remedy: "Bring the replicas of _ottla_audit back; the node's log reports the cause.",
    });
    CERTIFICATE_LEFT = Metric::gauge("ottla_certificate_remaining_seconds", Unit::Seconds, "Time until the first certificate of a port's chain and trust store expires")
    .by(&["listener"])
    .alert(Alert {
        name: "OttlaCertificateHasExpired",
        expression: "ottla_certificate_remaining_seconds",
        limit: Limit::Below(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "A certificate of {{ $labels.listener }} on {{ $labels.instance }} has expired: new connections fail.",
        remedy: "Replace the file that the node's log names. The node reads it without a restart.",
    });
    CERTIFICATE_DUE = Metric::gauge("ottla_certificate_expiring_ports", Unit::Number, "Ports with a certificate that has less than 30 days and less than a quarter of its life left")
    .alert(Alert {
        name: "OttlaCertificateExpiresSoon",
        expression: "ottla_certificate_expiring_ports",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "A certificate of {{ $labels.instance }} expires soon.",
        remedy: "Replace the file that ottla top and the node's log name. The node reads it without a restart.",
    });
    CERTIFICATE_REFUSED = Metric::gauge("ottla_certificate_stale_ports", Unit::Number, "Ports that keep their old certificates, since the changed files cannot be used")
    .alert(Alert {
        name: "OttlaCertificateCannotBeRead",
        expression: "ottla_certificate_stale_ports",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} cannot use its changed key store or trust store, and would not start with it.",
        remedy: "Correct the file; ottla top and the node's log name the cause.",
    });
}
