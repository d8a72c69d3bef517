"""What is watched: each signal is a panel of the dashboard, and may have an alert on its query.

In a query, ``$job`` selects the brokers and ``$window`` is the range of a rate. A cluster is a job.
``$backup_job`` selects its continuous backups, whose job has the prefix ``backup-``, and
``$connect_job`` its Kafka Connect workers, with the prefix ``connect-``.
``scripts/generate_monitoring.py`` makes the files.
"""

from typing import Final

from monitoring_backups import BACKUP_SIGNALS
from monitoring_coordinators import COORDINATOR_SIGNALS
from monitoring_dead_letters import APPLICATION_DEAD_LETTERS, LOADER_DEAD_LETTERS
from monitoring_degradation import DEGRADATION_SIGNALS, ONLY_DEMOTED_LAG, demoted_for
from monitoring_disk_failures import DISK_FAILURE_SIGNALS
from monitoring_mirrors import MIRROR_SIGNALS
from monitoring_missed_records import GROUP_MISSED_RECORDS, QUEUE_MISSED_RECORDS
from monitoring_omissions import OMISSION_SIGNALS, rate_of_queues
from monitoring_producers import PRODUCER_SIGNALS
from monitoring_size_limits import SIZE_LIMIT_SIGNALS
from monitoring_types import CRITICAL, WARNING, Alert, Signal


def _rate(selector: str, by: str) -> str:
    return f"sum by (job, {by}) (rate({selector}[$window]))"


def _p99(selector: str, by: str) -> str:
    return f"histogram_quantile(0.99, {_rate(selector, f'{by}, le')})"


_WRITES: Final = 'method=~"Produce|ProduceStream.Request|kafka.Produce"'
_REBALANCING: Final = 'state=~"PreparingRebalance|CompletingRebalance|Assigning|Reconciling"'

