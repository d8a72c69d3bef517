// A pipelined publisher, a member of a group, and a worker of a queue. See ../README.md.
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

const TIMEOUT_MS = 10_000; // A broker that is silent for this long has failed.
const GIVE_UP_MS = 120_000;
const HEARTBEAT_MS = 3_000;
const UNANSWERED_MAX = 5; // Brokers recognise a repeat of a publisher's last five requests.
const PERMANENT = ["INVALID_ARGUMENT", "FAILED_PRECONDITION", "NOT_FOUND", "OUT_OF_RANGE",
  "UNAUTHENTICATED", "PERMISSION_DENIED", "UNIMPLEMENTED"].map((name) => grpc.status[name]);

const includeDirs = [`${import.meta.dirname}/../../../proto`];
const files = loader.loadSync("ottla/v1/pubsub.proto", { includeDirs, arrays: true });
const { PubSub } = grpc.loadPackageDefinition(files).ottla.v1;

// One call on its own connection, to a broker or a proxy.
class Stream {
  hasResponse = false;
  #client;
  #call;
  #responses;

  constructor(address, method) {
    const options = { "grpc.use_local_subchannel_pool": 1 };
    this.#client = new PubSub(address, grpc.credentials.createInsecure(), options);
    this.#call = this.#client[method]().on("error", () => {}); // The next receive throws it.
    this.#responses = this.#call[Symbol.asyncIterator]();
  }

  send(request) {
    this.#call.write(request);
  }

  async receive() {
    const failure = (message) => Object.assign(new Error(message), { code: grpc.status.UNAVAILABLE });
    const timer = setTimeout(() => this.#call.destroy(failure("no response")), TIMEOUT_MS);
    const { done, value } = await this.#responses.next().finally(() => clearTimeout(timer));
    if (done) throw failure("the stream has ended");
    this.hasResponse = true;
    return value;
  }

  [Symbol.dispose]() {
    this.#call.cancel();
    this.#client.close();
  }
}

// Runs the work at one address after another, until it succeeds or a retry cannot help.
async function retry(addresses, method, work) {
  for (let number = 0, failingSince = performance.now(); ; number++) {
    const address = addresses[number % addresses.length];
    using stream = new Stream(address, method);
    try {
      return await work(stream);
    } catch (error) {
      if (stream.hasResponse) failingSince = performance.now();
      const isRetriable = error.code in grpc.status && !PERMANENT.includes(error.code);
      if (!isRetriable || performance.now() - failingSince > GIVE_UP_MS) throw error;
      console.error(`${address} failed, retrying: ${error.message}`);
    }
    await sleep(250);
  }
}

// Sends each line of the standard input, without waiting for the previous one.
function publish(addresses, topic) {
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const publisher = randomUUID(); // A new name for each run.
  const unanswered = [];
  let sequence = 0;
  return retry(addresses, "publishStream", async (stream) => {
    for (const request of unanswered) stream.send(request); // Their numbers ensure that they are appended once.
    for (;;) {
      while (unanswered.length < UNANSWERED_MAX) {
        const { done, value } = await lines.next();
        if (done) break;
        unanswered.push({ topic, records: [{ value: Buffer.from(value) }], publisher, sequence: ++sequence });
        stream.send(unanswered.at(-1));
      }
      if (unanswered.length === 0) return;
      await stream.receive();
      console.log("published", unanswered.shift().records[0].value.toString());
    }
  });
}

// Passes each response to the handler, with the stream for its acknowledgements.
function subscribe(addresses, first, handle) {
  let position = ""; // With it, the next attempt replaces this subscription.
  return retry(addresses, "subscribe", async (stream) => {
    stream.send({ ...first, position, heartbeatMs: HEARTBEAT_MS });
    for (;;) {
      const response = await stream.receive();
      position = response.position;
      if (response.records.length > 0) await handle(response, stream);
    }
  });
}

function readInGroup(response, stream) {
  for (const record of response.records) console.log("received", record.value?.toString());
  stream.send({ ack: [response.ackId] });
}

function work(response, stream) {
  for (const job of response.records) {
    try {
      console.log("finished", job.value.toString());
      stream.send({ ack: [job.ackId] });
    } catch (error) {
      stream.send({ retry: [job.ackId], reason: error.message });
    }
  }
}

const [brokers = "", command, topic] = process.argv.slice(2);
const addresses = brokers.split(",");
if (command === "publish") await publish(addresses, topic);
else if (command === "group") await subscribe(addresses, { topic, group: `${topic}-readers` }, readInGroup);
else if (command === "queue") await subscribe(addresses, { topic, queue: true }, work);
else throw new Error("usage: node main.mjs HOST:PORT[,HOST:PORT...] publish|group|queue TOPIC");
