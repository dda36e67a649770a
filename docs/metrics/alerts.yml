# Alerts on Ottla's metrics, generated from the code by cargo xtask docs. Prometheus reads them by rule_files.
groups:
  - name: ottla
    rules:
      - alert: OttlaProduceIsSlow
        expr: "kafka_network_requestmetrics_totaltimems{request=\"Produce\",quantile=\"0.99\"} > 1000"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One in a hundred produce requests to {{ $labels.instance }} takes more than a second."
          description: "LocalTimeMs is high if the disk is slow, RemoteTimeMs if a follower is."
      - alert: OttlaUnderReplicatedPartitions
        expr: "kafka_server_replicamanager_underreplicatedpartitions > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated."
          description: "A node is down, or too slow to replicate. The console's overview names it."
      - alert: OttlaPartitionsRefuseProducers
        expr: "kafka_server_replicamanager_underminisrpartitioncount > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} refuse producers with acks=all."
          description: "Start the brokers that ottla top names, or free their disks. Replicas on running brokers catch up by themselves."
      - alert: OttlaHangingTransaction
        expr: "kafka_server_replicamanager_partitionswithlatetransactionscount > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A hanging transaction on {{ $labels.instance }} blocks consumers."
          description: "Find it with ottla transactions find-hanging, and end it with ottla transactions abort."
      - alert: OttlaDiskIsFull
        expr: "ottla_log_directory_full > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} refuses producers because {{ $labels.logDirectory }} is full."
          description: "For tiered topics, check the store and lower local.retention.bytes. Enlarge the volume, or add a broker and run ottla balance. Only then lower retention.ms: that deletes records, also in the store."
      - alert: OttlaReplicasAreDamaged
        expr: "ottla_damaged_replicas > 0"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} are damaged and not repaired yet."
          description: "ottla scrub --status shows what each repair waits for. Start the brokers of the other replicas, and check the disk."
      - alert: OttlaRunsOutOfFiles
        expr: "ottla_open_files_ratio > 0.8"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is close to its limit on open files."
          description: "Raise LimitNOFILE in its systemd unit, or ulimit -n, and restart the node."
      - alert: OttlaDiskHasFailed
        expr: "kafka_log_logmanager_offlinelogdirectorycount > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} log directories of {{ $labels.instance }} have failed."
          description: "See the node's log for the cause. Repair or replace the disk, then restart the node."
      - alert: OttlaNoActiveController
        expr: "sum by (clusterId) (kafka_controller_kafkacontroller_activecontrollercount) < 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster {{ $labels.clusterId }} has no active controller: topics cannot change, and partitions get no new leaders."
          description: "A majority of the controllers must run and reach each other; ottla metadata-quorum describe --status shows more. If most are gone for good, stop a survivor and run ottla recover --config FILE."
      - alert: OttlaOfflinePartitions
        expr: "max by (clusterId) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions of the cluster {{ $labels.clusterId }} have no leader, and can be neither written nor read."
          description: "Start the brokers that ottla top names. If all run, ottla leader-election --election-type unclean --all-topic-partitions elects the longest logs, and loses the records that these lack."
      - alert: OttlaNodeIsDown
        expr: "(up{job=\"ottla\"} or up and on (job, instance) count_over_time(kafka_server_kafkaserver_brokerstate[7d])) < 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus gets no metrics from {{ $labels.instance }}: the node is down or unreachable."
          description: "See the end of the node's log for the cause, and start it again. If it runs, check the network between it and Prometheus."
      - alert: OttlaNodeIsBusy
        expr: "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.2"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The threads of {{ $labels.instance }} that serve clients are hardly ever idle."
          description: "Move partitions to other nodes, or give this one more processors."
      - alert: OttlaRecordsWereLost
        expr: "max by (job) (ottla_recent_record_losses) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Partitions have continued with a replica that may lack acknowledged records."
          description: "ottla top names the partitions and offsets. Produce these records again, or restore them from a backup under another name."
      - alert: OttlaDirectoryIsUnavailable
        expr: "ottla_directory_unavailable > 0"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot read the LDAP directory: its passwords fail, and groups stay as they were last read."
          description: "Check the servers of ottla.ldap.urls; ottla top and the node's log report the cause."
      - alert: OttlaGroupIsDoubtful
        expr: "ottla_directory_doubtful_groups > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "An ACL or a team names a group that is not exactly one security group of the directory."
          description: "ottla top names the group. Use its DN or SID, or correct the directory."
      - alert: OttlaAuditLogIsStalled
        expr: "ottla_audit_delay_seconds > 120"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The audit log takes no events of {{ $labels.instance }}."
          description: "Bring the replicas of _ottla_audit back; the node's log reports the cause."
      - alert: OttlaCertificateHasExpired
        expr: "ottla_certificate_remaining_seconds < 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "A certificate of {{ $labels.listener }} on {{ $labels.instance }} has expired: new connections fail."
          description: "Replace the file that the node's log names. The node reads it without a restart."
      - alert: OttlaCertificateExpiresSoon
        expr: "ottla_certificate_expiring_ports > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon."
          description: "Replace the file that ottla top and the node's log name. The node reads it without a restart."
      - alert: OttlaCertificateCannotBeRead
        expr: "ottla_certificate_stale_ports > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use its changed key store or trust store, and would not start with it."
          description: "Correct the file; ottla top and the node's log name the cause."
      - alert: OttlaCleanerHasStopped
        expr: "kafka_log_logcleaner_deadthreadcount > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Compacted topics on {{ $labels.instance }} grow because a cleaner thread has stopped."
          description: "See the node's log for the cause, and restart the node."
      - alert: OttlaLogCannotBeCompacted
        expr: "kafka_log_logcleanermanager_uncleanable_partitions_count > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} logs in {{ $labels.logDirectory }} of {{ $labels.instance }} cannot be compacted, and grow."
          description: "The node's log names them. If other replicas are intact, replace this one with a new copy."
      - alert: OttlaGroupLags
        expr: "(ottla_group_lag_seconds{group!~\"console-consumer-.*\"} unless on (job, group) sum by (job, group) (ottla_group_lag_records) <= 3 * sum by (job, group) (ottla_connector_waiting_records)) > 300"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}."
          description: "The group's page in the console names the cause. Delete a group that is no longer needed."
      - alert: OttlaShareGroupRefusesRecords
        expr: "((kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total unless kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total offset 15m) or increase(kafka_server_sharegroupmetrics_deadletterqueuerecordcount_total[15m])) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "The share group {{ $labels.group }} has new dead letters."
          description: "The console shows them on the page of their topic."
      - alert: OttlaDeadLettersBlocked
        expr: "ottla_share_dead_letters_blocked > 0"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot write the dead letters of the share group {{ $labels.group }}."
          description: "ottla share-groups --describe and the node's log name the cause."
      - alert: OttlaConnectorHasFailed
        expr: "kafka_connect_connector_status{status=\"failed\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Task {{ $labels.task }} of the connector {{ $labels.connector }} on {{ $labels.instance }} has failed."
          description: "ottla connector status shows the cause. Then run ottla connector restart."
      - alert: OttlaConnectorKeepsRestarting
        expr: "kafka_connect_connector_status{status=\"restarting\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Task {{ $labels.task }} of the connector {{ $labels.connector }} on {{ $labels.instance }} keeps trying again."
          description: "ottla connector status shows the cause. The task goes on by itself once that is mended."
      - alert: OttlaConnectorRefusesRecords
        expr: "((kafka_connect_task_error_metrics_total_records_skipped unless kafka_connect_task_error_metrics_total_records_skipped offset 15m) or increase(kafka_connect_task_error_metrics_total_records_skipped[15m])) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "The connector {{ $labels.connector }} has made dead letters of records, or left them out."
          description: "ottla connector status shows the cause, and how to deliver the dead letters."
      - alert: OttlaConnectorHoldsLog
        expr: "ottla_connector_retained_log_bytes > 10000000000"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A database keeps {{ $value }} bytes of its log for the connector {{ $labels.connector }}."
          description: "Resume or restart the connector before the database's disk is full. If it is no longer needed, drop its replication slot."
      - alert: OttlaQueryHasFailed
        expr: "ottla_sql_query_status{status=\"error\"} > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} has failed."
          description: "EXPLAIN with the query's id shows the cause."
      - alert: OttlaQuerySkipsRecords
        expr: "((ottla_sql_query_skipped_records_total unless ottla_sql_query_skipped_records_total offset 15m) or increase(ottla_sql_query_skipped_records_total[15m])) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} has skipped records."
          description: "SHOW QUERIES has the last cause."
      - alert: OttlaMemoryNearLimit
        expr: "ottla_memory_resident_bytes / ottla_memory_limit_bytes > 0.9"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses more than 90 % of its memory."
          description: "ottla top shows the use by service. Give the node more memory, or spread its clients over more nodes."
      - alert: OttlaMqttSkipsRecords
        expr: "((ottla_mqtt_skipped_records_total unless ottla_mqtt_skipped_records_total offset 15m) or increase(ottla_mqtt_skipped_records_total[15m])) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "MQTT subscribers of {{ $labels.instance }} have missed records."
          description: "The node's log names client and topic. Raise the topic's retention, or ottla.mqtt.offline.bytes."
      - alert: OttlaMirrorLags
        expr: "ottla_mirror_lag_seconds > 60"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The copy of {{ $labels.topic }} on {{ $labels.instance }} is more than a minute behind its source."
          description: "ottla mirror status shows whether the source answers, and the throttle."
      - alert: OttlaMirrorNeedsDecision
        expr: "ottla_mirror_partitions{state=~\"DIVERGED|STALE|MADE_ANEW|SOURCE_GONE\"} > 0"
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Partitions of the mirror {{ $labels.mirror }} on {{ $labels.instance }} are {{ $labels.state }} and no longer copied."
          description: "ottla mirror status names them, with the command that continues."
      - alert: OttlaRemoteCopiesFallBehind
        expr: "min_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m]) - max_over_time(kafka_server_brokertopicmetrics_remotecopylagsegments[15m] offset 15m) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.topic }} grows on {{ $labels.instance }} faster than it is copied to the store."
          description: "Raise remote.log.manager.copy.max.bytes.per.second, or end an open transaction. The disk fills meanwhile."
      - alert: OttlaRemoteStorageFails
        expr: "ottla_remote_problems > 0"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Tiered storage on {{ $labels.instance }} fails: {{ $labels.action }}."
          description: "ottla disk shows the store's own words, or the object that is missing. While copies fail, the disk fills."
      - alert: OttlaRecordsCrossZonesDirectly
        expr: "avg_over_time(ottla_cross_zone_store_fails[10m]) > 0.2"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} sends records between zones directly, at the full price."
          description: "The node's log has the store's own words. It needs the rights to write, read, list and delete."
