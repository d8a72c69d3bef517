// A pipelined publisher, a member of a group, and a worker of a queue. See ../README.md.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	pb "example/ottla/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

const (
	timeout       = 10 * time.Second // A broker that is silent for this long has failed.
	giveUp        = 2 * time.Minute
	heartbeatMs   = 3000
	unansweredMax = 5 // Brokers recognise a repeat of a publisher's last five requests.
)

var permanent = []codes.Code{codes.InvalidArgument, codes.FailedPrecondition, codes.NotFound,
	codes.OutOfRange, codes.Unauthenticated, codes.PermissionDenied, codes.Unimplemented}

// An attempt is one connection, to a broker or a proxy.
type attempt struct {
	context.Context
	cancel      context.CancelFunc
	client      pb.PubSubClient
	hasResponse bool
}

// retry runs the work at one address after another, until it succeeds or a retry cannot help.
func retry(addresses []string, work func(*attempt) error) error {
	failingSince := time.Now()
	for number := 0; ; number++ {
		address := addresses[number%len(addresses)]
		hasResponse, err := try(address, work)
		if hasResponse {
			failingSince = time.Now()
		}
		if err == nil || slices.Contains(permanent, status.Code(err)) || time.Since(failingSince) > giveUp {
			return err
		}
		log.Printf("%s failed, retrying: %v", address, err)
		time.Sleep(250 * time.Millisecond)
	}
}

func try(address string, work func(*attempt) error) (hasResponse bool, err error) {
	channel, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return false, err
	}
	defer channel.Close()
	a := &attempt{client: pb.NewPubSubClient(channel)}
	a.Context, a.cancel = context.WithCancel(context.Background())
	defer a.cancel()
	err = work(a)
	return a.hasResponse, err
}

// limitWait ends the attempt unless the returned function is called in time.
func (a *attempt) limitWait() func() bool {
	return time.AfterFunc(timeout, a.cancel).Stop
}

type stream[Request, Response any] struct {
	*attempt
	call grpc.BidiStreamingClient[Request, Response]
}

func open[Request, Response any](a *attempt,
	method func(context.Context, ...grpc.CallOption) (grpc.BidiStreamingClient[Request, Response], error),
) (stream[Request, Response], error) {
	defer a.limitWait()()
	call, err := method(a)
	return stream[Request, Response]{a, call}, err
}

// If the stream is broken, the next receive returns its status.
func (s stream[Request, Response]) send(request *Request) {
	defer s.limitWait()()
	_ = s.call.Send(request)
}

func (s stream[Request, Response]) receive() (*Response, error) {
	defer s.limitWait()()
	response, err := s.call.Recv()
	s.hasResponse = s.hasResponse || err == nil
	return response, err
}

// publish sends each line of the standard input, without waiting for the previous one.
func publish(addresses []string, topic string) error {
	lines := bufio.NewScanner(os.Stdin)
	publisher, sequence := rand.Text(), int64(0) // A new name for each run.
	var unanswered []*pb.PublishRequest
	return retry(addresses, func(a *attempt) error {
		stream, err := open(a, a.client.PublishStream)
		if err != nil {
			return err
		}
		for _, request := range unanswered { // Their numbers ensure that they are appended once.
			stream.send(request)
		}
		for {
			for len(unanswered) < unansweredMax && lines.Scan() {
				sequence++
				records := []*pb.Record{{Value: []byte(lines.Text())}}
				request := &pb.PublishRequest{Topic: topic, Records: records, Publisher: publisher, Sequence: sequence}
				unanswered = append(unanswered, request)
				stream.send(request)
			}
			if len(unanswered) == 0 {
				if err := lines.Err(); err != nil {
					return status.Error(codes.InvalidArgument, err.Error())
				}
				return nil
			}
			if _, err := stream.receive(); err != nil {
				return err
			}
			fmt.Println("published", string(unanswered[0].Records[0].Value))
			unanswered = unanswered[1:]
		}
	})
}

// subscribe passes each response to the handler, with a function that sends acknowledgements.
func subscribe(addresses []string, first *pb.SubscribeRequest,
	handle func(*pb.SubscribeResponse, func(*pb.SubscribeRequest)),
) error {
	first.HeartbeatMs = heartbeatMs
	return retry(addresses, func(a *attempt) error {
		stream, err := open(a, a.client.Subscribe)
		if err != nil {
			return err
		}
		stream.send(first)
		for {
			response, err := stream.receive()
			if err != nil {
				return err
			}
			first.Position = response.Position // The next attempt then replaces this subscription.
			if len(response.Records) > 0 {
				handle(response, stream.send)
			}
		}
	})
}

func readInGroup(response *pb.SubscribeResponse, send func(*pb.SubscribeRequest)) {
	for _, record := range response.Records {
		fmt.Println("received", string(record.Value))
	}
	send(&pb.SubscribeRequest{Ack: []string{response.AckId}})
}

func work(response *pb.SubscribeResponse, send func(*pb.SubscribeRequest)) {
	for _, job := range response.Records {
		if _, err := fmt.Println("finished", string(job.Value)); err != nil {
			send(&pb.SubscribeRequest{Retry: []string{job.AckId}, Reason: err.Error()})
		} else {
			send(&pb.SubscribeRequest{Ack: []string{job.AckId}})
		}
	}
}

func run(arguments []string) error {
	if len(arguments) == 3 {
		addresses, topic := strings.Split(arguments[0], ","), arguments[2]
		switch arguments[1] {
		case "publish":
			return publish(addresses, topic)
		case "group":
			return subscribe(addresses, &pb.SubscribeRequest{Topic: topic, Group: topic + "-readers"}, readInGroup)
		case "queue":
			return subscribe(addresses, &pb.SubscribeRequest{Topic: topic, Queue: true}, work)
		}
	}
	return fmt.Errorf("usage: %s HOST:PORT[,HOST:PORT...] publish|group|queue TOPIC", os.Args[0])
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}
