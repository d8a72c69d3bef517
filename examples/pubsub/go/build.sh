#!/bin/sh
# Generates the client and builds ./example. Set PROTOC if protoc is not on the PATH.
set -e
export GOBIN="$PWD/bin" PATH="$PWD/bin:$PATH"
go install google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12
go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2
${PROTOC:-protoc} -I ../../../proto --go_out=. --go-grpc_out=. ../../../proto/ottla/v1/*.proto
go mod tidy
go build -o example .
