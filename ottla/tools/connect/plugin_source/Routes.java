package ottla.connect;

import jakarta.inject.Singleton;
import jakarta.ws.rs.Consumes;
import jakarta.ws.rs.DELETE;
import jakarta.ws.rs.GET;
import jakarta.ws.rs.PUT;
import jakarta.ws.rs.Path;
import jakarta.ws.rs.PathParam;
import jakarta.ws.rs.Produces;
import jakarta.ws.rs.container.ContainerRequestContext;
import jakarta.ws.rs.container.ContainerRequestFilter;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.connect.health.ConnectClusterState;
import org.apache.kafka.connect.rest.ConnectRestExtension;
import org.apache.kafka.connect.rest.ConnectRestExtensionContext;

/**
 * Adds Ottla's routes to the worker's REST interface.
 *
 * <p>The worker does this work because it has the connector's drivers, secrets and network. Each
 * response is {@code {"findings": [SENTENCE, ...]}}, except for the slot, the loads and the positions.
 */
public final class Routes implements ConnectRestExtension {
    private final Map<String, Object> providers = new HashMap<>();

    @Override
    public void configure(Map<String, ?> worker) {
        WorkerSettings.set(worker);
        worker.forEach((key, value) -> {
            if (key.startsWith("config.providers.")) {
                providers.put(key, value);
            }
            // The worker passes on the settings of its providers, but not their list.
            if (key.matches("config\\.providers\\.[^.]+\\.class")) {
                providers.merge("config.providers", key.split("\\.")[2], (one, other) -> one + "," + other);
            }
        });
    }

    @Override
    public void register(ConnectRestExtensionContext context) {
        LoaderTask.cluster = context.clusterState();
        context.configurable().register(new Resource(context.clusterState(), providers));
        String password = WorkerSettings.get().get(Login.PASSWORD);
        if (password != null) {
            context.configurable().register(new Login(password));
        }
    }

    @Override
    public String version() {
        return "1";
    }

    @Override
    public void close() {}

    @Singleton
    @Path("/ottla/connectors/{name}")
    @Produces("application/json")
    @Consumes("application/json")
    public static final class Resource implements ContainerRequestFilter {
        private final ConnectClusterState cluster;
        private final Map<String, Object> providers;

        Resource(ConnectClusterState cluster, Map<String, Object> providers) {
            this.cluster = cluster;
            this.providers = providers;
        }

        /** Jersey warns at each start about a registered object that is only a resource. */
        @Override
        public void filter(ContainerRequestContext request) {}

        /** Returns why a connector for PostgreSQL with these settings must not be started. */
        @PUT
        @Path("check")
        public Map<String, List<String>> check(@PathParam("name") String name, Map<String, String> config) {
            return findings(Publication.problems(resolved(name, config),
                cluster.connectors().contains(name) ? cluster.connectorConfig(name) : Map.of()));
        }

        /** Returns why the snapshot that these settings request cannot be taken. */
        @PUT
        @Path("check-snapshot")
        public Map<String, List<String>> checkSnapshot(@PathParam("name") String name, Map<String, String> settings) {
            Map<String, String> config = resolved(name, settings);
            try (Database database = new Database(config)) {
                return findings(SnapshotRequest.of(database, config).problems());
            } catch (SQLException error) {
                return findings(List.of("cannot check the database: " + error.getMessage()));
            }
        }

        @GET
        @Path("slot")
        public Map<String, Object> slot(@PathParam("name") String name) {
            return Slot.describe(resolved(name, cluster.connectorConfig(name)));
        }

        /** Returns why a loader with these settings must not be started. */
        @PUT
        @Path("check-loader")
        public Map<String, List<String>> checkLoader(@PathParam("name") String name, Map<String, String> config) {
            return findings(Loads.problems(resolved(name, config)));
        }

        @GET
        @Path("loads")
        public Map<String, Object> loads(@PathParam("name") String name) {
            return Loads.describe(resolved(name, cluster.connectorConfig(name)));
        }

