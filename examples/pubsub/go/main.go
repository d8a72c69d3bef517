// Publishes 50 records, and prints them as they arrive, also while a broker fails.
// Usage: ./example HOST:PORT[,HOST:PORT...] TOPIC
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	pb "example/ottla/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
)

const (
	count   = 50
	timeout = 10 * time.Second // A broker that is silent for this long has failed.
	giveUp  = time.Minute
)

var retriable = []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted}

// A connection to one broker at a time, for one goroutine.
type connection struct {
	addresses    []string
	index        int
	channel      *grpc.ClientConn
	failingSince time.Time
}

func (c *connection) connect() (err error) {
	c.channel, err = grpc.NewClient(c.addresses[c.index],
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		// Pings detect a broker that hangs, or whose machine is gone.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: timeout, Timeout: timeout}))
	return err
}

func (c *connection) close() {
	if c.channel != nil {
		c.channel.Close()
	}
}

func (c *connection) succeeded() {
	c.failingSince = time.Time{}
}

// retry runs the call at one broker after another, until it succeeds or a retry cannot help.
func (c *connection) retry(call func(pb.PubSubClient) error) error {
	for {
		if c.channel == nil {
			if err := c.connect(); err != nil {
				return err
			}
		}
		err := call(pb.NewPubSubClient(c.channel))
		if err == nil {
			c.succeeded()
			return nil
		}
		if c.failingSince.IsZero() {
			c.failingSince = time.Now()
		}
		if !slices.Contains(retriable, status.Code(err)) || time.Since(c.failingSince) > giveUp {
			return err
		}
		log.Printf("%s failed, retrying: %v", c.addresses[c.index], err)
		c.close()
		time.Sleep(250 * time.Millisecond)
		c.channel, c.index = nil, (c.index+1)%len(c.addresses)
	}
}

func publish(addresses []string, topic string) error {
	c := connection{addresses: addresses}
	defer c.close()
	publisher := rand.Text() // A new name for each run.
	var partitionCount int32 // Sends a repeat to the same partition, even if the topic has grown.
	for sequence := int64(1); sequence <= count; sequence++ {
		// It is repeated unchanged. Its publisher and sequence ensure that it is appended once.
		request := &pb.PublishRequest{
			Topic:          topic,
			Records:        []*pb.Record{{Value: fmt.Append(nil, sequence)}},
			Publisher:      publisher,
			Sequence:       sequence,
			PartitionCount: partitionCount,
		}
		err := c.retry(func(client pb.PubSubClient) error {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			response, err := client.Publish(ctx, request)
			if err == nil {
				partitionCount = response.PartitionCount
			}
			return err
		})
		if err != nil {
			return err
		}
		fmt.Println("published", sequence)
	}
	return nil
}

// After a failure, subscribe resumes at the position of the last response.
func subscribe(addresses []string, topic string) error {
	c := connection{addresses: addresses}
	defer c.close()
	position, received := "", 0
	return c.retry(func(client pb.PubSubClient) error {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		stream, err := client.Subscribe(ctx)
		if err != nil {
			return err
		}
		// If the stream is broken, Send returns only io.EOF, and Recv returns the status.
		if err := stream.Send(&pb.SubscribeRequest{Topic: topic, Position: position}); err != nil && err != io.EOF {
			return err
		}
		for received < count {
			response, err := stream.Recv()
			if err != nil {
				return err
			}
			c.succeeded()
			for _, record := range response.Records {
				fmt.Println("received", string(record.Value))
				received++
			}
			position = response.Position
		}
		return nil
	})
}

func main() {
	addresses, topic := strings.Split(os.Args[1], ","), os.Args[2]
	var both sync.WaitGroup
	for _, run := range []func([]string, string) error{publish, subscribe} {
		both.Go(func() {
			if err := run(addresses, topic); err != nil {
				log.Fatal(err)
			}
		})
	}
	both.Wait()
}
