// Publishes 50 records, then prints them. Usage: node main.mjs HOST:PORT TOPIC
import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

const [address, topic] = process.argv.slice(2);
const files = loader.loadSync("ottla/v1/pubsub.proto", { includeDirs: ["../../../proto"], arrays: true });
const client = new (grpc.loadPackageDefinition(files).ottla.v1.PubSub)(address, grpc.credentials.createInsecure());
const publish = promisify(client.publish).bind(client);

const publisher = randomUUID(); // The name and number make it safe to repeat a request.
for (let sequence = 1; sequence <= 50; sequence++) {
  await publish({ topic, publisher, sequence, records: [{ value: Buffer.from(`${sequence}`) }] });
  console.log("published", sequence);
}

const stream = client.subscribe();
stream.write({ topic });
let count = 0;
for await (const { records } of stream) {
  for (const record of records) console.log("received", record.value.toString());
  if ((count += records.length) >= 50) process.exit(0);
}
