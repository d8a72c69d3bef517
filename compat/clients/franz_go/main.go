// Transactions or share groups with franz-go, step by step: franz-go 127.0.0.1:9092 [share]
//
// One line for each step: "ok NAME", or "not ok NAME: why".
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	records  = 100
	patience = 40 * time.Second
)

type scenario struct {
	bootstrap []string
	name      string
	failed    bool
}

func main() {
	this := &scenario{
		bootstrap: strings.Split(os.Args[1], ","),
		name:      fmt.Sprintf("franz-go-%d", time.Now().UnixNano()),
	}
	if slices.Contains(os.Args[2:], "share") {
		this.step("accept, release, reject and renew", this.acknowledgements)
		this.step("strict fetch", this.strictFetch)
	} else {
		this.step("produce and consume", this.roundTrip)
		this.step("a transaction is committed, another is aborted", this.transactions)
		this.step("consume, process and produce in transactions", this.process)
	}
	if this.failed {
		os.Exit(1)
	}
}

func (this *scenario) step(name string, run func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := run(ctx); err != nil {
		this.failed = true
		fmt.Printf("not ok %s: %v\n", name, err)
		return
	}
	fmt.Printf("ok %s\n", name)
}

func (this *scenario) options(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(this.bootstrap...), kgo.AllowAutoTopicCreation())
}

// numbers returns records with the values from first on.
func numbers(topic string, first int) []*kgo.Record {
	made := make([]*kgo.Record, records)
	for i := range made {
		text := []byte(strconv.Itoa(first + i))
		made[i] = &kgo.Record{Topic: topic, Key: text, Value: text}
	}
	return made
}

// read returns the committed values of a topic, sorted, once there are as many as wanted.
func (this *scenario) read(ctx context.Context, topic string, wanted int) ([]int, error) {
	client, err := kgo.NewClient(this.options(
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var found []int
	for len(found) < wanted {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%d of %d records came", len(found), wanted)
		}
		fetches.EachRecord(func(record *kgo.Record) {
			number, _ := strconv.Atoi(string(record.Value))
			found = append(found, number)
		})
	}
	slices.Sort(found)
	return found, nil
}

// check reads a topic, which must have the numbers from first on, each once.
func (this *scenario) check(ctx context.Context, topic string, first int) error {
	found, err := this.read(ctx, topic, records)
	if err != nil {
		return err
	}
	for i, number := range found {
		if number != first+i {
			return fmt.Errorf("%d is where %d should be", number, first+i)
		}
	}
	return nil
}

func (this *scenario) roundTrip(ctx context.Context) error {
	client, err := kgo.NewClient(this.options()...)
	if err != nil {
		return err
	}
	defer client.Close()
	topic := this.name + "-source"
	if err := client.ProduceSync(ctx, numbers(topic, 0)...).FirstErr(); err != nil {
		return err
	}
	return this.check(ctx, topic, 0)
}

func (this *scenario) transactions(ctx context.Context) error {
	topic := this.name + "-transactions"
	client, err := kgo.NewClient(this.options(kgo.TransactionalID(topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for i, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		if err := client.ProduceSync(ctx, numbers(topic, i*records)...).FirstErr(); err != nil {
			return err
		}
		if err := client.EndTransaction(ctx, end); err != nil {
			return err
		}
	}
	return this.check(ctx, topic, records)
}

func (this *scenario) process(ctx context.Context) error {
	target := this.name + "-target"
	session, err := kgo.NewGroupTransactSession(this.options(
		kgo.TransactionalID(target),
		kgo.ConsumerGroup(target),
		kgo.ConsumeTopics(this.name+"-source"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RequireStableFetchOffsets(),
	)...)
	if err != nil {
		return err
	}
	defer session.Close()
	for done := 0; done < records; {
		fetches := session.PollFetches(ctx)
		if ctx.Err() != nil {
			return errors.New("no records came")
		}
		if err := session.Begin(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			session.Produce(ctx, &kgo.Record{Topic: target, Value: record.Value}, nil)
		}
		committed, err := session.End(ctx, kgo.TryCommit)
		if err != nil {
			return err
		}
		if committed {
			done += fetches.NumRecords()
		}
	}
	return this.check(ctx, target, 0)
}
