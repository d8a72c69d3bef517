package main

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// creationPatience is long because Apache Kafka can take minutes to create thousands of logs.
const creationPatience = 12 * time.Minute

// reader is a consumer of all partitions, without a group.
type reader struct {
	kafka   *kgo.Client
	lock    sync.Mutex
	samples samples
}

func newReader(start map[int32]kgo.Offset) *reader {
	partitions := map[string]map[int32]kgo.Offset{*topic: start}
	return &reader{kafka: newKafkaClient(kgo.ConsumePartitions(partitions))}
}

// endOffsets returns the end of every partition, once all of them are served. A consumer that
// looked them up by itself could do so after the load has started, and miss records.
func endOffsets() map[int32]kgo.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), creationPatience)
	defer cancel()
	kafka := newKafkaClient()
	defer kafka.Close()
	wanted := kmsg.NewListOffsetsRequestTopic()
	wanted.Topic = *topic
	for number := range *partitionCount {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition, partition.Timestamp = int32(number), -1
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = append(request.Topics, wanted)
	ends := map[int32]kgo.Offset{}
	for {
		response, err := request.RequestWith(ctx, kafka)
		if err == nil {
			addOffsets(ends, response)
		}
		if len(ends) == *partitionCount {
			return ends
		}
		if ctx.Err() != nil {
			log.Fatalf("only %d of %d partitions are served: %v", len(ends), *partitionCount, err)
		}
		time.Sleep(time.Second)
	}
}

func addOffsets(offsets map[int32]kgo.Offset, response *kmsg.ListOffsetsResponse) {
	for _, listed := range response.Topics {
		for _, partition := range listed.Partitions {
			if partition.ErrorCode == 0 {
				offsets[partition.Partition] = kgo.NewOffset().At(partition.Offset)
			}
		}
	}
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
