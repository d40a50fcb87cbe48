// A franz-go consume-transform-produce loop. See ../transactions/workers.ts.
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franz-go gives up on a request when two lookups of the coordinator in a row dial a dead broker.
// The session cannot be used after that. Any error that a broker returns is fatal.
func copyInTransactions(seeds kgo.Opt, input, output, group, mode string) {
	for {
		err := runSession(seeds, input, output, group, mode)
		var network *net.OpError
		if !errors.As(err, &network) || network.Op != "dial" {
			log.Fatal(err)
		}
		log.Print("starting a new session: ", err)
	}
}

func runSession(seeds kgo.Opt, input, output, group, mode string) error {
	ctx := context.Background()
	session, err := kgo.NewGroupTransactSession(
		seeds,
		groupMode(mode),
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
	defer session.Close()
	// Fences the previous worker now. Its pending offsets would block the first poll.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return err
	}
	for {
		fetches := session.PollFetches(ctx)
		fetches.EachError(checkFetch)
		check(session.Begin())
		sends := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, kgo.KeyStringRecord(string(r.Key), string(r.Value)+":copied"), sends.Promise())
		})
		if err := sends.Err(); err != nil {
			return err
		}
		// Keeps a transaction open for most of the time.
		time.Sleep(200 * time.Millisecond)
		// After a rebalance, this aborts and rewinds instead.
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
}
