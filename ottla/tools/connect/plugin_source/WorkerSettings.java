package ottla.connect;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** The worker's own settings. Kafka Connect gives them to {@link Routes}, but not to tasks. */
final class WorkerSettings {
    /** A task may start a moment before the REST interface does. */
    private static final int KNOWN_WITHIN_S = 60;
    private static final CompletableFuture<Map<String, String>> SETTINGS = new CompletableFuture<>();

    private WorkerSettings() {}

    static void set(Map<String, ?> worker) {
        Map<String, String> settings = new HashMap<>();
        worker.forEach((key, value) -> settings.put(key, String.valueOf(value)));
        SETTINGS.complete(settings);
    }

    /** Returns the settings; none if the worker runs without {@link Routes}. */
    static Map<String, String> get() {
        return SETTINGS.copy().completeOnTimeout(Map.of(), KNOWN_WITHIN_S, TimeUnit.SECONDS).join();
    }

    /** Returns how a connector's "admin", "consumer" or "producer" connects to the brokers. */
    static Map<String, Object> connection(String client, Map<String, String> connector) {
        Map<String, Object> settings = new HashMap<>();
        Map<String, String> worker = get();
        for (String prefix : List.of("", "producer.", client + ".", "producer.override.", client + ".override.")) {
            (prefix.contains("override") ? connector : worker).forEach((key, value) -> {
                String name = key.startsWith(prefix) ? key.substring(prefix.length()) : "";
                if (name.matches("(bootstrap|security|ssl|sasl)\\..*")) {
                    settings.put(name, value);
                }
            });
        }
        return settings;
    }
}
