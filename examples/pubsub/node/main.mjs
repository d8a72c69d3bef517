// Publishes 50 records, and prints them as they arrive, also while a broker fails.
// Usage: node main.mjs HOST:PORT[,HOST:PORT...] TOPIC
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

const COUNT = 50;
const TIMEOUT_MS = 10_000; // A broker that is silent for this long has failed.
const GIVE_UP_MS = 60_000;
const RETRIABLE = [grpc.status.UNAVAILABLE, grpc.status.DEADLINE_EXCEEDED, grpc.status.RESOURCE_EXHAUSTED];

const files = loader.loadSync("ottla/v1/pubsub.proto", { includeDirs: ["../../../proto"], arrays: true });
const { PubSub } = grpc.loadPackageDefinition(files).ottla.v1;

// A connection to one broker at a time.
class Connection {
  #addresses;
  #index = 0;
  #failingSince = null;

  constructor(addresses) {
    this.#addresses = addresses;
    this.#connect();
  }

  #connect() {
    // Pings detect a broker that hangs, or whose machine is gone.
    const options = { "grpc.keepalive_time_ms": TIMEOUT_MS, "grpc.keepalive_timeout_ms": TIMEOUT_MS };
    this.client = new PubSub(this.#addresses[this.#index], grpc.credentials.createInsecure(), options);
  }

  succeeded() {
    this.#failingSince = null;
  }

  // Moves to the next broker, or throws the error if a retry cannot help.
  async failed(error) {
    this.#failingSince ??= performance.now();
    if (!RETRIABLE.includes(error.code) || performance.now() - this.#failingSince > GIVE_UP_MS) throw error;
    console.error(`${this.#addresses[this.#index]} failed, retrying: ${error.message}`);
    this.client.close();
    await sleep(250);
    this.#index = (this.#index + 1) % this.#addresses.length;
    this.#connect();
  }
}

// Repeats the request unchanged. Its publisher and sequence ensure that it is appended once.
async function send(connection, request) {
  for (;;) {
    const { client } = connection;
    try {
      const response = await promisify(client.publish).call(client, request, { deadline: Date.now() + TIMEOUT_MS });
      connection.succeeded();
      return response;
    } catch (error) {
      await connection.failed(error);
    }
  }
}

async function publish(addresses, topic) {
  const connection = new Connection(addresses);
  const publisher = randomUUID(); // A new name for each run.
  let partitionCount = 0; // Sends a repeat to the same partition, even if the topic has grown.
  for (let sequence = 1; sequence <= COUNT; sequence++) {
    const records = [{ value: Buffer.from(`${sequence}`) }];
    ({ partitionCount } = await send(connection, { topic, records, publisher, sequence, partitionCount }));
    console.log("published", sequence);
  }
  connection.client.close();
}

// Yields the topic's records. After a failure, it resumes at the position of the last response.
async function* records(addresses, topic) {
  const connection = new Connection(addresses);
  let position = "";
  try {
    for (;;) {
      const stream = connection.client.subscribe();
      // The first response confirms the subscription. Pings begin only once a broker has responded.
      const timeout = Object.assign(new Error("no response"), { code: grpc.status.DEADLINE_EXCEEDED });
      const timer = setTimeout(() => stream.destroy(timeout), TIMEOUT_MS);
      try {
        stream.write({ topic, position });
        for await (const response of stream) {
          clearTimeout(timer);
          connection.succeeded();
          yield* response.records;
          position = response.position;
        }
        throw new Error("the subscription has ended without an error status");
      } catch (error) {
        await connection.failed(error);
      } finally {
        clearTimeout(timer);
        stream.on("error", () => {}).cancel(); // Cancelling emits an error.
      }
    }
  } finally {
    connection.client.close();
  }
}

async function subscribe(addresses, topic) {
  let count = 0;
  for await (const record of records(addresses, topic)) {
    console.log("received", record.value?.toString());
    if (++count === COUNT) break;
  }
}

const [brokers, topic] = process.argv.slice(2);
const addresses = brokers.split(",");
await Promise.all([publish(addresses, topic), subscribe(addresses, topic)]);
