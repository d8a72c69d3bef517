package ottla.connect;

import java.io.IOException;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Timer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Copies one table again while its changes keep arriving, and deletes the keys that are gone.
 *
 * <p>A row is skipped if a change of its key has arrived since the mark: the log has that key's
 * present and future. After the last row, every key of the table has had a record since the mark,
 * and {@link Sweep} deletes the others. An interrupted snapshot leaves only true records behind.
 *
 * <p>With {@link RowIds}, no row is skipped. Instead, the changes since the mark that the rows include are dropped.
 */
final class TableSnapshot implements AutoCloseable {
    /** About 25 MB. With more changed keys, further changes wait in PostgreSQL until the last row. */
    private static final int CHANGED_KEYS_MAX = 250_000;
    private static final long WRITERS_END_WITHIN_MS = 600_000;
    /** A commit is in the log a moment before a reader can see it. */
    private static final int OPENINGS_MAX = 50;

    enum Phase {
        /** Changes from before the request may have old columns, or precede a TRUNCATE. Ends with the mark. */
        CATCHING_UP("waiting for earlier changes"),
        /** Their changes may be invisible though logged, or unlogged because the table was not published. */
        AWAITING_WRITERS("waiting for open transactions"),
        OPENING("copying rows"),
        /** The changes that the rows include come first, so that no key returns to an older state. */
        ALIGNING("copying rows"),
        COPYING("copying rows"),
        SWEEPING("deleting old keys");

        final String text;

        Phase(String text) {
            this.text = text;
        }
    }

    /** What a snapshot needs of its task. */
    interface Task extends Rows.Connector {
        Map<String, String> debeziumSettings();

        SourceRecord completed(SourceRecord record);

        RowIdReader readWithRowIds(String table) throws SQLException;
    }

    /** The rows of a table at one moment. */
    interface Reader extends AutoCloseable {
        /** Returns the next rows; none if it takes longer than a moment. */
        List<SourceRecord> read() throws SQLException, InterruptedException;

        boolean isAtEnd();
    }

    private final Task task;
    private final String name;
    private final Table table;
    private final TableWatch watch;
    private final Progress progress;
    private final Sweep sweep;
    private final long version;
    private final Set<List<Object>> changed = new HashSet<>();
    /** The transactions whose changes were dropped before the reader was opened. */
    private final Set<Long> dropped = new HashSet<>();
    private Phase phase = Phase.CATCHING_UP;
    private long position;
    private long awaitedPosition;
    private Set<String> writers;
    private Timer writersEnd;
    private Reader reader;
    private List<SourceRecord> firstRows;

    /** {@code table} is null if the table has been dropped. */
    TableSnapshot(Task task, String name, Table table, TableWatch watch, Progress progress) throws SQLException {
        this.task = task;
        this.name = name;
        this.table = table;
        this.watch = watch;
        this.progress = progress;
        sweep = new Sweep(task.debeziumSettings(), name);
        version = watch.version(name);
        awaitedPosition = Slot.endOfLog(task.database());
    }

    Phase phase() {
        return phase;
    }

    boolean isDone() {
        return sweep.isDone();
    }

    /** Whether the table has been altered or stopped since the start, so that the snapshot must start over. */
    boolean isOutdated() {
        return version != watch.version(name) || !watch.canCopy(name);
    }

    boolean isWaiting() {
        return phase != Phase.COPYING && phase != Phase.SWEEPING;
    }

    boolean holdsBackChanges() {
        return changed.size() + dropped.size() >= CHANGED_KEYS_MAX;
    }

    /** Takes each of Debezium's records; returns whether it is a change that the rows will include without a key. */
    boolean drops(SourceRecord record) {
        if (phase == Phase.CATCHING_UP || table == null || !table.hasRowIds() || !name.equals(Events.table(record))) {
            return false;
        } else if (reader instanceof RowIdReader rows) {
            return rows.sees(Events.transaction(record));
        }
        dropped.add(Events.transaction(record));
        return true;
    }

    /** Takes each record from the log. */
    void observe(SourceRecord record) {
        position = Math.max(position, Events.position(record));
        if (phase != Phase.CATCHING_UP && phase != Phase.SWEEPING && name.equals(Events.table(record)) && !RowIds.isIn(record)) {
            changed.add(Events.key(record));
        }
    }

