// The login of a program of the matrix. See ../matrix/programs/protocol.ts.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkagoscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"
)

var user, password = os.Getenv("EASTGUARD_USER"), os.Getenv("EASTGUARD_PASSWORD")

func tlsConfig() *tls.Config {
	pem, err := os.ReadFile(os.Getenv("EASTGUARD_CLIENT_TLS_CA_FILE"))
	check(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots}
}

func franzLogin() kgo.Opt {
	return kgo.SASL(franzscram.Auth{User: user, Pass: password}.AsSha256Mechanism())
}

// Adds the login to the defaults, which writers and readers use.
func kafkaGoLogin() {
	mechanism, err := kafkagoscram.Mechanism(kafkagoscram.SHA256, user, password)
	check(err)
	transport := kafka.DefaultTransport.(*kafka.Transport)
	transport.TLS, transport.SASL = tlsConfig(), mechanism
	kafka.DefaultDialer.TLS, kafka.DefaultDialer.SASLMechanism = tlsConfig(), mechanism
}

func saramaLogin(config *sarama.Config) {
	config.Net.TLS.Enable, config.Net.TLS.Config = true, tlsConfig()
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism = true, sarama.SASLTypeSCRAMSHA256
	sasl.User, sasl.Password = user, password
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{} }
}

// sarama leaves the SCRAM exchange to its caller.
type saramaScram struct{ *scram.ClientConversation }

func (s *saramaScram) Begin(user, password, authzID string) error {
	client, err := scram.SHA256.NewClient(user, password, authzID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}
