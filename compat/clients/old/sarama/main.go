// An old Sarama writes a record, reads it in a group and commits, twice for each way to connect.
// It keeps its defaults: the requests of Kafka 1.0, and version 0 of SaslHandshake for PLAIN.
//
//	sarama given.properties
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/Shopify/sarama"
	"github.com/xdg-go/scram"
)

var given = map[string]string{}

type proof struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (p *proof) Begin(user, password, authzid string) error {
	client, err := p.hash.NewClient(user, password, authzid)
	if err == nil {
		p.ClientConversation = client.NewConversation()
	}
	return err
}

type tokens struct{}

func (tokens) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: given["token"]}, nil
}

// reader takes one record, commits it, and ends the session.
type reader struct {
	value string
	stop  context.CancelFunc
}

func (*reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	if record, ok := <-claim.Messages(); ok {
		r.value = string(record.Value)
		session.MarkMessage(record, "")
		session.Commit()
		r.stop()
	}
	return nil
}

func configured(protocol, mechanism string) (*sarama.Config, error) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// Without a retention it sends version 1 of OffsetCommit, which Kafka 4 has removed, too.
	config.Consumer.Offsets.Retention = 24 * time.Hour
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism = mechanism != "", sarama.SASLMechanism(mechanism)
	sasl.User, sasl.Password, sasl.SCRAMAuthzID = given["user"], given["password"], given["user"]
	sasl.TokenProvider = tokens{}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if mechanism == sarama.SASLTypeSCRAMSHA512 {
			return &proof{hash: scram.SHA512}
		}
		return &proof{hash: scram.SHA256}
	}
	if protocol == "SASL_SSL" {
		pem, err := os.ReadFile(given["ca"])
		if err != nil {
			return nil, err
		}
		config.Net.TLS.Enable, config.Net.TLS.Config = true, &tls.Config{RootCAs: x509.NewCertPool()}
		config.Net.TLS.Config.RootCAs.AppendCertsFromPEM(pem)
	}
	return config, nil
}

func roundTrip(way, name, value string) error {
	protocol, mechanism, _ := strings.Cut(way, " ")
	servers := strings.Split(given[protocol], ",")
	config, err := configured(protocol, mechanism)
	if err != nil {
		return err
	}
	producer, err := sarama.NewSyncProducer(servers, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	record := &sarama.ProducerMessage{Topic: name, Value: sarama.StringEncoder(value)}
	if _, _, err = producer.SendMessage(record); err != nil {
		return err
	}
	group, err := sarama.NewConsumerGroup(servers, name, config)
	if err != nil {
		return err
	}
	defer group.Close()
	limited, stop := context.WithTimeout(context.Background(), 40*time.Second)
	defer stop()
	read := &reader{stop: stop}
	if err = group.Consume(limited, []string{name}, read); err == nil && read.value != value {
		err = fmt.Errorf("the group read %q, not %q", read.value, value)
	}
	return err
}

func main() {
	content, err := os.ReadFile(os.Args[1])
	if err != nil {
		panic(err)
	}
	for _, line := range strings.Split(string(content), "\n") {
		key, value, _ := strings.Cut(line, "=")
		given[key] = value
	}
	status := 0
	for _, way := range strings.Split(given["ways"], ",") {
		name := fmt.Sprintf("sarama-%d", time.Now().UnixNano())
		if err = roundTrip(way, name, "first"); err == nil {
			err = roundTrip(way, name, "second")
		}
		if err == nil {
			fmt.Printf("ok Sarama 1.37.2, %s\n", way)
		} else {
			status = 1
			fmt.Printf("not ok Sarama 1.37.2, %s: %v\n", way, err)
		}
	}
	os.Exit(status)
}
