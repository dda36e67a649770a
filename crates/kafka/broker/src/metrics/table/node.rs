//! The node as a whole: its state and how busy it is.

use crate::metrics::metric::{Alert, Family, Graph, Limit, Metric, Severity, Unit, family};

family! { "Node":
    STATE = Metric::gauge("kafka_server_kafkaserver_brokerstate", Unit::Number, "State of the broker, where 3 means running")
        .advice("A node serves no metrics in any other state.")
        .alert(Alert {
            name: "OttlaNodeIsDown",
            // Prometheus itself exports `up`, also for a node that is down. Other programs are left out by looking for a node's
            // metric in the last week.
            expression: "(up{job=\"ottla\"} or up and on (job, instance) count_over_time(kafka_server_kafkaserver_brokerstate[7d]))",
            limit: Limit::Below(1.0),
            minutes: 1,
            severity: Severity::Critical,
            summary: "Prometheus gets no metrics from {{ $labels.instance }}: the node is down or unreachable.",
            remedy: "Check the end of the node's log for the cause, and restart the node. If the node is running, check the network between the node and Prometheus.",
        });
    HANDLER_IDLE = Metric::gauge(
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        Unit::Share,
        "Fraction of time that the request handler threads were idle during the last one to two minutes",
    )
    .graph(Graph::Node)
    .alert(Alert {
        name: "OttlaNodeIsBusy",
        expression: "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        limit: Limit::Below(0.2),
        minutes: 15,
        severity: Severity::Warning,
        summary: "The request handler threads of {{ $labels.instance }} are idle less than 20% of the time.",
        remedy: "Move partitions to other nodes, or give this node more CPU cores.",
    });
    NETWORK_IDLE = Metric::gauge(
        "kafka_network_socketserver_networkprocessoravgidlepercent",
        Unit::Share,
        "Fraction of time that the network threads were idle; it equals the request handlers' idle fraction, because Ottla uses the same threads for both",
    );
    SILENT_BROKERS = Metric::gauge("ottla_silent_brokers", Unit::Number, "Other brokers that are unresponsive or unreachable from this node")
    .advice("The node's log lists these brokers.");
    STALLED_DISK = Metric::gauge("ottla_disk_stalled", Unit::Number, "1 while writes to a log directory are stalled or the metadata log has no disk space")
    .advice("During this time, other in-sync replicas lead the node's partitions.");
    RECENT_LOSSES = Metric::gauge("ottla_recent_record_losses", Unit::Number, "Possible data loss: leader elections in the cluster during the last 24 hours that may have lost records, plus offset ranges that this broker could not repair")
    .alert(Alert {
        name: "OttlaRecordsWereLost",
        expression: "max by (job) (ottla_recent_record_losses)",
        limit: Limit::Above(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "Some partitions now use a replica that may be missing acknowledged records.",
        remedy: "Run ottla top to see the affected partitions and offsets. Produce the lost records again, or restore them from a backup under a different topic name.",
    });
    DIRECTORY_DOWN = Metric::gauge("ottla_directory_unavailable", Unit::Number, "1 if the most recent attempt to read the LDAP directory failed")
    .alert(Alert {
        name: "OttlaDirectoryIsUnavailable",
        expression: "ottla_directory_unavailable",
        limit: Limit::Above(0.0),
        minutes: 2,
        severity: Severity::Critical,
        summary: "{{ $labels.instance }} cannot read the LDAP directory. LDAP password logins fail, and group memberships are not refreshed.",
        remedy: "Check the LDAP servers in ottla.ldap.urls. The node's log and ottla top report the cause.",
    });
    DIRECTORY_AGE = Metric::gauge("ottla_directory_age_seconds", Unit::Seconds, "Time since the groups in use were last read from the LDAP directory");
    DIRECTORY_PROBLEMS = Metric::gauge("ottla_directory_doubtful_groups", Unit::Number, "LDAP groups used in ACLs whose names are ambiguous, refer to a mailing list, or no longer match a group")
    .alert(Alert {
        name: "OttlaGroupIsDoubtful",
        expression: "ottla_directory_doubtful_groups",
        limit: Limit::Above(0.0),
        minutes: 15,
        severity: Severity::Warning,
        summary: "An ACL or a team uses a group name that does not identify exactly one security group in the LDAP directory.",
        remedy: "Run ottla top to see which LDAP group name is ambiguous. Refer to the group by its DN or SID, or correct the LDAP directory.",
    });
    AUDIT_WAITING = Metric::gauge("ottla_audit_waiting_events", Unit::Number, "Audit events not yet written to the audit log, held in this node's memory or in the cluster metadata");
    AUDIT_DELAY = Metric::gauge("ottla_audit_delay_seconds", Unit::Seconds, "Age of the oldest audit event not yet written to the audit log")
    .alert(Alert {
        name: "OttlaAuditLogIsStalled",
        expression: "ottla_audit_delay_seconds",
        limit: Limit::Above(120.0),
        minutes: 2,
        severity: Severity::Critical,
        summary: "{{ $labels.instance }} cannot write events to the audit log.",
        remedy: "Bring the replicas of the topic _ottla_audit back online. The node's log reports the cause.",
    });
    CERTIFICATE_LEFT = Metric::gauge("ottla_certificate_remaining_seconds", Unit::Seconds, "Time until the earliest expiry of any certificate in the listener's certificate chain or trust store")
    .by(&["listener"])
    .alert(Alert {
        name: "OttlaCertificateHasExpired",
        expression: "ottla_certificate_remaining_seconds",
        limit: Limit::Below(0.0),
        minutes: 0,
        severity: Severity::Critical,
        summary: "A certificate of {{ $labels.listener }} on {{ $labels.instance }} has expired: new connections fail.",
        remedy: "Replace the certificate file that the node's log reports. The node reloads the file without a restart.",
    });
    CERTIFICATE_DUE = Metric::gauge("ottla_certificate_expiring_ports", Unit::Number, "Ports with a certificate whose remaining validity is less than 30 days and less than a quarter of its lifetime")
    .alert(Alert {
        name: "OttlaCertificateExpiresSoon",
        expression: "ottla_certificate_expiring_ports",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "A certificate of {{ $labels.instance }} expires soon.",
        remedy: "Replace the certificate file that ottla top and the node's log report. The node reloads the file without a restart.",
    });
    CERTIFICATE_REFUSED = Metric::gauge("ottla_certificate_stale_ports", Unit::Number, "Ports that still use their previous certificates because the changed files cannot be loaded")
    .alert(Alert {
        name: "OttlaCertificateCannotBeRead",
        expression: "ottla_certificate_stale_ports",
        limit: Limit::Above(0.0),
        minutes: 5,
        severity: Severity::Warning,
        summary: "{{ $labels.instance }} cannot load its changed key store or trust store, and would fail to restart.",
        remedy: "Fix the changed key store or trust store file. The node's log and ottla top report why it cannot be loaded.",
    });
}
