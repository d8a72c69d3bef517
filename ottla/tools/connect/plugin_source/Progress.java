package ottla.connect;

import java.util.List;
import java.util.Map;

/** The progress of a connector's latest snapshot, which ottla/tools/connect/snapshots.py reads. */
final class Progress extends StoredState {
    static final Map<String, String> PARTITION = Map.of("ottla", "snapshot");
    static final String ROWS = "rows";
    static final String DELETED = "deleted_keys";
    private static final String ROWS_OF_FINISHED = "rows_of_finished_tables";
    private static final String PENDING = "pending ";

    Progress(Map<String, Object> offset) {
        super(PARTITION, offset);
    }

    /** Notes the id of a request; returns whether it is new. */
    boolean accept(String request) {
        return !request.equals(state.put("request", request));
    }

    void begin(boolean isInitial, long estimatedRows) {
        state.keySet().removeIf(key -> !key.equals("request") && !key.startsWith(PENDING));
        state.put("is_initial", String.valueOf(isInitial));
        add("estimated_rows", estimatedRows);
    }

    boolean isBegun() {
        return !state.isEmpty();
    }

    boolean isFinished() {
        return state.containsKey("finished_at_ms");
    }

    void enqueue(String table) {
        state.put(PENDING + table, "");
    }

    List<String> pending() {
        return state.keySet().stream().filter(key -> key.startsWith(PENDING))
            .map(key -> key.substring(PENDING.length())).toList();
    }

    void at(String table, String phase) {
        state.put("table", table);
        state.put("phase", phase);
    }

    long count(String counter) {
        return Long.parseLong(state.getOrDefault(counter, "0"));
    }

    void add(String counter, long amount) {
        state.put(counter, String.valueOf(count(counter) + amount));
    }

    /** Forgets the rows of an interrupted attempt. */
    void rewind() {
        add(ROWS, count(ROWS_OF_FINISHED) - count(ROWS));
    }

    void fail(String reason) {
        state.putIfAbsent("failure", reason);
    }

    void dequeue(String table) {
        state.remove(PENDING + table);
        keepRows();
        finishUnlessPending();
    }

    void keepRows() {
        state.put(ROWS_OF_FINISHED, String.valueOf(count(ROWS)));
    }

    void finishUnlessPending() {
        if (pending().isEmpty()) {
            at("", "");
            state.putIfAbsent("finished_at_ms", String.valueOf(System.currentTimeMillis()));
        }
    }
}
