package ottla.connect;

import io.debezium.connector.postgresql.PostgresConnectorTask;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.RetriableException;
import org.apache.kafka.connect.source.SourceRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Publishes the tables that can be copied, runs Debezium on them, and watches them. */
public final class PostgresTask extends WrappingTask implements TableSnapshot.Task {
    private static final Logger LOG = LoggerFactory.getLogger(PostgresTask.class);
    /** Writes to a table that has lost its primary key fail for up to this long. */
    private static final long LOOK_EVERY_NS = 2_000_000_000L;
    /** On a large catalog, the pause is at least this multiple of the time that a look took. */
    private static final int PAUSE_FACTOR = 50;

    private Map<String, String> config;
    private boolean declaresTypes;
    private Database database;
    private Map<String, String> debezium;
    private TableWatch watch;
    private Descriptions descriptions;
    private Changes changes;
    private Progress progress;
    private Snapshots snapshots;
    private boolean dropsOwnMessages;
    private Set<String> read;
    /** The position in the log that is stored, and the one up to which no table is added. */
    private long position;
    private long withheldUntil;
    private boolean hasTopicForDescriptions;
    private long nextLookNs = System.nanoTime();

    public PostgresTask() {
        super(new PostgresConnectorTask());
    }

    @Override
    public void start(Map<String, String> config) {
        this.config = config;
        watch = new TableWatch(config, context.offsetStorageReader().offset(TableWatch.PARTITION));
        declaresTypes = DeclaredTypes.apply(config);
        descriptions = new Descriptions(config, watch);
        changes = new Changes(this, config, watch, descriptions);
        progress = new Progress(context.offsetStorageReader().offset(Progress.PARTITION));
        Map<String, Object> offset = context.offsetStorageReader().offset(Map.of("server", config.get("topic.prefix")));
        try {
            List<Table> tables = watch.select(Table.readAll(database(), config)).tables();
            if (tables.isEmpty()) {
                throw new ConnectException(String.join("; ", Publication.problems(config, config)));
            }
            prepare(tables);
            if (Publication.isManaged(config)) {
                if (offset != null) {
                    watch.look(database());  // It notes the tables whose changes have not been logged.
                }
                Publication.publish(database(), config, tables);
            }
            watch.look(database());
            snapshots = new Snapshots(this, config, watch, progress);
            snapshots.start(offset);
        } catch (SQLException error) {
            throw new ConnectException("cannot prepare the database: " + error.getMessage());
        }
        createTopics();
        super.start(debezium);
    }

    private void prepare(List<Table> tables) throws SQLException {
        debezium = forDebezium(tables);
        read = tables.stream().map(Table::fullName).collect(Collectors.toSet());
        watch.reads(read);
    }

    private void createTopics() {
        if (Topics.reroutingSetting(config) == null) {
            try (Topics topics = new Topics(config)) {
                topics.create(read);
            } catch (KafkaException error) {
                // Kafka Connect retries at a table's first record, and fails the task if it must.
                LOG.warn("cannot create the topics of {}: {}", config.get("name"), error.getMessage());
            }
        }
    }

    /** Publishes the tables that are new, and restarts Debezium if it does not read them yet. */
    private void admit(List<Table> tables) throws SQLException {
        boolean canRestart = SnapshotRequest.commitsEachPoll(config) && !"initial_only".equals(config.get("snapshot.mode"));
        boolean needsRestart = false;
        for (Table table : tables) {
            try {
                if (!canRestart) {
                    throw new SQLException("it is newer than the connector (ottla connect restart " + config.get("name") + ")");
                } else if (Publication.isManaged(config) && !table.isPublished()) {
                    Publication.add(database(), config, table);
                }
                needsRestart |= !read.contains(table.fullName());
            } catch (SQLException error) {
                watch.warn(table.fullName(), "is not copied: " + error.getMessage().replaceAll("\\s+", " "));
            }
        }
        if (needsRestart) {
            prepare(watch.known().values().stream().map(Followed::table)
                .filter(table -> watch.isFlowing(table.fullName()) || tables.contains(table)).toList());
            createTopics();
            restartDebezium();
        }
    }

