package main

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
)

// newPublisher connects to one of the gRPC addresses, and returns the action that publishes a record.
// It encodes the request by hand, so that the load needs no generated code.
func newPublisher(number int) func(context.Context) {
	addresses := strings.Split(*grpcAddresses, ",")
	connection, err := grpc.NewClient(
		addresses[number%len(addresses)],
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(encoded{})),
	)
	check(err, "create a gRPC client")
	return func(ctx context.Context) {
		record := newRecord(time.Now())
		request := append(field(1, []byte(*topic)), field(2, append(field(1, record.Key), field(2, record.Value)...))...)
		check(connection.Invoke(ctx, "/ottla.v1.PubSub/Publish", request, nil), "publish")
	}
}

func field(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// encoded is the codec of requests that are already encoded, and whose responses are not read.
type encoded struct{}

func (encoded) Marshal(request any) ([]byte, error) { return request.([]byte), nil }
func (encoded) Unmarshal([]byte, any) error         { return nil }
func (encoded) Name() string                        { return "proto" }