        @PUT
        @Path("dead-letters/{action}")
        public Map<String, Object> letters(@PathParam("name") String name, @PathParam("action") String action, Loads.Selected selected) {
            return positions(() -> Loads.letters(resolved(name, cluster.connectorConfig(name)), action, selected));
        }

        @PUT
        @Path("resumed-tables")
        public Map<String, Object> resumeTables(@PathParam("name") String name) {
            return positions(() -> Loads.resume(resolved(name, cluster.connectorConfig(name))));
        }

        /** Returns the partitions in which a loader has not reached the offsets in the body, or else the ends. */
        @PUT
        @Path("unloaded")
        public Map<String, Object> unloaded(@PathParam("name") String name, Map<String, Long> ends) {
            return positions(() -> {
                try (LoadedTopics topics = new LoadedTopics(resolved(name, cluster.connectorConfig(name)))) {
                    return topics.unloaded(ends);
                }
            });
        }

        /** Drops the slot and the publication of a stopped connector; returns what is left to do. */
        @DELETE
        @Path("publication")
        public Map<String, List<String>> drop(@PathParam("name") String name) {
            return findings(Publication.drop(resolved(name, cluster.connectorConfig(name))));
        }

        /** Returns how the copies of a connector for MirrorMaker differ from their sources. */
        @GET
        @Path("differences")
        public Map<String, List<String>> differences(@PathParam("name") String name) {
            Map<String, String> config = resolved(name, cluster.connectorConfig(name));
            try (Copies copies = new Copies(config, Copies.COMPARE_TIMEOUT_MS)) {
                return findings(copies.differences());
            } catch (KafkaException error) {
                Throwable cause = error.getCause() == null ? error : error.getCause();
                return findings(List.of("cannot compare it with its source: " + cause.getMessage()));
            }
        }

        /** Returns the source's partitions; the body has the last copied offset of each TOPIC-PARTITION. */
        @PUT
        @Path("partitions")
        public Map<String, Object> partitions(@PathParam("name") String name, Map<String, Long> copied) {
            return positions(() -> Positions.ofPartitions(resolved(name, cluster.connectorConfig(name)), copied));
        }

        /** Returns the offsets that groups have committed in the source, and their translations. */
        @GET
        @Path("commits")
        public Map<String, Object> commits(@PathParam("name") String name) {
            return positions(() -> Positions.ofGroups(resolved(name, cluster.connectorConfig(name))));
        }

        /** Returns the topics that MirrorMaker would write to with these settings, and that have records. */
        @PUT
        @Path("occupied-targets")
        public Map<String, Object> occupiedTargets(@PathParam("name") String name, Map<String, String> config) {
            return positions(() -> Positions.occupiedTargets(resolved(name, config)));
        }

        /** Prepares a connector with these settings to copy only what was written since a promotion. */
        @PUT
        @Path("shared-history")
        public Map<String, Object> sharedHistory(@PathParam("name") String name, Map<String, String> config) {
            return positions(() -> {
                try (SharedHistory history = new SharedHistory(resolved(name, config))) {
                    return history.prepare();
                }
            });
        }

        private static Map<String, Object> positions(Callable<Object> read) {
            try {
                return Map.of("positions", read.call());
            } catch (Exception error) {
                Throwable cause = error.getCause() == null ? error : error.getCause();
                return Map.of("error", String.valueOf(cause.getMessage()), "retriable", cause instanceof RetriableException);
            }
        }

        private static Map<String, List<String>> findings(List<String> sentences) {
            return Map.of("findings", sentences.stream().map(text -> text.replaceAll("\\s*\n\\s*", " ")).toList());
        }

        /** Replaces references to secrets by their values, with the worker's providers only. */
        private Map<String, String> resolved(String name, Map<String, String> config) {
            Map<String, Object> all = new HashMap<>(config);
            all.keySet().removeIf(key -> key.startsWith("config.providers"));
            all.putAll(providers);
            all.put("name", name);
            Map<String, String> values = new AbstractConfig(new ConfigDef(), all, false).originalsStrings();
            Map<String, String> result = new HashMap<>(values);
            result.keySet().removeAll(providers.keySet());
            return result;
        }
    }
}