    private void restartDebezium() {
        Map<String, String> settings = new HashMap<>(debezium);
        settings.put("snapshot.mode", "no_data");
        replaceInner(new PostgresConnectorTask(), settings);
    }

    /**
     * Debezium parses a change with the types that its columns have now, which may fail after a migration.
     * The repeated copy supersedes such changes, so Debezium passes the log so far without the tables that await one.
     */
    private boolean skipUnreadable(ConnectException error) {
        boolean isOfChange = error.getCause() != null
            && String.valueOf(error.getCause().getMessage()).startsWith("Error while processing event");
        if (!isOfChange || snapshots.isInitialRunning()) {
            return false;
        }
        try {
            watch.look(database());
            List<Table> others = watch.known().values().stream().map(Followed::table)
                .filter(table -> read.contains(table.fullName()) && !(watch.isStale(table.fullName()) && watch.canCopy(table.fullName())))
                .toList();
            if (others.size() == read.size()) {
                return false;
            }
            withheldUntil = Slot.endOfLog(database());
            prepare(others);
            watch.look(database());
        } catch (SQLException unavailable) {
            return false;
        }
        restartDebezium();
        return true;
    }

    private Map<String, String> forDebezium(List<Table> tables) throws SQLException {
        Map<String, String> settings = new HashMap<>(config);
        settings.keySet().removeAll(Selection.SETTINGS);
        settings.keySet().removeIf(Mask::changesValues);
        settings.put("table.include.list", Selection.includeList(tables));
        settings.putIfAbsent("snapshot.include.collection.list",
            Selection.includeList(tables.stream().filter(table -> !table.hasRowIds()).toList()));
        if (Publication.isManaged(config)) {
            settings.put(Publication.MODE, "disabled");
        }
        // A snapshot needs their positions, so they are dropped here instead of in Debezium.
        dropsOwnMessages = settings.remove("message.prefix.exclude.list", Events.MESSAGE_PREFIX);
        settings.putIfAbsent("skipped.operations", "none");
        // Each table that is copied again waits for the log several times.
        settings.putIfAbsent("poll.interval.ms", "200");
        settings.put("include.unknown.datatypes", "true");
        settings.put("unavailable.value.placeholder", ExactTypes.UNAVAILABLE);
        settings.put("driver.binaryTransfer", "false");
        settings.merge("converters", "ottla", (own, ours) -> own + "," + ours);
        settings.put("ottla.type", ExactTypes.class.getName());
        settings.put(DeclaredTypes.SETTING, String.valueOf(declaresTypes));
        if (declaresTypes) {
            DeclaredTypes.markMoney(database(), settings);
        }
        ExactTypes.MODES.keySet().forEach(key -> settings.put("ottla." + key, config.getOrDefault(key, "")));
        if (!"base64".equals(config.get("binary.handling.mode")) && !config.containsKey("post.processors")) {
            // Rows reads large values only in the forms of ExactTypes.
            settings.put("post.processors", "large");
            settings.put("post.processors.large.type", "io.debezium.processors.reselect.ReselectColumnsPostProcessor");
            settings.put("post.processors.large.reselect.null.values", "false");
        }
        return settings;
    }

    @Override
    public List<SourceRecord> poll() throws InterruptedException {
        boolean wasInitialRunning = snapshots.isInitialRunning();
        boolean looks = System.nanoTime() - nextLookNs >= 0;
        if (looks) {
            look();
        }
        List<SourceRecord> records = new ArrayList<>(snapshots.takesTurn() ? snapshots.step() : pollDebezium());
        // Nobody reads the heartbeats.
        String topic = config.getOrDefault("topic.heartbeat.prefix", "__debezium-heartbeat")
            + "." + config.get("topic.prefix");
        boolean hasChanged = watch.store(records, topic);
        progress.store(records, topic);
        if (hasTopicForDescriptions && (looks || hasChanged || wasInitialRunning != snapshots.isInitialRunning())) {
            descriptions.write(records, snapshots.isInitialRunning());
        }
        return records;
    }

