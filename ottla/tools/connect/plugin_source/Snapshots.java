package ottla.connect;

import java.io.IOException;
import java.sql.SQLException;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Timer;
import org.apache.kafka.connect.source.SourceRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import ottla.connect.TableWatch.Cause;

/**
 * Follows Debezium's initial snapshot, and then copies each table again whose topic is stale.
 *
 * <p>Such a snapshot takes turns with the log on the task's thread. Its failures never stop the task
 * or the other tables. After a restart, it continues with the first row of its current table.
 */
final class Snapshots implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(Snapshots.class);
    /** Debezium waits a moment for changes, so an idle log does not get every other turn. */
    private static final long LOG_TURN_EVERY_MS = 1_500;
    private static final int RECORDS_OF_BUSY_LOG = 500;
    /** The pauses between these attempts double, and add up to a restart of a server. */
    private static final int QUICK_ATTEMPTS = 6;
    private static final long RETRY_MIN_MS = 2_000;
    /** Each attempt may write the whole table. */
    private static final long RETRY_MAX_MS = 300_000;
    /** Each update makes a table without a key stale, so it rests for this multiple of its copy's time. */
    private static final int PAUSE_FACTOR = 3;

    private record Retry(int failures, long atMs) {}

    private final TableSnapshot.Task task;
    private final Map<String, String> config;
    private final TableWatch watch;
    private final Progress progress;
    private final Timer logTurn = Time.SYSTEM.timer(0);
    private final Map<String, Retry> retries = new HashMap<>();
    private boolean isInitialRunning;
    private boolean hadLastTurn;
    private String name;
    private String latest = "";
    private TableSnapshot current;
    private long deletedBefore;
    private long beganMs;

    Snapshots(TableSnapshot.Task task, Map<String, String> config, TableWatch watch, Progress progress) {
        this.task = task;
        this.config = config;
        this.watch = watch;
        this.progress = progress;
    }

    /** {@code offset} is Debezium's, or null at the first start. */
    void start(Map<String, Object> offset) throws SQLException {
        String mode = config.getOrDefault("snapshot.mode", "initial");
        isInitialRunning = mode.equals("always") || Set.of("initial", "initial_only", "when_needed").contains(mode)
            && (offset == null || Events.isInSnapshot(offset));
        progress.pending().stream().filter(watch.known()::containsKey).forEach(table -> watch.stale(table, Cause.ROWS));
        if (config.containsKey(SnapshotRequest.ID) && progress.accept(config.get(SnapshotRequest.ID))) {
            SnapshotRequest request = SnapshotRequest.of(task.database(), config);
            if (request.problems().isEmpty()) {
                request.tables().forEach(table -> watch.stale(table, Cause.ROWS));
            }
            progress.begin(false, estimatedRows(watch.staleTables()));
            request.problems().forEach(progress::fail);
        }
        if (isInitialRunning) {
            progress.begin(true, estimatedRows(watch.known().keySet()));
            findOlderRecords();
        } else {
            if (offset == null) {
                progress.begin(true, 0);
            }
            if (progress.isBegun()) {
                enqueueStale();
                progress.finishUnlessPending();  // The last task may have ended right after the last row.
            }
        }
    }

    boolean isInitialRunning() {
        return isInitialRunning;
    }

    private long estimatedRows(Collection<String> names) {
        try {
            return Table.estimatedRows(task.database(),
                names.stream().map(watch.known()::get).filter(Objects::nonNull).map(Followed::table).toList());
        } catch (SQLException unavailable) {
            return 0;  // The snapshot itself reports the error.
        }
    }

    /** Debezium restarts itself after a transient error, and an initial snapshot with it. */
    void debeziumRestarts() {
        if (isInitialRunning && progress.count(Progress.ROWS) > 0) {
            progress.rewind();
            findOlderRecords();
        }
    }

    /** An interrupted snapshot or an earlier connector may have left rows that have been deleted since. */
    private void findOlderRecords() {
        if (Topics.reroutingSetting(config) != null) {
            return;
        }
        Set<String> names = watch.known().keySet();
        try (Topics topics = new Topics(config)) {
            Set<String> used = topics.endOffsets(names).entrySet().stream().filter(end -> end.getValue() > 0)
                .map(end -> end.getKey().topic()).collect(Collectors.toSet());
            names.stream().filter(table -> used.contains(topics.of(table))).forEach(table -> watch.altered(table, Cause.NEW));
        } catch (KafkaException error) {
            LOG.warn("cannot check the topics of {} for older records: {}", config.get("name"), error.getMessage());
            names.forEach(table -> watch.altered(table, Cause.NEW));
        }
    }

    boolean drops(SourceRecord record) {
        return current != null && current.drops(record);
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
                progress.keepRows();
                enqueueStale();
                progress.finishUnlessPending();
            }
        }
    }

    /** Decides whether the task's next poll is a {@link #step}, or Debezium's. */
    boolean takesTurn() {
        logTurn.update();
        if (current != null && current.isOutdated()) {
            close();
        }
        if (current == null) {
            name = isInitialRunning ? null : next();
            hadLastTurn = name != null && !hadLastTurn;
        } else {
            hadLastTurn = !hadLastTurn || current.holdsBackChanges() || !current.isWaiting() && logTurn.notExpired();
        }
        return hadLastTurn;
    }

    /** Returns the table to copy now, or null. The tables take turns, because one may always be stale again. */
    private String next() {
        enqueueStale();
        progress.pending().stream().filter(table -> !watch.isStale(table) || !watch.canCopy(table)).forEach(this::leave);
        List<String> due = progress.pending().stream().filter(this::isDue).toList();
        return due.stream().filter(table -> table.compareTo(latest) > 0).findFirst().orElse(due.isEmpty() ? null : due.get(0));
    }

    private boolean isDue(String table) {
        return !retries.containsKey(table) || retries.get(table).atMs <= Time.SYSTEM.hiResClockMs();
    }

    private void enqueueStale() {
        List<String> due = watch.staleTables().stream().filter(watch::canCopy).filter(this::isDue).toList();
        if (!due.isEmpty() && (progress.isFinished() || !progress.isBegun())) {
            progress.begin(false, estimatedRows(due));
        }
        due.forEach(progress::enqueue);
    }

    List<SourceRecord> step() throws InterruptedException {
        try {
            if (current == null && !begin()) {
                return List.of();
            }
            List<SourceRecord> rows = current.step().stream().map(progress::carriedBy).toList();
            progress.at(name, current.phase().text);
            if (current.isDone() && !current.isOutdated()) {
                watch.snapshotEnded(name, progress.count(Progress.DELETED) > deletedBefore);
                retries.remove(name);
                if (watch.known().containsKey(name) && watch.known().get(name).table().hasRowIds()) {
                    long nowMs = Time.SYSTEM.hiResClockMs();
                    retries.put(name, new Retry(0, nowMs + PAUSE_FACTOR * (nowMs - beganMs)));
                }
                close();
                if (!watch.isStale(name) || !isDue(name)) {
                    leave(name);
                }
            }
            return rows;
        } catch (SQLException | IOException | RuntimeException error) {
            failed(error);
            return List.of();
        }
    }

    private boolean begin() throws SQLException {
        latest = name;
        beganMs = Time.SYSTEM.hiResClockMs();
        progress.rewind();
        deletedBefore = progress.count(Progress.DELETED);
        watch.look(task.database());
        if (watch.canCopy(name)) {
            current = new TableSnapshot(task, name, watch.isDropped(name) ? null : watch.known().get(name).table(), watch, progress);
        }
        return current != null;
    }

    private void failed(Throwable error) {
        LOG.warn("the snapshot of table {} failed: {}", name, error.toString());
        while (error.getCause() != null && error.getCause().getMessage() != null) {
            error = error.getCause();
        }
        String reason = String.valueOf(error.getMessage()).replaceAll("\\s+", " ");
        close();
        int failures = 1 + (retries.containsKey(name) ? retries.get(name).failures : 0);
        long pauseMs = failures < QUICK_ATTEMPTS ? RETRY_MIN_MS << failures - 1 : RETRY_MAX_MS;
        retries.put(name, new Retry(failures, Time.SYSTEM.hiResClockMs() + pauseMs));
        if (failures < QUICK_ATTEMPTS) {
            progress.at(name, "retrying after an error (" + reason + ")");
        } else {
            progress.fail("cannot copy table " + name + ": " + reason);
            watch.snapshotFailed(name, reason);
            leave(name);
        }
    }

    private void leave(String table) {
        enqueueStale();  // Or the progress would be finished for a moment.
        progress.dequeue(table);
    }

    @Override
    public void close() {
        if (current != null) {
            current.close();
            current = null;
        }
    }
}
