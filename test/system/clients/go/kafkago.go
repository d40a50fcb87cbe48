// A kafka-go group consumer. It always starts at the earliest offset.
package main

import (
	"context"
	"fmt"

	"github.com/segmentio/kafka-go"
)

func consumeWithKafkaGo(brokers []string, topic, group string) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: group})
	for {
		m, err := reader.ReadMessage(context.Background())
		check(err)
		fmt.Printf("%d %d %s %s\n", m.Partition, m.Offset, m.Key, m.Value)
	}
}
