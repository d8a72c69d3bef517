package ottla.connect;

import java.io.IOException;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Timer;
import org.apache.kafka.connect.source.SourceRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Follows Debezium's initial snapshot, and runs the requested ones table by table.
 *
 * <p>A requested snapshot takes turns with the log on the task's thread. Its failures never stop
 * the task. After a restart, it continues with the first row of its current table.
 */
final class Snapshots implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(Snapshots.class);
    /** Debezium waits half a second for changes, so an idle log does not get every other turn. */
    private static final long LOG_TURN_EVERY_MS = 1_500;
    private static final int RECORDS_OF_BUSY_LOG = 500;
    /** Each attempt may write the whole table. The pauses add up to a restart of a server. */
    private static final int ATTEMPTS_MAX = 4;
    private static final long RETRY_MS = 10_000;

    private final TableSnapshot.Task task;
    private final Map<String, String> config;
    private final List<Table> tables;
    private final Set<String> names;
    private final TableWatch watch;
    private final Progress progress;
    private final Timer logTurn = Time.SYSTEM.timer(0);
    private final Timer retry = Time.SYSTEM.timer(0);
    private boolean isInitialRunning;
    private boolean hadLastTurn;
    private TableSnapshot current;
    private int failures;
    private long deletedBefore;

    Snapshots(TableSnapshot.Task task, Map<String, String> config, List<Table> tables, TableWatch watch, Progress progress) {
        this.task = task;
        this.config = config;
        this.tables = tables;
        this.watch = watch;
        this.progress = progress;
        names = tables.stream().map(Table::fullName).collect(Collectors.toSet());
    }

    /** {@code offset} is Debezium's, or null at the first start. */
    void start(Map<String, Object> offset) throws SQLException {
        String mode = config.getOrDefault("snapshot.mode", "initial");
        isInitialRunning = mode.equals("always") || Set.of("initial", "initial_only", "when_needed").contains(mode)
            && (offset == null || Events.isInSnapshot(offset));
        if (config.containsKey(SnapshotRequest.ID) && progress.accept(config.get(SnapshotRequest.ID))) {
            enqueue(SnapshotRequest.of(task.database(), config));
        }
        if (isInitialRunning) {
            progress.begin(true, Table.estimatedRows(task.database(), tables));
            warnOfOlderRecords();
        } else if (offset == null) {
            progress.begin(true, 0);
            progress.finishUnlessPending();
        } else if (progress.isBegun()) {
            progress.finishUnlessPending();  // The last task may have ended right after the last row.
        }
    }

    private void enqueue(SnapshotRequest request) throws SQLException {
        if (request.problems().isEmpty()) {
            request.tables().forEach(progress::enqueue);
        }
        Set<String> pending = Set.copyOf(progress.pending());
        progress.begin(false, Table.estimatedRows(
            task.database(), tables.stream().filter(table -> pending.contains(table.fullName())).toList()));
        request.problems().forEach(progress::fail);
    }

    /** Debezium restarts itself after a transient error, and an initial snapshot with it. */
    void debeziumRestarts() {
        if (isInitialRunning && progress.count(Progress.ROWS) > 0) {
            progress.rewind();
            warnOfOlderRecords();
        }
    }

    private void warnOfOlderRecords() {
        if (Topics.reroutingSetting(config) != null) {
            return;
        }
        try (Topics topics = new Topics(config)) {
            Set<String> used = topics.endOffsets(names).entrySet().stream().filter(end -> end.getValue() > 0)
                .map(end -> end.getKey().topic()).collect(Collectors.toSet());
            names.stream().filter(name -> used.contains(topics.of(name))).forEach(watch::copiedOverOlderRecords);
        } catch (KafkaException error) {
            LOG.warn("cannot check the topics of {} for older records: {}", config.get("name"), error.getMessage());
        }
    }

    /** Takes the records of Debezium's turn. */
    void observe(List<SourceRecord> records) {
        logTurn.updateAndReset(records.size() < RECORDS_OF_BUSY_LOG ? LOG_TURN_EVERY_MS : 0);
        if (current != null) {
            records.forEach(current::observe);
        } else if (isInitialRunning) {
            List<SourceRecord> rows = records.stream().filter(Events::isSnapshotRow).toList();
            if (!rows.isEmpty()) {
                progress.add(Progress.ROWS, rows.size());
                progress.at(Events.table(rows.get(rows.size() - 1)), TableSnapshot.Phase.COPYING.text);
            }
            if (records.stream().anyMatch(Events::followsSnapshot)) {
                isInitialRunning = false;
                progress.finishUnlessPending();
            }
        }
    }

    /** Decides whether the task's next poll is a {@link #step}, or Debezium's. */
    boolean takesTurn() {
        retry.update();
        logTurn.update();
        hadLastTurn = current == null
            ? !isInitialRunning && retry.isExpired() && !progress.pending().isEmpty()
            : !hadLastTurn || current.holdsBackChanges() || !current.isWaiting() && logTurn.notExpired();
        return hadLastTurn;
    }

    List<SourceRecord> step() throws InterruptedException {
        String name = progress.pending().get(0);
        try {
            if (current == null) {
                current = begin(name);
            }
            List<SourceRecord> rows = current.step().stream().map(progress::carriedBy).toList();
            progress.at(name, current.phase().text);
            if (current.isDone()) {
                ended(name);
            }
            return rows;
        } catch (SQLException | IOException | RuntimeException error) {
            failed(name, error);
            return List.of();
        }
    }

    private TableSnapshot begin(String name) throws SQLException {
        progress.rewind();
        deletedBefore = progress.count(Progress.DELETED);
        watch.look(task.database(), names);
        Table table = Table.readAll(task.database(), config).stream()
            .filter(each -> each.fullName().equals(name)).findFirst().orElse(null);
        // The table and the settings may have changed since the request.
        List<String> obstacles = SnapshotRequest.obstacles(config);
        if (table == null ? names.contains(name) : !names.contains(name) || table.problem() != null) {
            obstacles.add("the connector no longer copies it");
        }
        if (!obstacles.isEmpty()) {
            throw new SQLException(String.join("; ", obstacles));
        }
        return new TableSnapshot(task, name, table, watch, progress);
    }

    private void ended(String name) {
        // To a sink, a row's old key may identify the same row as its new one; so rows must come last.
        boolean isRepeated = watch.mayHaveNewKeys(name) && progress.count(Progress.DELETED) > deletedBefore;
        watch.snapshotEnded(name);
        if (isRepeated) {
            close();
        } else {
            leave(name);
        }
    }

    private void failed(String name, Throwable error) {
        LOG.warn("the snapshot of table {} failed", name, error);
        while (error.getCause() != null && error.getCause().getMessage() != null) {
            error = error.getCause();
        }
        String reason = String.valueOf(error.getMessage()).replaceAll("\\s+", " ");
        close();
        if (++failures < ATTEMPTS_MAX) {
            progress.at(name, "retrying after an error (" + reason + ")");
            retry.updateAndReset(failures * RETRY_MS);
        } else {
            progress.fail("cannot copy table " + name + ": " + reason);
            watch.snapshotFailed(name, reason);
            leave(name);
        }
    }

    private void leave(String name) {
        close();
        failures = 0;
        progress.dequeue(name);
    }

    @Override
    public void close() {
        if (current != null) {
            current.close();
            current = null;
        }
    }
}
