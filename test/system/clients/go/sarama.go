// The rows of sarama. See ../matrix/programs/protocol.ts.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

func saramaMatrix(mode, brokers, topic, name string) {
	sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	seeds := strings.Split(brokers, ",")
	config := sarama.NewConfig()
	saramaLogin(config)
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if mode == "idempotent" || mode == "transactional" {
		// It refuses idempotence without the other two settings.
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	switch mode {
	case "plain", "idempotent":
		producer, err := sarama.NewAsyncProducer(seeds, config)
		check(err)
		saramaSend(producer, topic)
	case "transactional":
		config.Producer.Transaction.ID = name
		producer, err := sarama.NewSyncProducer(seeds, config)
		check(err)
		saramaTransact(producer, topic)
	case "group":
		group, err := sarama.NewConsumerGroup(seeds, name, config)
		check(err)
		for {
			if err := group.Consume(context.Background(), []string{topic}, saramaReader{}); err != nil {
				fmt.Println("error", err)
			}
		}
	}
}

func saramaRound(topic, value string) (messages []*sarama.ProducerMessage) {
	for partition := range int32(partitions) {
		message := sarama.ProducerMessage{Topic: topic, Partition: partition, Value: sarama.StringEncoder(value)}
		messages = append(messages, &message)
	}
	return messages
}

func saramaSend(producer sarama.AsyncProducer, topic string) {
	go func() {
		for {
			select {
			case message := <-producer.Successes():
				fmt.Println("acked", message.Partition, message.Value)
			case failure := <-producer.Errors():
				fmt.Println("failed", failure.Msg.Partition, failure.Msg.Value, failure.Err)
			}
		}
	}()
	for value := range rounds {
		for _, message := range saramaRound(topic, value) {
			producer.Input() <- message
		}
	}
}

func saramaTransact(producer sarama.SyncProducer, topic string) {
	for value, commits := range rounds {
		check(producer.BeginTxn())
		outcome, end := "aborted", producer.AbortTxn
		if commits {
			outcome, end = "acked", producer.CommitTxn
		}
		err := producer.SendMessages(saramaRound(topic, value))
		if err == nil {
			err = end()
		}
		if err != nil {
			outcome = "failed"
		}
		for partition := range partitions {
			fmt.Println(outcome, partition, value, err)
		}
		if err != nil {
			check(producer.AbortTxn())
		}
	}
}

type saramaReader struct{}

func (saramaReader) Setup(sarama.ConsumerGroupSession) error {
	fmt.Println("joined")
	return nil
}

func (saramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaReader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("record", message.Partition, string(message.Value), message.Offset)
		session.MarkMessage(message, "")
	}
	return nil
}