    private List<SourceRecord> pollDebezium() throws InterruptedException {
        List<SourceRecord> polled;
        try {
            polled = Objects.requireNonNullElse(super.poll(), List.of());
        } catch (RetriableException error) {
            snapshots.debeziumRestarts();
            throw error;
        } catch (ConnectException error) {
            if (!skipUnreadable(error)) {
                throw error;
            }
            return List.of();
        }
        List<SourceRecord> records = polled.stream().filter(record -> !snapshots.drops(record))
            .map(this::completed).filter(Objects::nonNull).toList();
        snapshots.observe(records);
        List<SourceRecord> written = records.stream().filter(record -> !dropsOwnMessages || !Events.isOwnMessage(record)).toList();
        written.forEach(record -> position = Math.max(position, Events.position(record)));
        return written;
    }

    @Override
    public Map<String, String> debeziumSettings() {
        return debezium;
    }

    @Override
    public RowIdReader readWithRowIds(String name) throws SQLException {
        Followed table = watch.known().get(name);
        return new RowIdReader(config, table.table(), descriptions.columns(table));
    }

    /** Returns the record as it is written, or null if it is skipped. */
    @Override
    public SourceRecord completed(SourceRecord record) {
        String table = Events.table(record);
        if (record.value() == null) {
            return changes.tombstone(record);
        } else if (table == null) {
            // Debezium sends heartbeats to partition 0, but a topic with a key index needs that of the key.
            return !config.containsKey("topic.creation.default.key.index") ? record
                : record.newRecord(record.topic(), null, record.keySchema(), record.key(),
                    record.valueSchema(), record.value(), record.timestamp());
        }
        try {
            try {
                return changes.completed(record, table);
            } catch (SQLException onOldConnection) {
                disconnect();
                return changes.completed(record, table);
            }
        } catch (SQLException error) {
            throw new ConnectException("cannot complete a change for " + record.topic() + ": " + error.getMessage());
        }
    }

    private void look() {
        long beganNs = System.nanoTime();
        long pauseNs = LOOK_EVERY_NS;
        try {
            watch.look(database());
            pauseNs = Math.max(pauseNs, Math.min(PAUSE_FACTOR * (System.nanoTime() - beganNs), 30 * pauseNs));
            boolean mayRestart = !snapshots.isInitialRunning() && position >= withheldUntil;
            admit(watch.joining().stream().filter(table -> mayRestart || read.contains(table.fullName())).toList());
        } catch (SQLException error) {
            LOG.warn("cannot check the tables of {}: {}", config.get("name"), error.getMessage());
            watch.failed(error.getMessage());
            disconnect();
        }
        if (declaresTypes && !hasTopicForDescriptions) {
            try (Topics topics = new Topics(config)) {
                topics.createForDescriptions();
                hasTopicForDescriptions = true;
            } catch (KafkaException error) {
                LOG.warn("cannot create topic {}: {}", Descriptions.TOPIC, error.getMessage());
            }
        }
        nextLookNs = System.nanoTime() + pauseNs;
    }

    @Override
    public void commitRecord(SourceRecord record, RecordMetadata metadata) throws InterruptedException {
        if (!StoredState.isCarriedBy(record)) {
            super.commitRecord(record, metadata);
        }
    }

    @Override
    public void stop() {
        if (snapshots != null) {
            snapshots.close();
        }
        disconnect();
        super.stop();
    }

    @Override
    public synchronized Database database() throws SQLException {
        if (database == null) {
            database = new Database(config);
        }
        return database;
    }

    private synchronized void disconnect() {
        if (database != null) {
            database.close();
            database = null;
        }
    }
}
