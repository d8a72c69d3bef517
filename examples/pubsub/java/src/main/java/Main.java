// A pipelined publisher, a member of a group, and a worker of a queue. See ../../../../README.md.
import static io.grpc.Status.Code.*;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Status;
import io.grpc.StatusException;
import io.grpc.stub.BlockingClientCall;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Scanner;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import ottla.v1.PubSubGrpc;
import ottla.v1.PubSubGrpc.PubSubBlockingV2Stub;
import ottla.v1.PublishRequest;
import ottla.v1.Record;
import ottla.v1.SubscribeRequest;
import ottla.v1.SubscribeResponse;

public class Main {
  static final int TIMEOUT_S = 10; // A broker that is silent for this long has failed.
  static final int GIVE_UP_S = 120;
  static final int HEARTBEAT_MS = 3_000;
  static final int UNANSWERED_MAX = 5; // Brokers recognise a repeat of a publisher's last five requests.
  static final Set<Status.Code> PERMANENT = Set.of(INVALID_ARGUMENT, FAILED_PRECONDITION, NOT_FOUND,
      OUT_OF_RANGE, UNAUTHENTICATED, PERMISSION_DENIED, UNIMPLEMENTED);

  interface Method<Request, Response>
      extends Function<PubSubBlockingV2Stub, BlockingClientCall<Request, Response>> {}

  interface Work<Request, Response> {
    void run(Stream<Request, Response> stream) throws Exception;
  }

  interface Handler {
    void handle(SubscribeResponse response, Stream<SubscribeRequest, ?> stream) throws Exception;
  }

  /** One call on its own connection, to a broker or a proxy. */
  static class Stream<Request, Response> implements AutoCloseable {
    boolean hasResponse;
    private final ManagedChannel channel;
    private final BlockingClientCall<Request, Response> call;

    Stream(String address, Method<Request, Response> method) {
      channel = Grpc.newChannelBuilder(address, InsecureChannelCredentials.create()).build();
      call = method.apply(PubSubGrpc.newBlockingV2Stub(channel));
    }

    void send(Request request) throws StatusException, TimeoutException, InterruptedException {
      call.write(request, TIMEOUT_S, SECONDS);
    }

    Response receive() throws StatusException, TimeoutException, InterruptedException {
      var response = call.read(TIMEOUT_S, SECONDS);
      if (response == null) throw Status.UNAVAILABLE.withDescription("the stream has ended").asException();
      hasResponse = true;
      return response;
    }

    @Override
    public void close() {
      channel.shutdownNow();
    }
  }

  /** Runs the work at one address after another, until it succeeds or a retry cannot help. */
  static <Request, Response> void retry(
      List<String> addresses, Method<Request, Response> method, Work<Request, Response> work) throws Exception {
    long failingSinceNs = System.nanoTime();
    for (int number = 0; ; number++) {
      var address = addresses.get(number % addresses.size());
      var stream = new Stream<>(address, method);
      try (stream) {
        work.run(stream);
        return;
      } catch (StatusException | TimeoutException error) {
        if (stream.hasResponse) failingSinceNs = System.nanoTime();
        boolean isOverdue = System.nanoTime() - failingSinceNs > SECONDS.toNanos(GIVE_UP_S);
        if (PERMANENT.contains(Status.fromThrowable(error).getCode()) || isOverdue) throw error;
        System.err.println(address + " failed, retrying: " + error);
      }
      Thread.sleep(250);
    }
  }

  /** Sends each line of the standard input, without waiting for the previous one. */
  static void publish(List<String> addresses, String topic) throws Exception {
    var lines = new Scanner(System.in);
    var publisher = UUID.randomUUID().toString(); // A new name for each run.
    var sequence = new AtomicLong();
    var unanswered = new ArrayDeque<PublishRequest>();
    retry(addresses, PubSubBlockingV2Stub::publishStream, stream -> {
      for (var request : unanswered) stream.send(request); // Their numbers ensure that they are appended once.
      while (true) {
        while (unanswered.size() < UNANSWERED_MAX && lines.hasNextLine()) {
          var record = Record.newBuilder().setValue(ByteString.copyFromUtf8(lines.nextLine()));
          unanswered.add(PublishRequest.newBuilder().setTopic(topic).addRecords(record)
              .setPublisher(publisher).setSequence(sequence.incrementAndGet()).build());
          stream.send(unanswered.getLast());
        }
        if (unanswered.isEmpty()) return;
        stream.receive();
        IO.println("published " + unanswered.remove().getRecords(0).getValue().toStringUtf8());
      }
    });
  }

  /** Passes each response to the handler, with the stream for its acknowledgements. */
  static void subscribe(List<String> addresses, SubscribeRequest.Builder first, Handler handler) throws Exception {
    retry(addresses, PubSubBlockingV2Stub::subscribe, stream -> {
      stream.send(first.setHeartbeatMs(HEARTBEAT_MS).build());
      while (true) {
        var response = stream.receive();
        first.setPosition(response.getPosition()); // The next attempt then replaces this subscription.
        if (response.getRecordsCount() > 0) handler.handle(response, stream);
      }
    });
  }

  static void readInGroup(SubscribeResponse response, Stream<SubscribeRequest, ?> stream) throws Exception {
    for (var record : response.getRecordsList()) IO.println("received " + record.getValue().toStringUtf8());
    stream.send(SubscribeRequest.newBuilder().addAck(response.getAckId()).build());
  }

  static void work(SubscribeResponse response, Stream<SubscribeRequest, ?> stream) throws Exception {
    for (var job : response.getRecordsList()) {
      var outcome = SubscribeRequest.newBuilder();
      try {
        IO.println("finished " + job.getValue().toStringUtf8());
        outcome.addAck(job.getAckId());
      } catch (RuntimeException error) {
        outcome.addRetry(job.getAckId()).setReason(error.toString());
      }
      stream.send(outcome.build());
    }
  }

  public static void main(String[] args) throws Exception {
    var usage = "usage: java Main HOST:PORT[,HOST:PORT...] publish|group|queue TOPIC";
    if (args.length != 3) throw new IllegalArgumentException(usage);
    var addresses = List.of(args[0].split(","));
    var first = SubscribeRequest.newBuilder().setTopic(args[2]);
    switch (args[1]) {
      case "publish" -> publish(addresses, args[2]);
      case "group" -> subscribe(addresses, first.setGroup(args[2] + "-readers"), Main::readInGroup);
      case "queue" -> subscribe(addresses, first.setQueue(true), Main::work);
      default -> throw new IllegalArgumentException(usage);
    }
  }
}
