# Made by scripts/generate_monitoring.py.
groups:
  - name: ottla
    rules:
      - alert: OttlaBrokerDown
        expr: '1 - up{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A broker does not respond to Prometheus."
          description: "Read its log, and start it; if it runs, check its load and `http.listen`."
      - alert: OttlaBrokerNotReady
        expr: '1 - ottla_broker_is_ready{job=~"ottla.*"} > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A broker is running but not ready for clients."
          description: "Its `/readyz` gives the reason."
      - alert: OttlaNoController
        expr: '1 - max by (job) (ottla_broker_is_controller{job=~"ottla.*"}) > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No broker is the controller, so no leader can be elected."
          description: "Start a majority of the voters (docs/operations.md#voters)."
      - alert: OttlaPartitionsOffline
        expr: 'max by (job) (ottla_cluster_leaderless_partitions{job=~"ottla.*"}) > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Partitions have no leader, and cannot be read or written."
          description: "Start their brokers; see offline partitions (docs/operations.md#offline-partitions)."
      - alert: OttlaPartitionsUnderMinInsync
        expr: 'sum by (job) (ottla_partitions_under_min_insync{job=~"ottla.*"}) > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Partitions reject writes with `acks=all`: too few replicas are in sync."
          description: "Start the missing brokers; `ottla cluster status` names them."
      - alert: OttlaPartitionsUnderReplicated
        expr: 'sum by (job) (ottla_partitions_under_replicated{job=~"ottla.*"}) > 0 unless on (job) sum by (job) (ottla_partitions_under_replicated{job=~"ottla.*"}) <= sum by (job) (ottla_partitions_under_replicated_by_demotion{job=~"ottla.*"})'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Partitions are under-replicated: replicas are down or not catching up."
          description: "Check brokers, disks and throttles (docs/operations.md#limiting-replication)."
      - alert: OttlaReplicasOffline
        expr: 'ottla_offline_partitions{job=~"ottla.*"} > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A broker cannot use some of its replicas."
          description: "Read the event `replica.partition_offline` in its log."
      - alert: OttlaRecordsKept
        expr: 'ottla_kept_truncations{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A broker truncated records that may have been acknowledged, and kept a copy."
          description: "Look at them (docs/operations.md#records-that-were-kept), and produce those that matter again before you remove the copy."
      - alert: OttlaDiskFailed
        expr: 'ottla_directory_has_failed{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A disk write or sync failed; the broker rejects all writes."
          description: "Replace the disk (docs/operations.md#replacing-a-disk), or restart the broker."
      - alert: OttlaDiskDamaged
        expr: 'ottla_directory_damaged_files{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A disk has returned read errors or wrong data."
          description: "`ottla doctor` names the file; see a bad sector (docs/operations.md#a-bad-sector)."
      - alert: OttlaDiskStalled
        expr: 'ottla_directory_is_stalled{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A disk operation hangs; the broker rejects records."
          description: "Check the disk and its connection (docs/operations.md#a-stalled-disk)."
      - alert: OttlaDiskFull
        expr: 'ottla_directory_is_full{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A disk is full; the broker rejects records."
          description: "`ottla doctor` shows what takes the space (docs/troubleshooting.md#a-disk-fills-up)."
      - alert: OttlaCompactionFailing
        expr: 'ottla_compaction_failed_logs{job=~"ottla.*"} > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "A log cannot be compacted, and keeps growing."
          description: "Read `compaction.failed` or `compaction.waiting_for_space` in the broker's log."
      - alert: OttlaTransactionHanging
        expr: 'sum by (job) (ottla_transactions_overdue{job=~"ottla.*"}) > 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A transaction is open beyond its timeout and blocks `read_committed` consumers."
          description: "`ottla doctor` names its partitions; it completes when all of them are writable again."
      - alert: OttlaWritesSlow
        expr: 'histogram_quantile(0.99, sum by (job, instance, le) (rate(ottla_request_seconds_bucket{job=~"ottla.*", method=~"Produce|ProduceStream.Request|kafka.Produce"}[5m]))) > 1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "More than 1 % of the writes to a broker take over a second."
          description: "Compare disk sync times and CPU use of all brokers: a write waits for the slowest replica."
      - alert: OttlaGroupBehind
        expr: 'max by (job, group, topic) (ottla_group_lag_seconds{job=~"ottla.*"}) > 600'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A group lags by more than ten minutes."
          description: "See `ottla group lag GROUP`; restart or add members, or delete an unused group."
      - alert: OttlaGroupMissedRecords
        expr: '(sum by (job, group, topic) (ottla_group_missed_records{job=~"ottla.*"}) or 0 * sum by (job, group, topic) (ottla_group_lag_records{job=~"ottla.*"})) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Records were deleted before a group read them."
          description: "See missed records (docs/groups.md#missed-records); raise the topic's retention."
      - alert: OttlaGroupRebalancing
        expr: 'max by (job, group) (ottla_group_state{job=~"ottla.*", state=~"PreparingRebalance|CompletingRebalance|Assigning|Reconciling"}) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A group is stuck rebalancing."
          description: "Find the member that hangs or keeps restarting: `ottla group describe GROUP`."
      - alert: OttlaQueueBehind
        expr: 'max by (job, group) (ottla_share_oldest_age_seconds{job=~"ottla.*"}) > 900'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A queue has an unfinished record that is more than 15 minutes old."
          description: "See `ottla queue describe QUEUE`; add workers, or find the job that hangs."
      - alert: OttlaQueueMissedRecords
        expr: 'sum by (job, group) (((ottla_share_deleted_records_total{job=~"ottla.*"} unless ottla_share_deleted_records_total{job=~"ottla.*"} offset 5m) and on (job, instance) ottla_share_partitions_left_out{job=~"ottla.*"} offset 5m > 0) / 300 or rate(ottla_share_deleted_records_total{job=~"ottla.*"}[5m])) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Records were deleted before a queue or share group finished them."
          description: "Add workers, or keep unfinished records (docs/queues.md#retention)."
      - alert: OttlaDeadLetters
        expr: 'sum by (job, group) (((ottla_share_dead_letters_total{job=~"ottla.*"} unless ottla_share_dead_letters_total{job=~"ottla.*"} offset 5m) and on (job, instance) ottla_share_partitions_left_out{job=~"ottla.*"} offset 5m > 0) / 300 or rate(ottla_share_dead_letters_total{job=~"ottla.*"}[5m])) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Records of a queue were rejected or used up their attempts."
          description: "See `ottla queue dead-letters QUEUE`; fix the cause, and resend them (docs/queues.md#retries-and-dead-letters)."
      - alert: OttlaApplicationDeadLetters
        expr: '(sum by (job, group) (label_replace((ottla_produced_records_total{job=~"ottla.*", topic=~"dlq[.].*", topic!~".*[.]resolved"} unless ottla_produced_records_total{job=~"ottla.*", topic=~"dlq[.].*", topic!~".*[.]resolved"} offset 5m) or increase(ottla_produced_records_total{job=~"ottla.*", topic=~"dlq[.].*", topic!~".*[.]resolved"}[5m]), "group", "$1", "topic", "dlq[.](.*)")) unless on (job, group) ottla_share_dead_letters_total{job=~"ottla.*"}) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A stream application or a consumer has set records aside (docs/streams.md#bad-records)."
          description: "See `ottla queue dead-letters GROUP`; fix the cause, and resend or discard them."
      - alert: OttlaDeadLettersStuck
        expr: 'sum by (job, group) (ottla_share_records{job=~"ottla.*", state="archiving"}) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Dead letters cannot be written, which eventually pauses their queue."
          description: "`ottla queue describe QUEUE` gives the reason; create or repair the dead-letter topic."
      - alert: OttlaScheduledRecordsFailing
        expr: 'sum by (job, instance) (rate(ottla_scheduled_records_total{job=~"ottla.*", outcome="failed"}[5m])) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Due scheduled records cannot be written to their topic, and are being retried."
          description: "The log event `scheduled.delivery_failed` names the topic and the reason."
      - alert: OttlaDiskAlmostFull
        expr: 'ottla_directory_usable_bytes{job=~"ottla.*"} / ottla_directory_total_bytes{job=~"ottla.*"} < 0.1'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Less than 10 % of a disk is free."
          description: "`ottla doctor` shows what takes the space (docs/troubleshooting.md#a-disk-fills-up)."
      - alert: OttlaDiskFillingUp
        expr: 'clamp_min(predict_linear(ottla_directory_usable_bytes{job=~"ottla.*"}[6h], 86400), 0) < 1'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "At the rate of the last six hours, a disk will be full within a day."
          description: "`ottla doctor` shows what takes the space (docs/troubleshooting.md#a-disk-fills-up)."
      - alert: OttlaTopicNearlyFull
        expr: 'max by (job, topic) (ottla_partition_size_limit_used_bytes{job=~"ottla.*"} / (ottla_partition_size_limit_bytes{job=~"ottla.*"} > 0)) >= 0.8'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A topic has used 80 % of its size limit."
          description: "Free space in it, or raise its limit (docs/operations.md#limiting-a-topic)."
      - alert: OttlaTopicFull
        expr: '(max by (job, topic) (ottla_partition_size_limit_used_bytes{job=~"ottla.*"} / (ottla_partition_size_limit_bytes{job=~"ottla.*"} > 0)) >= bool 1) > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A topic has reached its size limit, and rejects producers."
          description: "Free space in it, or raise its limit (docs/operations.md#limiting-a-topic)."
      - alert: OttlaMirrorNotRunning
        expr: 'max by (job, topic) (ottla_mirror_report_age_seconds{job=~"ottla.*"}) >= 60'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No mirror updates a copy."
          description: "Start the mirror (docs/migration.md), or promote the copy."
      - alert: OttlaMirrorStopped
        expr: 'sum by (job, topic) (ottla_mirror_has_problem{job=~"ottla.*"}) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A mirror has stopped a partition, or cannot reach its source."
          description: "`ottla doctor` gives the reason."
      - alert: OttlaMirrorBehind
        expr: 'max by (job, topic) (ottla_mirror_behind_seconds{job=~"ottla.*"}) >= 60'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A copy is more than a minute behind its source."
          description: "Divide the topics among several mirrors."
      - alert: OttlaArchivingBehind
        expr: 'sum by (job, instance) (ottla_partition_upload_is_behind{job=~"ottla.*"}) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Uploads to the archive fail or are slow, so the disks fill up."
          description: "`ottla doctor` gives the reason; see failures (docs/archive.md#failures)."
      - alert: OttlaArchiveUnreadable
        expr: 'sum by (job, instance) (rate(ottla_archive_read_failures_total{job=~"ottla.*"}[5m])) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Consumers of archived records wait, because the store or an object has failed."
          description: "The log event `archive.read_failed` gives the offsets and the reason."
      - alert: OttlaBrokerDemoted
        expr: 'max by (job, broker, cause) (ottla_cluster_broker_is_demoted{job=~"ottla.*"}) > 0 unless on (job, cause) label_replace(ottla_directory_is_full{job=~"ottla.*"} + ottla_directory_is_stalled{job=~"ottla.*"} + ottla_directory_has_failed{job=~"ottla.*"} > 0, "cause", "disk", "", "")'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A broker is demoted (docs/degraded-machines.md); the label `cause` is `disk`, `link`, `processor`, `clock` or `operator`."
          description: "`ottla doctor` has the measurement; repair the machine, and restart no other broker."
      - alert: OttlaProducersEvicted
        expr: '(ottla_producer_eviction_idle_seconds{job=~"ottla.*"} and increase(ottla_producer_states_evicted_total{job=~"ottla.*"}[5m]) > 0) < 900'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A broker forgets producers so soon that their retries could be appended twice."
          description: "`ottla doctor` names the clients that create them; reuse producers (docs/operations.md#many-producers)."
      - alert: OttlaCoordinatorMemoryHigh
        expr: 'ottla_coordinator_memory_ratio{job=~"ottla.*"} >= 0.6'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Groups, offsets and transactional ids are filling their memory; when it is full, the broker rejects new ones."
          description: "Delete unused groups and reuse ids (docs/operations.md#many-groups), or give the brokers more memory."
      - alert: OttlaBrokerSaturated
        expr: 'avg_over_time(ottla_broker_is_saturated{job=~"ottla.*"}[5m]) > 0.5 unless on (job, instance) ottla_broker_is_demoted{job=~"ottla.*", cause="processor"} > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A broker has more work than it can do without delay."
          description: "`ottla doctor` names the costliest clients; reduce the load or add brokers (docs/sizing.md#a-saturated-broker), and do not restart it."
      - alert: OttlaMetricsIncomplete
        expr: 'ottla_unchecked_objects{job=~"ottla.*"} > 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A broker omits metrics (docs/monitoring.md#limits-of-metrics) that other alerts need."
          description: "`ottla doctor` checks all groups and queues; delete unused ones, or add brokers."
      - alert: OttlaConnectionsRefused
        expr: 'sum by (job, instance) (rate(ottla_kafka_refused_connections_total{job=~"ottla.*"}[5m])) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A broker rejects Kafka clients: it has too many connections."
          description: "Close unused ones, or raise `max.connections`, `max.connections.per.ip` or the limit of open files (docs/operations.md#open-files)."
      - alert: OttlaClockWrong
        expr: 'abs(ottla_clock_offset_seconds{job=~"ottla.*"}) > 5 unless on (job, instance) ottla_broker_is_demoted{job=~"ottla.*", cause="clock"} > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A machine's clock is wrong; its broker uses the other machines' time."
          description: "Synchronize the clock with NTP."
      - alert: OttlaDeletionsPostponed
        expr: 'ottla_deletions_are_postponed{job=~"ottla.*"} > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A broker keeps data because its time or settings are in doubt (docs/clocks.md)."
          description: "`ottla doctor` says why; if the time jumped wrongly, correct it within six hours."
      - alert: OttlaCertificateEnding
        expr: '(ottla_certificate_end_timestamp_seconds{job=~"ottla.*"} - time()) / 86400 < 30'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A certificate expires within thirty days; after that no client can connect."
          description: "Renew it (docs/networking.md#when-certificates-expire)."
      - alert: OttlaConnectWorkerDown
        expr: '1 - (ottla_connect_is_worker_up{job=~"connect-ottla.*"} or up{job=~"connect-ottla.*"}) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A Kafka Connect worker (docs/connect.md#monitoring) does not respond; without one, PostgreSQL retains its WAL."
          description: "Read its log, and start it; if it runs, check `--metrics-listen`."
      - alert: OttlaConnectorFailing
        expr: 'max by (job, connector) (max_over_time(ottla_connect_is_failing{job=~"connect-ottla.*"}[1m])) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "A connector has failed, cannot query its database, has lost its slot, or has stopped loading a table."
          description: "`ottla connect list` gives the reason."
      - alert: OttlaConnectorTableStopped
        expr: 'max by (job, connector) (ottla_connect_warnings{job=~"connect-ottla.*"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A connector cannot follow a table (docs/connect.md#migrations), so its topic differs."
          description: "`ottla connect list` gives the reason and the remedy."
      - alert: OttlaLoaderDeadLetters
        expr: 'max by (job, connector) (ottla_connect_dead_letters{job=~"connect-ottla.*"}) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A loader has set records aside (docs/warehouse.md#bad-records), so its tables lack them."
          description: "See `ottla connect dead-letters NAME`; fix the cause, and resend or discard them."
      - alert: OttlaConnectorRetainsWal
        expr: 'max by (job, connector) (ottla_connect_is_retaining_too_much_wal{job=~"connect-ottla.*"}) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "PostgreSQL retains too much WAL (docs/connect.md#monitoring) for a connector."
          description: "Get the connector running, or remove it if it is no longer needed; if it runs, look for a long transaction."
      - alert: OttlaBackupDown
        expr: '1 - up{job=~"backup-ottla.*"} > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The backup command (docs/backup.md#continuous-backups) does not respond to Prometheus."
          description: "Read its log, and start it; if it runs, check `--metrics-listen`."
      - alert: OttlaBackupOverdue
        expr: '(time() - ottla_backup_last_success_timestamp_seconds{job=~"backup-ottla.*"}) / ottla_backup_interval_seconds > 2'
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Backups fail, are incomplete, or take much longer than their interval."
          description: "The backup command's log gives the reason."
      - alert: OttlaBackupIncomplete
        expr: 'ottla_backup_incomplete_partitions{job=~"backup-ottla.*"} > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Backups lack records (docs/backup.md#incomplete-backups) that brokers cannot read."
          description: "The backup command's log gives the offsets and the reason."
      - alert: OttlaBackupPruningFailing
        expr: 'ottla_backup_is_pruning_failing{job=~"backup-ottla.*"} > 0'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Old backups, and the deleted records in them, are not removed."
          description: "The backup command's log gives the reason."
