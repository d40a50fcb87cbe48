// A franz-go group member. See ../consumer-protocol/members.ts for the arguments and the output.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func groupMode(mode string) kgo.Opt {
	switch mode {
	case "consumer":
		return kgo.ServerSideBalancer()
	case "eager":
		return kgo.Balancers(kgo.RangeBalancer())
	}
	return kgo.Balancers(kgo.CooperativeStickyBalancer())
}

func printEvent(event, topic string, partition int32, value []byte) {
	fmt.Printf("%d %s %s:%d %s\n", time.Now().UnixMicro(), event, topic, partition, value)
}

func printPartitions(event string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		for topic, partitions := range topics {
			for _, partition := range partitions {
				printEvent(event, topic, partition, nil)
			}
		}
	}
}

func onRevoked(ctx context.Context, client *kgo.Client, topics map[string][]int32) {
	if len(topics) == 0 {
		return
	}
	time.Sleep(700 * time.Millisecond)
	if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
		log.Print("commit: ", err)
	}
	printPartitions("revoked")(ctx, client, topics)
}

func member(seeds kgo.Opt, pattern, group, mode string) {
	client, err := kgo.NewClient(
		seeds,
		groupMode(mode),
		kgo.ConsumeTopics(pattern),
		kgo.ConsumeRegex(),
		kgo.ConsumerGroup(group),
		kgo.HeartbeatInterval(500*time.Millisecond),
		kgo.AutoCommitInterval(time.Second),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(printPartitions("assigned")),
		kgo.OnPartitionsRevoked(onRevoked),
		kgo.OnPartitionsLost(printPartitions("lost")),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	)
	check(err)
	defer client.CloseAllowingRebalance()
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		if ctx.Err() == nil {
			fetches.EachError(checkFetch)
		}
		fetches.EachRecord(func(r *kgo.Record) { printEvent("record", r.Topic, r.Partition, r.Value) })
		client.AllowRebalance()
	}
}