    /** Does a short piece of work; returns rows, which must be committed before the next step. */
    List<SourceRecord> step() throws SQLException, IOException, InterruptedException {
        if (reader != null && !reader.isAtEnd() && blocksMigration()) {
            throw new SQLException("it gave way to a statement that locks the table");
        }
        switch (phase) {
            case CATCHING_UP -> catchUp();
            case AWAITING_WRITERS -> awaitWriters();
            case OPENING -> open();
            case ALIGNING -> {
                if (holdsBackChanges() || hasCaughtUp()) {
                    phase = Phase.COPYING;
                    return unchanged(firstRows);
                }
            }
            case COPYING -> {
                return unchanged(reader.read());
            }
            case SWEEPING -> progress.add(Progress.DELETED, sweep.step());
        }
        return List.of();
    }

    private void catchUp() throws SQLException, InterruptedException {
        if (!hasCaughtUp()) {
            return;
        }
        watch.snapshotCaughtUp(name, sweep.mark());
        if (table == null) {
            phase = Phase.SWEEPING;
            return;
        }
        writers = currentWriters();
        writersEnd = Time.SYSTEM.timer(WRITERS_END_WITHIN_MS);
        phase = Phase.AWAITING_WRITERS;
        awaitWriters();
    }

    private void awaitWriters() throws SQLException, InterruptedException {
        writers.retainAll(currentWriters());
        writersEnd.update();
        if (writers.isEmpty()) {
            openReader();
            phase = Phase.OPENING;
        } else if (writersEnd.isExpired()) {
            throw new SQLException("a transaction that has written to it is still open: " + writers.iterator().next());
        } else if (holdsBackChanges()) {
            Thread.sleep(100);
        }
    }

    private void openReader() throws SQLException, InterruptedException {
        if (!table.hasRowIds()) {
            TableReader rows = new TableReader();
            reader = rows;
            rows.start(task.debeziumSettings(), table);
            return;
        }
        for (int openings = 0; openings < OPENINGS_MAX; openings++) {
            RowIdReader rows = task.readWithRowIds(name);
            if (dropped.stream().allMatch(rows::sees)) {
                reader = rows;
                dropped.clear();
                return;
            }
            rows.close();
            Thread.sleep(100);
        }
        throw new SQLException("a transaction that has written to it is committed, but not visible yet");
    }

    private void open() throws SQLException, InterruptedException {
        firstRows = reader.read();
        if (!firstRows.isEmpty() || reader.isAtEnd()) {
            awaitedPosition = Slot.endOfLog(task.database());
            phase = Phase.ALIGNING;
            hasCaughtUp();
        }
    }

    private List<SourceRecord> unchanged(List<SourceRecord> rows) throws SQLException {
        progress.add(Progress.ROWS, rows.size());
        List<SourceRecord> records = new ArrayList<>();
        for (SourceRecord row : rows) {
            SourceRecord record = task.completed(row);
            if (isOutdated()) {
                return List.of();
            } else if (record == null) {
                throw new SQLException("its rows do not match its columns or its key");
            } else if (!changed.contains(Events.key(record))) {
                records.add(record);
            }
        }
        if (reader.isAtEnd()) {
            watch.look(task.database());  // A table that was rewritten meanwhile may have looked empty.
            changed.clear();
            phase = Phase.SWEEPING;
        }
        return records;
    }

    private Set<String> currentWriters() throws SQLException {
        return task.database().rows("""
            SELECT concat(virtualtransaction, ' of process ', pid) FROM pg_locks
            WHERE relation = ANY (?::oid[]) AND mode = 'RowExclusiveLock' AND granted
              AND database = (SELECT oid FROM pg_database WHERE datname = current_database())""",
            Table.ids(List.of(table))).stream().map(row -> row[0]).collect(Collectors.toCollection(HashSet::new));
    }

    /** The application's queries would wait behind an ALTER TABLE that waits for the reader. */
    private boolean blocksMigration() throws SQLException {
        return task.database().isTrue("""
            SELECT true FROM pg_locks waiting WHERE relation = ANY (?::oid[]) AND NOT granted AND EXISTS (
              SELECT FROM pg_stat_activity WHERE pid = ANY (pg_blocking_pids(waiting.pid))
                AND usename = session_user AND (application_name LIKE 'Debezium%' OR application_name = ?))""",
            Table.ids(List.of(table)), RowIdReader.APPLICATION);
    }

    /** If it has not, writes a message: an idle database sends nothing that would show the position. */
    private boolean hasCaughtUp() throws SQLException {
        if (position < awaitedPosition) {
            task.database().value(
                "SELECT pg_logical_emit_message(true, ?, '') WHERE NOT pg_is_in_recovery()", Events.MESSAGE_PREFIX);
        }
        return position >= awaitedPosition;
    }

    @Override
    public void close() {
        Utils.closeQuietly(reader, "the reader of a snapshot");
        sweep.close();
    }
}
