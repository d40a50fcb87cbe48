// The rows of franz-go. See ../matrix/programs/protocol.ts.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func matrix(mode, brokers, topic, name string) {
	open := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options,
			kgo.SeedBrokers(strings.Split(brokers, ",")...),
			kgo.DialTLSConfig(tlsConfig()),
			franzLogin(),
			kgo.DefaultProduceTopic(topic),
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
		)...)
		check(err)
		return client
	}
	group := []kgo.Opt{kgo.ConsumeTopics(topic), kgo.ConsumerGroup(name), kgo.OnPartitionsAssigned(printJoin)}
	switch mode {
	case "plain":
		sendRounds(open(kgo.DisableIdempotentWrite()))
	case "idempotent":
		sendRounds(open())
	case "transactional":
		transactRounds(open(kgo.TransactionalID(name)))
	case "group":
		readRounds(open(group...))
	case "consumer-protocol":
		readRounds(open(append(group, kgo.ServerSideBalancer())...))
	}
}

// franz-go never adopts the id of a recreated topic. Its manual says to purge the topic.
var isRecreated atomic.Bool

func noteError(err error) {
	if errors.Is(err, kerr.UnknownTopicID) {
		isRecreated.Store(true)
	}
}

func purgeIfRecreated(client *kgo.Client) {
	if !isRecreated.Load() {
		return
	}
	check(client.Flush(context.Background()))
	consumed := client.GetConsumeTopics()
	client.PurgeTopicsFromClient(client.OptValue(kgo.DefaultProduceTopic).(string))
	client.AddConsumeTopics(consumed...)
	isRecreated.Store(false)
}

func eachRound(client *kgo.Client, send func(records []*kgo.Record, commits bool)) {
	for value, commits := range rounds {
		var records []*kgo.Record
		for partition := range int32(partitions) {
			records = append(records, &kgo.Record{Partition: partition, Value: []byte(value)})
		}
		purgeIfRecreated(client)
		send(records, commits)
	}
}

func printOutcome(outcome string, record *kgo.Record, err error) {
	if err != nil {
		outcome = "failed"
		noteError(err)
	}
	fmt.Println(outcome, record.Partition, string(record.Value), err)
}

func sendRounds(client *kgo.Client) {
	eachRound(client, func(records []*kgo.Record, _ bool) {
		for _, record := range records {
			client.Produce(context.Background(), record, func(r *kgo.Record, err error) { printOutcome("acked", r, err) })
		}
	})
}

func transactRounds(client *kgo.Client) {
	ctx := context.Background()
	eachRound(client, func(records []*kgo.Record, commits bool) {
		check(client.BeginTransaction())
		err := client.ProduceSync(ctx, records...).FirstErr()
		if err == nil {
			err = client.EndTransaction(ctx, kgo.TransactionEndTry(commits))
		}
		outcome := "aborted"
		if commits {
			outcome = "acked"
		}
		for _, record := range records {
			printOutcome(outcome, record, err)
		}
		if err != nil {
			check(client.EndTransaction(ctx, kgo.TryAbort))
		}
	})
}

func printJoin(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
	if len(topics) > 0 {
		fmt.Println("joined")
	}
}

func readRounds(client *kgo.Client) {
	for {
		purgeIfRecreated(client)
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) {
			fmt.Println("error", err)
			noteError(err)
		})
		fetches.EachRecord(func(r *kgo.Record) { fmt.Println("record", r.Partition, string(r.Value), r.Offset) })
	}
}
