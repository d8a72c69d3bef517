package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"net/url"
)

// httpWriter sends one record as the body, and several as a batch.
func httpWriter(_ context.Context, address string) writer {
	request := newRequester(address)
	return func(ctx context.Context, records []input) {
		if len(records) > 1 {
			body, err := json.Marshal(map[string][]input{"records": records})
			check(err, "encode a batch")
			request(ctx, http.MethodPost, "batch", body)
			return
		}
		query := url.Values{"key": {records[0].Key}}
		for _, header := range records[0].Headers {
			query.Add("header", header.Name+":"+header.Value)
		}
		request(ctx, http.MethodPost, "records?"+query.Encode(), records[0].Value)
	}
}

func httpPoller(_ context.Context, address string) poller {
	request, query := newRequester(address), url.Values{}
	return func(ctx context.Context, receive func(*input)) {
		var response struct {
			Records  []input
			Position string
		}
		check(json.Unmarshal(request(ctx, http.MethodGet, "records?"+query.Encode(), nil), &response), "parse records")
		query.Set("position", response.Position)
		for index := range response.Records {
			receive(&response.Records[index])
		}
	}
}

// newRequester returns a function that makes requests below the topic, on one connection.
func newRequester(address string) func(ctx context.Context, method, path string, body []byte) []byte {
	scheme, transport := "http://", &http.Transport{}
	if *authorityFile != "" {
		scheme, transport.TLSClientConfig = "https://", tlsConfig()
	}
	web, base := &http.Client{Transport: transport}, scheme+address+"/v1/topics/"+*topic+"/"
	return func(ctx context.Context, method, path string, body []byte) []byte {
		request, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(body))
		check(err, "create a request")
		request.Header.Set("content-type", "application/json")
		if *user != "" {
			request.Header.Set("authorization", basicLogin())
		}
		response, err := web.Do(request)
		check(err, "make a request")
		defer response.Body.Close()
		content, err := io.ReadAll(response.Body)
		check(err, "read a response")
		if response.StatusCode >= http.StatusMultipleChoices {
			log.Fatalf("%s %s failed with %s: %s", method, path, response.Status, content)
		}
		return content
	}
}
