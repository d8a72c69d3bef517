package main

// Messages are encoded by hand, so that the load needs no generated code.

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protowire"
)

const service = "/ottla.v1.PubSub/"

func publishWriter(_ context.Context, address string) writer {
	connection := dial(address)
	return func(ctx context.Context, records []input) {
		var response []byte
		check(connection.Invoke(loggedIn(ctx), service+"Publish", publishRequest(records), &response), "publish")
	}
}

func streamWriter(ctx context.Context, address string) writer {
	stream := openStream(ctx, address, "PublishStream")
	return func(_ context.Context, records []input) {
		var response []byte
		check(stream.SendMsg(publishRequest(records)), "send a request")
		check(stream.RecvMsg(&response), "publish")
	}
}

// subscribePoller reads without a group, or in a new one, and then acknowledges each response.
func subscribePoller(ctx context.Context, address string) poller {
	stream := openStream(ctx, address, "Subscribe")
	request := withField(nil, 1, []byte(*topic))
	if *via == "group" {
		request = withField(request, 2, []byte("load-"+rand.Text()))
	}
	check(stream.SendMsg(request), "subscribe")
	return func(_ context.Context, receive func(*input)) {
		var response []byte
		check(stream.RecvMsg(&response), "receive records")
		eachField(response, func(number protowire.Number, content []byte) {
			switch number {
			case 1:
				receive(receivedRecord(content))
			case 3:
				check(stream.SendMsg(withField(nil, 12, content)), "acknowledge")
			}
		})
	}
}

func publishRequest(records []input) []byte {
	request := withField(nil, 1, []byte(*topic))
	var record []byte
	for _, each := range records {
		record = withField(withField(record[:0], 1, []byte(each.Key)), 2, each.Value)
		for _, header := range each.Headers {
			record = withField(record, 3, withField(withField(nil, 1, []byte(header.Name)), 2, []byte(header.Value)))
		}
		request = withField(request, 2, record)
	}
	return request
}

func receivedRecord(message []byte) *input {
	var record input
	eachField(message, func(number protowire.Number, content []byte) {
		switch number {
		case 1:
			record.Key = string(content)
		case 2:
			record.Value = content
		case 3:
			var parts [3]string
			eachField(content, func(number protowire.Number, text []byte) { parts[number] = string(text) })
			record.Headers = append(record.Headers, header{parts[1], parts[2]})
		}
	})
	return &record
}

func dial(address string) *grpc.ClientConn {
	transport := insecure.NewCredentials()
	if *authorityFile != "" {
		transport = credentials.NewTLS(tlsConfig())
	}
	connection, err := grpc.NewClient(
		address, grpc.WithTransportCredentials(transport), grpc.WithDefaultCallOptions(grpc.ForceCodec(encoded{})),
	)
	check(err, "create a gRPC client")
	return connection
}

func openStream(ctx context.Context, address, method string) grpc.ClientStream {
	bothWays := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := dial(address).NewStream(loggedIn(ctx), bothWays, service+method)
	check(err, "call "+method)
	return stream
}

func loggedIn(ctx context.Context) context.Context {
	if *user == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", basicLogin())
}

func withField(message []byte, number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), content)
}

// eachField visits the fields that are bytes, strings or messages.
func eachField(message []byte, visit func(protowire.Number, []byte)) {
	for len(message) > 0 {
		number, kind, tagSize := protowire.ConsumeTag(message)
		check(protowire.ParseError(tagSize), "parse a response")
		message = message[tagSize:]
		if kind == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(message)
			visit(number, content)
		}
		message = message[protowire.ConsumeFieldValue(number, kind, message):]
	}
}

// encoded is the codec of messages that are bytes.
type encoded struct{}

func (encoded) Marshal(request any) ([]byte, error) { return request.([]byte), nil }
func (encoded) Name() string                        { return "proto" }
func (encoded) Unmarshal(content []byte, response any) error {
	*response.(*[]byte) = content
	return nil
}
