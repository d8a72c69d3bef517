module example

go 1.27

require (
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
)
