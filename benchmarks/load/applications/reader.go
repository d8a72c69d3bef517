package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// reader is a consumer of all partitions, without a group.
type reader struct {
	kafka   *kgo.Client
	lock    sync.Mutex
	samples samples
}

// newReader returns a reader that skips the records of earlier runs.
func newReader(since time.Time) *reader {
	start := kgo.NewOffset().AfterMilli(since.UnixMilli())
	return &reader{kafka: newKafkaClient(kgo.ConsumeTopics(*topic), kgo.ConsumeStartOffset(start))}
}

// readFirst reads the records that the clients wrote when they connected.
func (r *reader) readFirst(ctx context.Context, count int) {
	for count > 0 {
		count -= poll(ctx, r.kafka).NumRecords()
	}
}

// run reads until the client is closed.
func (r *reader) run(ctx context.Context, timing window) {
	for {
		fetches := r.kafka.PollFetches(ctx)
		if fetches.IsClientClosed() || ctx.Err() != nil {
			return
		}
		check(fetches.Err(), "fetch")
		r.lock.Lock()
		fetches.EachRecord(func(record *kgo.Record) { r.samples.add(timing, dueTime(record)) })
		r.lock.Unlock()
	}
}

// finish returns the samples once the reader has as many records as were acknowledged.
func (r *reader) finish(ctx context.Context, acknowledged int) *samples {
	for r.count() < acknowledged && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	r.kafka.Close()
	if count := r.count(); count != acknowledged {
		log.Fatalf("a consumer read %d records, but %d were acknowledged", count, acknowledged)
	}
	return &r.samples
}

func (r *reader) count() int {
	r.lock.Lock()
	defer r.lock.Unlock()
	return r.samples.total
}

func poll(ctx context.Context, kafka *kgo.Client) kgo.Fetches {
	fetches := kafka.PollFetches(ctx)
	check(fetches.Err(), "fetch")
	return fetches
}
