// Publishes 50 records, then prints them. Usage: java Main HOST:PORT TOPIC
import com.google.protobuf.ByteString;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import java.util.UUID;
import ottla.v1.PubSubGrpc;
import ottla.v1.PublishRequest;
import ottla.v1.Record;
import ottla.v1.SubscribeRequest;

public class Main {
  public static void main(String[] args) throws Exception {
    var channel = Grpc.newChannelBuilder(args[0], InsecureChannelCredentials.create()).build();
    var client = PubSubGrpc.newBlockingV2Stub(channel);
    String topic = args[1], name = UUID.randomUUID().toString();
    for (int n = 1; n <= 50; n++) { // The name and number make it safe to repeat a request.
      var record = Record.newBuilder().setValue(ByteString.copyFromUtf8("" + n));
      client.publish(PublishRequest.newBuilder()
          .setTopic(topic).addRecords(record).setPublisher(name).setSequence(n).build());
      System.out.println("published " + n);
    }
    var stream = client.subscribe();
    stream.write(SubscribeRequest.newBuilder().setTopic(topic).build());
    for (int count = 0; count < 50; ) {
      for (var record : stream.read().getRecordsList()) {
        System.out.println("received " + record.getValue().toStringUtf8());
        count++;
      }
    }
    channel.shutdownNow();
  }
}
