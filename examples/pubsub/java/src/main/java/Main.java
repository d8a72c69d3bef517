// Publishes 50 records, and prints them as they arrive, also while a broker fails.
// Usage: java Main HOST:PORT[,HOST:PORT...] TOPIC
import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusException;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutorCompletionService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeoutException;
import ottla.v1.PubSubGrpc;
import ottla.v1.PublishRequest;
import ottla.v1.PublishResponse;
import ottla.v1.Record;
import ottla.v1.SubscribeRequest;

public class Main {
  static final int COUNT = 50;
  static final int TIMEOUT_S = 10; // A broker that is silent for this long has failed.
  static final int GIVE_UP_S = 60;
  static final Set<Status.Code> RETRIABLE =
      Set.of(Status.Code.UNAVAILABLE, Status.Code.DEADLINE_EXCEEDED, Status.Code.RESOURCE_EXHAUSTED);

  /** A connection to one broker at a time, for one thread. */
  static class Connection implements AutoCloseable {
    private final List<String> addresses;
    private int index;
    private ManagedChannel channel;
    private Long failingSinceNs;

    Connection(List<String> addresses) {
      this.addresses = addresses;
      connect();
    }

    private void connect() {
      channel = Grpc.newChannelBuilder(addresses.get(index), InsecureChannelCredentials.create())
          // Pings detect a broker that hangs, or whose machine is gone.
          .keepAliveTime(TIMEOUT_S, SECONDS).keepAliveTimeout(TIMEOUT_S, SECONDS).build();
    }

    PubSubGrpc.PubSubBlockingV2Stub client() {
      return PubSubGrpc.newBlockingV2Stub(channel);
    }

    void succeeded() {
      failingSinceNs = null;
    }

    /** Moves to the next broker, or throws the error if a retry cannot help. */
    void failed(StatusException error) throws StatusException, InterruptedException {
      if (failingSinceNs == null) failingSinceNs = System.nanoTime();
      boolean isOverdue = System.nanoTime() - failingSinceNs > SECONDS.toNanos(GIVE_UP_S);
      if (!RETRIABLE.contains(error.getStatus().getCode()) || isOverdue) throw error;
      System.err.println(addresses.get(index) + " failed, retrying: " + error.getMessage());
      close();
      Thread.sleep(250);
      index = (index + 1) % addresses.size();
      connect();
    }

    @Override
    public void close() {
      channel.shutdownNow();
    }
  }

  /** Repeats the request unchanged. Its publisher and sequence ensure that it is appended once. */
  static PublishResponse send(Connection connection, PublishRequest request)
      throws StatusException, InterruptedException {
    while (true) {
      try {
        var response = connection.client().withDeadlineAfter(TIMEOUT_S, SECONDS).publish(request);
        connection.succeeded();
        return response;
      } catch (StatusException error) {
        connection.failed(error);
      }
    }
  }

  static void publish(List<String> addresses, String topic) throws StatusException, InterruptedException {
    try (var connection = new Connection(addresses)) {
      String publisher = UUID.randomUUID().toString(); // A new name for each run.
      int partitionCount = 0; // Sends a repeat to the same partition, even if the topic has grown.
      for (int sequence = 1; sequence <= COUNT; sequence++) {
        var record = Record.newBuilder().setValue(ByteString.copyFromUtf8("" + sequence));
        var request = PublishRequest.newBuilder().setTopic(topic).addRecords(record)
            .setPublisher(publisher).setSequence(sequence).setPartitionCount(partitionCount).build();
        partitionCount = send(connection, request).getPartitionCount();
        System.out.println("published " + sequence);
      }
    }
  }

  /** After a failure, resumes at the position of the last response. */
  static void subscribe(List<String> addresses, String topic) throws StatusException, InterruptedException {
    try (var connection = new Connection(addresses)) {
      String position = "";
      int received = 0;
      while (received < COUNT) {
        try {
          var stream = connection.client().subscribe();
          stream.write(SubscribeRequest.newBuilder().setTopic(topic).setPosition(position).build(), TIMEOUT_S, SECONDS);
          // The first response has no records: it confirms the subscription.
          position = stream.read(TIMEOUT_S, SECONDS).getPosition();
          connection.succeeded();
          while (received < COUNT) {
            var response = stream.read();
            for (var record : response.getRecordsList()) {
              System.out.println("received " + record.getValue().toStringUtf8());
              received++;
            }
            position = response.getPosition();
          }
        } catch (TimeoutException error) {
          connection.failed(Status.DEADLINE_EXCEEDED.withCause(error).asException());
        } catch (StatusException error) {
          connection.failed(error);
        }
      }
    }
  }

  public static void main(String[] args) throws Exception {
    var addresses = List.of(args[0].split(","));
    var threads = Executors.newFixedThreadPool(2);
    var tasks = new ExecutorCompletionService<Void>(threads);
    tasks.submit(() -> { publish(addresses, args[1]); return null; });
    tasks.submit(() -> { subscribe(addresses, args[1]); return null; });
    try {
      tasks.take().get(); // Throws as soon as either has failed.
      tasks.take().get();
    } finally {
      threads.shutdownNow();
    }
  }
}