ROWS: Final = {
    "Health": (
        Signal(
            "Brokers down",
            "1 - up{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaBrokerDown",
                "> 0",
                "1m",
                CRITICAL,
                "a broker does not respond to Prometheus",
                "read its log, and start it; if it runs, check its load and `http.listen`",
            ),
        ),
        Signal(
            "Brokers not ready",
            "1 - ottla_broker_is_ready{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaBrokerNotReady",
                "> 0",
                "5m",
                WARNING,
                "a broker is running but not ready for clients",
                "its `/readyz` gives the reason",
            ),
        ),
        Signal(
            "Controller missing",
            "1 - max by (job) (ottla_broker_is_controller{$job})",
            is_tile=True,
            alert=Alert(
                "OttlaNoController",
                "> 0",
                "1m",
                CRITICAL,
                "no broker is the controller, so no leader can be elected",
                "start a majority of the [voters](operations.md#voters)",
            ),
        ),
        Signal(
            "Offline partitions",
            "max by (job) (ottla_cluster_leaderless_partitions{$job})",
            is_tile=True,
            alert=Alert(
                "OttlaPartitionsOffline",
                "> 0",
                "1m",
                CRITICAL,
                "partitions have no leader, and cannot be read or written",
                "start their brokers; see [offline partitions](operations.md#offline-partitions)",
            ),
        ),
        Signal(
            "Under min ISR",
            "sum by (job) (ottla_partitions_under_min_insync{$job})",
            is_tile=True,
            alert=Alert(
                "OttlaPartitionsUnderMinInsync",
                "> 0",
                "1m",
                CRITICAL,
                "partitions reject writes with `acks=all`: too few replicas are in sync",
                "start the missing brokers; `ottla cluster status` names them",
            ),
        ),
        Signal(
            "Under-replicated",
            "sum by (job) (ottla_partitions_under_replicated{$job})",
            is_tile=True,
            alert=Alert(
                "OttlaPartitionsUnderReplicated",
                "> 0",
                "10m",
                WARNING,
                "partitions are under-replicated: replicas are down or not catching up",
                "check brokers, disks and [throttles](operations.md#limiting-replication)",
                ONLY_DEMOTED_LAG,
            ),
        ),
        Signal(
            "Offline replicas",
            "ottla_offline_partitions{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaReplicasOffline",
                "> 0",
                "5m",
                WARNING,
                "a broker cannot use some of its replicas",
                "read the event `replica.partition_offline` in its log",
            ),
        ),
        Signal(
            "Kept truncations",
            "ottla_kept_truncations{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaRecordsKept",
                "> 0",
                "1m",
                CRITICAL,
                "a broker truncated records that may have been acknowledged, and kept a copy",
                "[look at them](operations.md#records-that-were-kept), and produce those that "
                "matter again before you remove the copy",
            ),
        ),
        *DISK_FAILURE_SIGNALS,
        Signal(
            "Full disks",
            "ottla_directory_is_full{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaDiskFull",
                "> 0",
                "1m",
                CRITICAL,
                "a disk is full; the broker rejects records",
                "`ottla doctor` shows [what takes the space](troubleshooting.md#a-disk-fills-up)",
            ),
        ),
        Signal(
            "Failed compactions",
            "ottla_compaction_failed_logs{$job}",
            is_tile=True,
            alert=Alert(
                "OttlaCompactionFailing",
                "> 0",
                "30m",
                WARNING,
                "a log cannot be compacted, and keeps growing",
                "read `compaction.failed` or `compaction.waiting_for_space` in the broker's log",
            ),
        ),
        Signal(
            "Hung transactions",
            "sum by (job) (ottla_transactions_overdue{$job})",
            is_tile=True,
            alert=Alert(
                "OttlaTransactionHanging",
                "> 0",
                "2m",
                CRITICAL,
                "a transaction is open beyond its timeout and blocks `read_committed` consumers",
                "`ottla doctor` names its partitions; it completes when all of them are writable "
                "again",
            ),
        ),
    ),
    "Traffic": (
        Signal(
            "Bytes written",
            _rate("ottla_produced_bytes_total{$job}", "topic"),
            "{{topic}}",
            "Bps",
            is_ranked=True,
        ),
        Signal(
            "Bytes read",
            _rate("ottla_fetched_bytes_total{$job}", "topic"),
            "{{topic}}",
            "Bps",
            is_ranked=True,
        ),
        Signal(
            "Write latency, 99th percentile",
            _p99(f"ottla_request_seconds_bucket{{$job, {_WRITES}}}", "instance"),
            unit="s",
            alert=Alert(
                "OttlaWritesSlow",
                "> 1",
                "10m",
                WARNING,
                "more than 1 % of the writes to a broker take over a second",
                "compare disk sync times and CPU use of all brokers: a write waits for the "
                "slowest replica",
            ),
        ),
        Signal(
            "Requests",
            _rate("ottla_requests_total{$job}", "method"),
            "{{method}}",
            "reqps",
            is_ranked=True,
        ),
        Signal(
            "Failed requests",
            _rate('ottla_requests_total{$job, error!~"NONE|CANCELLED"}', "error"),
            "{{error}}",
            "reqps",
        ),
        Signal(
            "Request latency, 99th percentile",
            _p99("ottla_request_seconds_bucket{$job}", "method"),
            "{{method}}",
            "s",
            is_ranked=True,
        ),
    ),
    "Groups and transactions": (
        Signal(
            "Lag in time",
            "max by (job, group, topic) (ottla_group_lag_seconds{$job})",
            "{{group}} {{topic}}",
            "s",
            is_ranked=True,
            alert=Alert(
                "OttlaGroupBehind",
                "> 600",
                "10m",
                WARNING,
                "a group lags by more than ten minutes",
                "see `ottla group lag GROUP`; restart or add members, or delete an unused group",
            ),
        ),
        Signal(
            "Lag in records",
            "sum by (job, group, topic) (ottla_group_lag_records{$job})",
            "{{group}} {{topic}}",
            is_ranked=True,
        ),
        GROUP_MISSED_RECORDS,
        Signal("Groups by state", "sum by (job, state) (ottla_groups{$job})", "{{state}}"),
        Signal(
            "Rebalancing groups",
            f"max by (job, group) (ottla_group_state{{$job, {_REBALANCING}}})",
            "{{group}}",
            is_ranked=True,
            alert=Alert(
                "OttlaGroupRebalancing",
                "> 0",
                "10m",
                WARNING,
                "a group is stuck rebalancing",
                "find the member that hangs or keeps restarting: `ottla group describe GROUP`",
            ),
        ),
        Signal("Open transactions", "ottla_transactions_open{$job}"),
        Signal(
            "Age of the oldest transaction", "ottla_transactions_oldest_age_seconds{$job}", unit="s"
        ),
    ),
    "Queues": (
        Signal(
            "Age of a queue's oldest record",
            "max by (job, group) (ottla_share_oldest_age_seconds{$job})",
            "{{group}}",
            "s",
            is_ranked=True,
            alert=Alert(
                "OttlaQueueBehind",
                "> 900",
                "10m",
                WARNING,
                "a queue has an unfinished record that is more than 15 minutes old",
                "see `ottla queue describe QUEUE`; add workers, or find the job that hangs",
            ),
        ),
        Signal(
            "Unfinished records of queues",
            "sum by (job, group, state) (ottla_share_records{$job})",
            "{{group}} {{state}}",
            is_ranked=True,
        ),
        QUEUE_MISSED_RECORDS,
        Signal(
            "Dead letters",
            rate_of_queues("ottla_share_dead_letters_total"),
            "{{group}}",
            "ops",
            is_ranked=True,
            alert=Alert(
                "OttlaDeadLetters",
                "> 0",
                "1m",
                WARNING,
                "records of a queue were rejected or used up their attempts",
                "see `ottla queue dead-letters QUEUE`; fix the cause, and "
                "[resend them](queues.md#retries-and-dead-letters)",
            ),
        ),
        APPLICATION_DEAD_LETTERS,
        Signal(
            "Dead letters not yet written",
            'sum by (job, group) (ottla_share_records{$job, state="archiving"})',
            "{{group}}",
            is_ranked=True,
            alert=Alert(
                "OttlaDeadLettersStuck",
                "> 0",
                "5m",
                CRITICAL,
                "dead letters cannot be written, which eventually pauses their queue",
                "`ottla queue describe QUEUE` gives the reason; create or repair the dead-letter "
                "topic",
            ),
        ),
        Signal("Pending scheduled records", "ottla_scheduled_pending_records{$job}"),
        Signal("Delay of scheduled records", "ottla_scheduled_overdue_seconds{$job}", unit="s"),
        Signal(
            "Failed deliveries of scheduled records",
            _rate('ottla_scheduled_records_total{$job, outcome="failed"}', "instance"),
            unit="ops",
            alert=Alert(
                "OttlaScheduledRecordsFailing",
                "> 0",
                "10m",
                WARNING,
                "due scheduled records cannot be written to their topic, and are being retried",
                "the log event `scheduled.delivery_failed` names the topic and the reason",
            ),
        ),
    ),
    "Disks": (
        Signal(
            "Free space",
            "ottla_directory_usable_bytes{$job} / ottla_directory_total_bytes{$job}",
            unit="percentunit",
            alert=Alert(
                "OttlaDiskAlmostFull",
                "< 0.1",
                "5m",
                WARNING,
                "less than 10 % of a disk is free",
                "`ottla doctor` shows [what takes the space](troubleshooting.md#a-disk-fills-up)",
            ),
        ),
        Signal(
            "Free space in 24 hours, projected from the last six",
            "clamp_min(predict_linear(ottla_directory_usable_bytes{$job}[6h], 86400), 0)",
            unit="bytes",
            alert=Alert(
                "OttlaDiskFillingUp",
                "< 1",
                "1h",
                WARNING,
                "at the rate of the last six hours, a disk will be full within a day",
                "`ottla doctor` shows [what takes the space](troubleshooting.md#a-disk-fills-up)",
            ),
        ),
        Signal(
            "Size of topics, all replicas",
            "sum by (job, topic) (ottla_partition_size_bytes{$job})",
            "{{topic}}",
            "bytes",
            is_ranked=True,
        ),
        Signal(
            "Size of archives",
            "sum by (job, topic) (ottla_partition_archived_bytes{$job})",
            "{{topic}}",
            "bytes",
            is_ranked=True,
        ),
        *SIZE_LIMIT_SIGNALS,
        *MIRROR_SIGNALS,
        Signal(
            "Partitions whose archiving is behind",
            "sum by (job, instance) (ottla_partition_upload_is_behind{$job})",
            alert=Alert(
                "OttlaArchivingBehind",
                "> 0",
                "10m",
                WARNING,
                "uploads to the archive fail or are slow, so the disks fill up",
                "`ottla doctor` gives the reason; see [failures](archive.md#failures)",
            ),
        ),
        Signal(
            "Failed reads of the archive",
            _rate("ottla_archive_read_failures_total{$job}", "instance"),
            alert=Alert(
                "OttlaArchiveUnreadable",
                "> 0",
                "5m",
                WARNING,
                "consumers of archived records wait, because the store or an object has failed",
                "the log event `archive.read_failed` gives the offsets and the reason",
            ),
        ),
        Signal(
            "Disk sync latency, 99th percentile",
            _p99("ottla_flush_seconds_bucket{$job}", "instance"),
            unit="s",
        ),
        Signal("Waiting for compaction", "ottla_compaction_cleanable_bytes{$job}", unit="bytes"),
        Signal(
            "Removed by compaction",
            _rate("ottla_compaction_removed_bytes_total{$job}", "instance"),
            unit="Bps",
        ),
    ),
    "Degraded machines": DEGRADATION_SIGNALS,
    "Producers and coordinators": (*PRODUCER_SIGNALS, *COORDINATOR_SIGNALS),
    "Load": (
        Signal(
            "Time saturated",
            "avg_over_time(ottla_broker_is_saturated{$job}[$window])",
            unit="percentunit",
            alert=Alert(
                "OttlaBrokerSaturated",
                "> 0.5",
                "5m",
                WARNING,
                "a broker has more work than it can do without delay",
                "`ottla doctor` names the costliest clients; [reduce the load or add brokers]"
                "(sizing.md#a-saturated-broker), and do not restart it",
                demoted_for("processor"),
            ),
        ),
        Signal("Load", "ottla_broker_load_ratio{$job}", unit="percentunit"),
        Signal(
            "Event loop busy",
            _rate("ottla_event_loop_busy_seconds_total{$job}", "instance"),
            unit="percentunit",
        ),
        Signal(
            "Event loop waiting for a processor",
            _rate("ottla_event_loop_cpu_wait_seconds_total{$job}", "instance"),
            unit="percentunit",
        ),
        Signal(
            "Time by class of work",
            _rate("ottla_scheduler_used_seconds_total{$job}", "instance, class"),
            "{{instance}} {{class}}",
            unit="percentunit",
        ),
        Signal(
            "Mean wait for a turn",
            _rate("ottla_scheduler_waited_seconds_total{$job}", "instance, class")
            + f" / ({_rate('ottla_scheduler_turns_total{$job}', 'instance, class')} > 0)",
            "{{instance}} {{class}}",
            unit="s",
        ),
        Signal("Waiting turns", "ottla_scheduler_waiting_turns{$job}", "{{instance}} {{class}}"),
    ),
    "Brokers": (
        Signal(
            "CPU use, relative to one core",
            _rate("process_cpu_seconds_total{$job}", "instance"),
            unit="percentunit",
        ),
        Signal("Memory", "process_resident_memory_bytes{$job}", unit="bytes"),
        *OMISSION_SIGNALS,
        Signal("Partitions led", "ottla_partitions_led{$job}"),
        Signal("Kafka connections", "sum by (job, instance) (ottla_kafka_connections{$job})"),
        Signal(
            "Rejected Kafka connections",
            _rate("ottla_kafka_refused_connections_total{$job}", "instance"),
            unit="cps",
            alert=Alert(
                "OttlaConnectionsRefused",
                "> 0",
                "1m",
                WARNING,
                "a broker rejects Kafka clients: it has too many connections",
                "close unused ones, or raise `max.connections`, `max.connections.per.ip` or "
                "the [limit of open files](operations.md#open-files)",
            ),
        ),
        Signal(
            "Clock's distance from the majority",
            "abs(ottla_clock_offset_seconds{$job})",
            "{{instance}}",
            "s",
            alert=Alert(
                "OttlaClockWrong",
                "> 5",
                "1m",
                WARNING,
                "a machine's clock is wrong; its broker uses the other machines' time",
                "synchronize the clock with NTP",
                demoted_for("clock"),
            ),
        ),
        Signal(
            "Deletions postponed",
            "ottla_deletions_are_postponed{$job}",
            "{{instance}}",
            "none",
            alert=Alert(
                "OttlaDeletionsPostponed",
                "> 0",
                "1m",
                WARNING,
                "a broker keeps data because [its time or settings are in doubt](clocks.md)",
                "`ottla doctor` says why; if the time jumped wrongly, correct it within six hours",
            ),
        ),
        Signal(
            "Days until a certificate expires",
            "(ottla_certificate_end_timestamp_seconds{$job} - time()) / 86400",
            "{{instance}} {{file}}",
            "none",
            alert=Alert(
                "OttlaCertificateEnding",
                "< 30",
                "5m",
                WARNING,
                "a certificate expires within thirty days; after that no client can connect",
                "[renew it](networking.md#when-certificates-expire)",
            ),
        ),
    ),
    "Change data capture": (
        Signal(
            "Connect workers down",
            "1 - (ottla_connect_is_worker_up{$connect_job} or up{$connect_job})",
            alert=Alert(
                "OttlaConnectWorkerDown",
                "> 0",
                "5m",
                CRITICAL,
                "a [Kafka Connect worker](connect.md#monitoring) does not respond; without one, "
                "PostgreSQL retains its WAL",
                "read its log, and start it; if it runs, check `--metrics-listen`",
            ),
        ),
        Signal(
            "Connectors failing",
            # A restart hides the failure for a moment.
            "max by (job, connector) (max_over_time(ottla_connect_is_failing{$connect_job}[1m]))",
            legend="{{connector}}",
            alert=Alert(
                "OttlaConnectorFailing",
                "> 0",
                "5m",
                CRITICAL,
                "a connector has failed, cannot query its database, has lost its slot, or has "
                "stopped loading a table",
                "`ottla connect list` gives the reason",
            ),
        ),
        Signal(
            "Tables that connectors cannot follow",
            "max by (job, connector) (ottla_connect_warnings{$connect_job})",
            legend="{{connector}}",
            alert=Alert(
                "OttlaConnectorTableStopped",
                "> 0",
                "5m",
                WARNING,
                "a connector [cannot follow a table](connect.md#migrations), so its topic differs",
                "`ottla connect list` gives the reason and the remedy",
            ),
        ),
        Signal(
            "WAL retained by PostgreSQL",
            "max by (job, connector) (ottla_connect_retained_wal_bytes{$connect_job})",
            legend="{{connector}}",
            unit="bytes",
        ),
        LOADER_DEAD_LETTERS,
        Signal(
            "Connectors retaining too much WAL",
            "max by (job, connector) (ottla_connect_is_retaining_too_much_wal{$connect_job})",
            legend="{{connector}}",
            alert=Alert(
                "OttlaConnectorRetainsWal",
                "> 0",
                "10m",
                WARNING,
                "PostgreSQL retains [too much WAL](connect.md#monitoring) for a connector",
                "get the connector running, or remove it if it is no longer needed; if it runs, "
                "look for a long transaction",
            ),
        ),
    ),
    "Continuous backups": BACKUP_SIGNALS,
}
