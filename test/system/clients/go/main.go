// A franz-go producer or consumer. See ../drivers.ts for the arguments and formats.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	brokers := strings.Split(os.Args[2], ",")
	switch os.Args[1] {
	case "produce":
		produce(kgo.SeedBrokers(brokers...), os.Args[3])
	case "consume":
		consume(kgo.SeedBrokers(brokers...), os.Args[3], os.Args[4], os.Args[5])
	case "copy":
		copyInTransactions(kgo.SeedBrokers(brokers...), os.Args[3], os.Args[4], os.Args[5], os.Args[6])
	case "matrix":
		matrix(os.Args[2], os.Args[3], os.Args[4], os.Args[5])
	case "matrix-sarama":
		saramaMatrix(os.Args[2], os.Args[3], os.Args[4], os.Args[5])
	case "matrix-kafka-go":
		kafkaGoMatrix(os.Args[2], os.Args[3], os.Args[4], os.Args[5])
	case "member":
		member(kgo.SeedBrokers(brokers...), os.Args[3], os.Args[4], os.Args[5])
	case "consume-kafka-go":
		consumeWithKafkaGo(brokers, os.Args[3], os.Args[4])
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func checkFetch(_ string, _ int32, err error) {
	// The client rejoins by itself when its coordinator is killed.
	var session *kgo.ErrGroupSession
	if !errors.As(err, &session) {
		check(err)
	}
	log.Print(err)
}

func produce(seeds kgo.Opt, topic string) {
	client, err := kgo.NewClient(seeds, kgo.DefaultProduceTopic(topic), kgo.StopProducerOnDataLossDetected())
	check(err)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), ":")
		record := kgo.KeyStringRecord(key, value)
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
}

func consume(seeds kgo.Opt, topic, group, reset string) {
	offset := kgo.NewOffset().AtStart()
	if reset == "none" {
		offset = kgo.NewOffset().AtCommitted()
	}
	client, err := kgo.NewClient(seeds, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.ConsumeResetOffset(offset))
	check(err)
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(checkFetch)
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Printf("%d %d %s %s\n", r.Partition, r.Offset, r.Key, r.Value)
		})
	}
}
