import java.util.List;
import java.util.Map;
import org.opensearch.Version;
import org.opensearch.common.settings.Settings;
import org.opensearch.env.Environment;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.plugins.PluginInfo;
import org.opensearch.transport.Netty4ModulePlugin;

/** A single node of OpenSearch on loopback: OpenSearchNode DIRECTORY PORT. For demonstrations. */
final class OpenSearchNode extends Node {
  private static final PluginInfo NETTY =
      new PluginInfo(
          "transport-netty4",
          "HTTP and the transport between nodes",
          Version.CURRENT.toString(),
          Version.CURRENT,
          "25",
          Netty4ModulePlugin.class.getName(),
          List.of(),
          false);

  private OpenSearchNode(Environment environment) {
    super(environment, List.of(NETTY), true);
  }

  public static void main(String[] arguments) throws Exception {
    Settings settings =
        Settings.builder()
            .put("path.home", arguments[0])
            .put("http.port", arguments[1])
            .put("transport.port", "0")
            .put("network.host", "127.0.0.1")
            .put("discovery.type", "single-node")
            .put("cluster.routing.allocation.disk.threshold_enabled", false)
            .build();
    new OpenSearchNode(
            InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "demo"))
        .start();
    Thread.currentThread().join();
  }
}
