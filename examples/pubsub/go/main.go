// Publishes 50 records, then prints them. Usage: go run . HOST:PORT TOPIC
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"

	pb "example/ottla/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	client := pb.NewPubSubClient(must(grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))))
	ctx, topic, name := context.Background(), os.Args[2], rand.Text()
	for n := int64(1); n <= 50; n++ { // The name and number make it safe to repeat a request.
		records := []*pb.Record{{Value: fmt.Append(nil, n)}}
		must(client.Publish(ctx, &pb.PublishRequest{Topic: topic, Records: records, Publisher: name, Sequence: n}))
		fmt.Println("published", n)
	}
	stream := must(client.Subscribe(ctx))
	must(0, stream.Send(&pb.SubscribeRequest{Topic: topic}))
	for count := 0; count < 50; {
		for _, record := range must(stream.Recv()).Records {
			fmt.Println("received", string(record.Value))
			count++
		}
	}
}
