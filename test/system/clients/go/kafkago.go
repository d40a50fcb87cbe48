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
	for {
		// ReadMessage would drop a message whose commit fails.
		m, err := reader.FetchMessage(context.Background())
		if err == nil {
			fmt.Println("record", m.Partition, string(m.Value), m.Offset)
			err = reader.CommitMessages(context.Background(), m)
		}
		if err != nil {
			fmt.Println("error", err)
		}
	}
}
