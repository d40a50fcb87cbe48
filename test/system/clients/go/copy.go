// A franz-go consume-transform-produce loop. See ../transactions/workers.ts.
package main

import (
	"context"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func copyInTransactions(seeds kgo.Opt, input, output, group string) {
	ctx := context.Background()
	session, err := kgo.NewGroupTransactSession(
		seeds,
		kgo.ConsumeTopics(input),
		kgo.ConsumerGroup(group),
		kgo.SessionTimeout(15*time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DefaultProduceTopic(output),
		kgo.TransactionalID(group),
		kgo.TransactionTimeout(10*time.Minute),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	)
	check(err)
	// Fences the previous worker now. Its pending offsets would block the first poll.
	_, _, err = session.Client().ProducerID(ctx)
	check(err)
	for {
		fetches := session.PollFetches(ctx)
		fetches.EachError(checkFetch)
		check(session.Begin())
		sends := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, kgo.KeyStringRecord(string(r.Key), string(r.Value)+":copied"), sends.Promise())
		})
		check(sends.Err())
		// Keeps a transaction open for most of the time.
		time.Sleep(200 * time.Millisecond)
		// After a rebalance, this aborts and rewinds instead.
		_, err := session.End(ctx, kgo.TryCommit)
		check(err)
	}
}
