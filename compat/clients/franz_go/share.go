package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queue creates a topic with records, and a share group of the same name that starts at its first.
func (this *scenario) queue(ctx context.Context, suffix string) (string, error) {
	name := this.name + suffix
	client, err := kgo.NewClient(this.options()...)
	if err != nil {
		return "", err
	}
	defer client.Close()
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
		},
	}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	if err := kerr.ErrorForCode(response.Resources[0].ErrorCode); err != nil {
		return "", err
	}
	return name, client.ProduceSync(ctx, numbers(name, 0)...).FirstErr()
}

// work acknowledges deliveries as decide says, until that has finished all records.
func (this *scenario) work(
	ctx context.Context, name string, decide func(*kgo.Record) kgo.AckStatus, more ...kgo.Opt,
) (largestPoll int, err error) {
	failures := make(chan error, 1)
	client, err := kgo.NewClient(this.options(append(more,
		kgo.ConsumeTopics(name),
		kgo.ShareGroup(name),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil && len(failures) == 0 {
				failures <- err
			}
		}),
	)...)...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	finished := map[string]bool{}
	for len(finished) < records {
		polled := client.PollFetches(ctx).Records()
		if ctx.Err() != nil {
			return 0, fmt.Errorf("%d of %d records were finished", len(finished), records)
		}
		byPartition := map[int32]int{}
		for _, record := range polled {
			if finished[string(record.Value)] {
				return 0, fmt.Errorf("the finished record %s came again", record.Value)
			}
			byPartition[record.Partition]++
			largestPoll = max(largestPoll, byPartition[record.Partition])
			status := decide(record)
			if status == kgo.AckRenew {
				record.Ack(status)
				if err := client.FlushAcks(ctx); err != nil {
					return 0, err
				}
				status = kgo.AckAccept
			}
			record.Ack(status)
			if status != kgo.AckRelease {
				finished[string(record.Value)] = true
			}
		}
		if err := client.FlushAcks(ctx); err != nil {
			return 0, err
		}
	}
	if len(failures) > 0 {
		return 0, <-failures
	}
	return largestPoll, nil
}

func (this *scenario) acknowledgements(ctx context.Context) error {
	name, err := this.queue(ctx, "-share")
	if err != nil {
		return err
	}
	statuses := []kgo.AckStatus{kgo.AckAccept, kgo.AckRelease, kgo.AckReject, kgo.AckRenew}
	again := 0
	_, err = this.work(ctx, name, func(record *kgo.Record) kgo.AckStatus {
		if record.DeliveryCount() > 1 {
			again++
			return kgo.AckAccept
		}
		number, _ := strconv.Atoi(string(record.Value))
		return statuses[number%len(statuses)]
	})
	if err == nil && again != records/len(statuses) {
		return fmt.Errorf("%d records came again, not %d", again, records/len(statuses))
	}
	return err
}

func (this *scenario) strictFetch(ctx context.Context) error {
	const limit = 7
	name, err := this.queue(ctx, "-strict")
	if err != nil {
		return err
	}
	accept := func(*kgo.Record) kgo.AckStatus { return kgo.AckAccept }
	largest, err := this.work(
		ctx, name, accept, kgo.ShareMaxRecords(limit), kgo.ShareMaxRecordsStrict(),
	)
	if err == nil && largest > limit {
		return fmt.Errorf("a poll had %d records of one partition; the limit is %d", largest, limit)
	}
	return err
}
