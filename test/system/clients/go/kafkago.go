// The programs that use kafka-go.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

// A group consumer. It always starts at the earliest offset.
func consumeWithKafkaGo(brokers []string, topic, group string) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: group})
	for {
		m, err := reader.ReadMessage(context.Background())
		check(err)
		fmt.Printf("%d %d %s %s\n", m.Partition, m.Offset, m.Key, m.Value)
	}
}

// Its rows. See ../matrix/programs/protocol.ts.
func kafkaGoMatrix(mode, brokers, topic, name string) {
	kafkaGoLogin()
	seeds := strings.Split(brokers, ",")
	if mode == "group" {
		kafkaGoRead(seeds, topic, name)
		return
	}
	writer := &kafka.Writer{
		Addr:        kafka.TCP(seeds...),
		Topic:       topic,
		Balancer:    kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.Partition }),
		ErrorLogger: log.Default(),
	}
	if mode != "plain" {
		writer.BatchTimeout = 10 * time.Millisecond
	}
	if mode == "10ms-acks-all" {
		writer.RequiredAcks = kafka.RequireAll
	}
	for value := range rounds {
		kafkaGoWrite(writer, value)
	}
}

func kafkaGoWrite(writer *kafka.Writer, value string) {
	var messages []kafka.Message
	for partition := range partitions {
		messages = append(messages, kafka.Message{Partition: partition, Value: []byte(value)})
	}
	err := writer.WriteMessages(context.Background(), messages...)
	var each kafka.WriteErrors
	errors.As(err, &each)
	for partition := range partitions {
		if each != nil {
			err = each[partition]
		}
		if err == nil {
			fmt.Println("acked", partition, value)
		} else {
			fmt.Println("failed", partition, value, err)
		}
	}
}

func kafkaGoRead(seeds []string, topic, group string) {
	// Only its log tells of a rebalance.
	printJoin := kafka.LoggerFunc(func(format string, _ ...any) {
		if strings.HasPrefix(format, "subscribed to topics") {
			fmt.Println("joined")
		}
	})
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: seeds, Topic: topic, GroupID: group, Logger: printJoin, ErrorLogger: log.Default(),
	})
	handled := make(chan kafka.Message, 1000)
	go kafkaGoCommit(reader, handled)
	for {
		if m, err := reader.FetchMessage(context.Background()); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("record", m.Partition, string(m.Value), m.Offset)
			handled <- m
		}
	}
}

// ReadMessage awaits a commit for each record, which cannot keep up on a busy machine, with Kafka either.
func kafkaGoCommit(reader *kafka.Reader, handled <-chan kafka.Message) {
	for first := range handled {
		messages := []kafka.Message{first}
		for len(handled) > 0 {
			messages = append(messages, <-handled)
		}
		if err := reader.CommitMessages(context.Background(), messages...); err != nil {
			fmt.Println("error", err)
		}
	}
}
