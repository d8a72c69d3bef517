package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const transactionRecords = 100

// client is one application.
type client struct {
	number  int
	kafka   *kgo.Client
	perform func(context.Context) // the action, once, until it is acknowledged
	samples samples
}

func producerOptions() []kgo.Opt {
	options := []kgo.Opt{
		kgo.DefaultProduceTopic(*topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}
	if *lingerMs >= 0 {
		options = append(options, kgo.ProducerLinger(time.Duration(*lingerMs)*time.Millisecond))
	}
	if *buffered > 0 {
		options = append(options, kgo.MaxBufferedRecords(*buffered))
	}
	return options
}

// connect returns a client that has performed its action once.
func connect(ctx context.Context, number int) *client {
	c, options := &client{number: number}, producerOptions()
	name := fmt.Sprintf("%s-%d", *topic, number)
	switch *action {
	case "produce":
		c.kafka, c.perform = newKafkaClient(options...), c.produce
	case "write":
		c.kafka, c.perform = newKafkaClient(), newWriting(ctx, number) // this Kafka client never connects
	case "transaction":
		// Apache Kafka may reject a write while it completes the previous transaction. franz-go
		// retries after a metadata refresh, which by default it delays for up to five seconds.
		options = append(options, kgo.TransactionalID(name), kgo.MetadataMinAge(10*time.Millisecond))
		c.kafka, c.perform = newKafkaClient(options...), c.transact
	case "commit":
		// A group of an earlier run has committed offsets beyond the end of the log.
		name += time.Now().Format("-150405.000")
		options = append(options, kgo.ConsumerGroup(name), kgo.ConsumeTopics(*topic), kgo.DisableAutoCommit())
		c.kafka = newKafkaClient(options...)
		c.perform = c.joinGroup(ctx)
	default:
		log.Fatalf("unknown -action %q; use produce, transaction, commit, write or read", *action)
	}
	c.perform(ctx)
	return c
}

func (c *client) produce(ctx context.Context) {
	check(c.kafka.ProduceSync(ctx, newRecord(time.Now())).FirstErr(), "produce")
}

func (c *client) transact(ctx context.Context) {
	records := make([]*kgo.Record, transactionRecords)
	for index := range records {
		records[index] = newRecord(time.Now())
	}
	check(c.kafka.BeginTransaction(), "begin a transaction")
	check(c.kafka.ProduceSync(ctx, records...).FirstErr(), "produce in a transaction")
	check(c.kafka.EndTransaction(ctx, kgo.TryCommit), "commit a transaction")
}

// joinGroup reads a record as the only member of a group, and returns the action that commits.
// Every commit is of a new offset, so that neither client nor broker can skip it.
func (c *client) joinGroup(ctx context.Context) func(context.Context) {
	c.produce(ctx)
	var records []*kgo.Record
	for len(records) == 0 {
		records = poll(ctx, c.kafka).Records()
	}
	position := *records[0]
	return func(ctx context.Context) {
		position.Offset++
		check(c.kafka.CommitRecords(ctx, &position), "commit an offset")
	}
}

func (c *client) run(ctx context.Context, timing window) {
	if *rate > 0 {
		c.produceAtRate(ctx, timing)
		return
	}
	for began := time.Now(); began.Before(timing.end); began = time.Now() {
		c.perform(ctx)
		c.samples.add(timing, began)
	}
}

// produceAtRate takes turns with the other clients on a fixed schedule. Latency counts from when a
// record was due, so time that it waits for the producer's buffer counts. An overloaded client
// falls behind the schedule, and abandons the rest of it when the window ends.
func (c *client) produceAtRate(ctx context.Context, timing window) {
	for turn := c.number; ; turn += *clientCount {
		due := timing.start.Add(seconds(float64(turn) / float64(*rate)))
		if due.After(timing.end) || time.Now().After(timing.end) {
			break
		}
		time.Sleep(time.Until(due))
		// franz-go calls a client's callbacks one at a time, so the samples need no lock.
		c.kafka.Produce(ctx, newRecord(due), func(_ *kgo.Record, err error) {
			check(err, "produce")
			c.samples.add(timing, due)
		})
	}
	check(c.kafka.Flush(ctx), "flush")
}

// newRecord returns a record with a random key. Its value starts with the time when it was due.
func newRecord(due time.Time) *kgo.Record {
	value := make([]byte, *valueBytes)
	binary.LittleEndian.PutUint64(value, uint64(due.UnixNano()))
	return &kgo.Record{Key: binary.LittleEndian.AppendUint64(nil, rand.Uint64()), Value: value}
}

func dueTime(record *kgo.Record) time.Time {
	return time.Unix(0, int64(binary.LittleEndian.Uint64(record.Value)))
}
