package main

import (
	"context"
	"encoding/base64"
	"log"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A writer sends some records, and returns when they are acknowledged.
type writer func(context.Context, []input)

// A poller passes the next records of the topic to its argument.
type poller func(context.Context, func(*input))

var (
	writers = map[string]func(ctx context.Context, address string) writer{
		"kafka": kafkaWriter, "publish": publishWriter, "stream": streamWriter, "http": httpWriter,
	}
	pollers = map[string]func(ctx context.Context, address string) poller{
		"kafka": kafkaPoller, "subscribe": subscribePoller, "group": subscribePoller, "http": httpPoller,
	}
	written tally
)

// connectVia opens one of the interfaces. Clients take the brokers in turn.
func connectVia[T any](ctx context.Context, number int, known map[string]func(context.Context, string) T) T {
	open, isKnown := known[*via]
	if !isKnown {
		log.Fatalf("-action %s does not work -via %q", *action, *via)
	}
	addresses := strings.Split(*viaAddresses, ",")
	return open(ctx, addresses[number%len(addresses)])
}

// newWriting returns the action that writes -batch consecutive inputs, from a random place.
func newWriting(ctx context.Context, number int) func(context.Context) {
	inputs, write := loadInputs(), connectVia(ctx, number, writers)
	return func(ctx context.Context) {
		records := inputs[rand.IntN(len(inputs)-*batch+1):][:*batch]
		write(ctx, records)
		for index := range records {
			written.add(&records[index])
		}
	}
}

// readAll reads the topic up to its end offsets. The time includes connecting.
func readAll(ctx context.Context, ends map[int32]kgo.Offset) map[string]float64 {
	var stored int64
	for _, end := range ends {
		stored += end.EpochOffset().Offset
	}
	var read tally
	began := time.Now()
	for next := connectVia(ctx, 0, pollers); int64(read.records.Load()) < stored; {
		next(ctx, read.add)
	}
	figures := read.figures()
	figures["elapsed s"] = time.Since(began).Seconds()
	return figures
}

func basicLogin() string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(*user+":"+*password))
}

func kafkaWriter(context.Context, string) writer {
	kafka := newKafkaClient(producerOptions()...)
	return func(ctx context.Context, inputs []input) {
		records := make([]*kgo.Record, len(inputs))
		for index, each := range inputs {
			record := &kgo.Record{Key: []byte(each.Key), Value: each.Value}
			for _, header := range each.Headers {
				record.Headers = append(record.Headers, kgo.RecordHeader{Key: header.Name, Value: []byte(header.Value)})
			}
			records[index] = record
		}
		check(kafka.ProduceSync(ctx, records...).FirstErr(), "produce")
	}
}

func kafkaPoller(context.Context, string) poller {
	kafka := newKafkaClient(kgo.ConsumeTopics(*topic))
	return func(ctx context.Context, receive func(*input)) {
		poll(ctx, kafka).EachRecord(func(record *kgo.Record) {
			received := input{Key: string(record.Key), Value: record.Value}
			for _, each := range record.Headers {
				received.Headers = append(received.Headers, header{each.Key, string(each.Value)})
			}
			receive(&received)
		})
	}
}
