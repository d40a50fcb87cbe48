// The clients of small-clients.ts with franz-go: one client per plan, without linger and otherwise with
// its default settings. Reads a number of seconds per line, and prints the JSON result of that time.
// For 0 seconds, it prints the result since the previous line.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type plan struct {
	Name          string
	Writes        []string
	Reads         []string
	PerSecond     float64
	Callers       int
	ValueBytes    int
	Keys          int
	Lz4           bool
	Replays       int
	Fills         int
	RetriesAtOnce bool
	Login         *struct{ Ca, User, Password string }
}

type latencies struct {
	sync.Mutex
	all []time.Duration
}

// By topic, the time of the last acknowledgement and the longest time without one.
type gaps struct {
	sync.Mutex
	last, longest map[string]time.Duration
}

var (
	pauses          = gaps{last: map[string]time.Duration{}, longest: map[string]time.Duration{}}
	began           = time.Now()
	acks, delivered latencies
	replayed        atomic.Int64
)

func main() {
	var plans []plan
	check(json.Unmarshal([]byte(os.Args[2]), &plans))
	for _, each := range plans {
		start(strings.Split(os.Args[1], ","), each)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		seconds, err := strconv.ParseFloat(lines.Text(), 64)
		check(err)
		if seconds > 0 {
			acks.take()
			delivered.take()
			pauses.take()
			replayed.Store(0)
			time.Sleep(time.Duration(seconds * float64(time.Second)))
		}
		gapsMs, err := json.Marshal(pauses.take())
		check(err)
		sent, read := acks.take(), delivered.take()
		slices.Sort(sent)
		slices.Sort(read)
		fmt.Printf(`{"records":%d,"p50Ms":%f,"p99Ms":%f,"delivered":%d,"deliveryP99Ms":%f,"gapsMs":%s}`+"\n",
			len(sent), percentileMs(sent, 50), percentileMs(sent, 99), len(read)+int(replayed.Load()), percentileMs(read, 99), gapsMs)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func start(brokers []string, p plan) {
	codec := kgo.NoCompression()
	if p.Lz4 {
		codec = kgo.Lz4Compression()
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(brokers...), kgo.ClientID(p.Name), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(codec),
	}
	if p.Login != nil {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(p.Login.Ca))
		login := scram.Auth{User: p.Login.User, Pass: p.Login.Password}
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login.AsSha256Mechanism()))
	}
	if p.RetriesAtOnce {
		const least = 10 * time.Millisecond
		options = append(options, kgo.MetadataMinAge(least), kgo.RetryBackoffFn(func(int) time.Duration { return least }))
		pauses.watch(p.Writes)
	}
	if p.Fills > 0 {
		fill(options, p)
		return
	}
	if p.Replays > 0 {
		go replay(append(options, kgo.ConsumeTopics(p.Reads...)), p.Replays)
		return
	}
	if len(p.Reads) > 0 {
		options = append(options, kgo.ConsumeTopics(p.Reads...), kgo.ConsumerGroup(p.Name))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	if len(p.Reads) > 0 {
		go consume(client)
	}
	if p.PerSecond > 0 {
		go produceAtRandom(client, p)
	}
	for range p.Callers {
		produceInTurn(client, p)
	}
}

func consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { delivered.add(record) })
	}
}

func replay(options []kgo.Opt, count int) {
	for {
		client, err := kgo.NewClient(options...)
		check(err)
		for read := 0; read < count; {
			fetches := client.PollFetches(context.Background())
			check(fetches.Err())
			read += fetches.NumRecords()
			replayed.Add(int64(fetches.NumRecords()))
		}
		client.Close()
	}
}

// A batch has no room for a second record.
func fill(options []kgo.Opt, p plan) {
	client, err := kgo.NewClient(append(options, kgo.ProducerBatchMaxBytes(int32(2*p.ValueBytes)),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.MaxProduceRequestsInflightPerBroker(64))...)
	check(err)
	for range p.Fills {
		client.Produce(context.Background(), newRecord(p, 0), func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(context.Background()))
	client.Close()
}

func produceAtRandom(client *kgo.Client, p plan) {
	for due := time.Since(began); ; {
		due += time.Duration(rand.ExpFloat64() / p.PerSecond * float64(time.Second))
		time.Sleep(due - time.Since(began))
		client.Produce(context.Background(), newRecord(p, due), onStored)
	}
}

func produceInTurn(client *kgo.Client, p plan) {
	client.Produce(context.Background(), newRecord(p, time.Since(began)), func(record *kgo.Record, err error) {
		onStored(record, err)
		produceInTurn(client, p)
	})
}

func onStored(record *kgo.Record, err error) {
	check(err)
	acks.add(record)
	pauses.add(record.Topic)
}

// Half of each value is taken from here, so that lz4 halves it.
var noise = func() []byte {
	bytes := make([]byte, 16<<20)
	rand.New(rand.NewSource(1)).Read(bytes)
	return bytes
}()

// The value starts with the time at which the record was due.
func newRecord(p plan, due time.Duration) *kgo.Record {
	value := make([]byte, p.ValueBytes)
	copy(value[:len(value)/2], noise[rand.Intn(len(noise)-len(value)):])
	binary.BigEndian.PutUint64(value, uint64(due))
	record := &kgo.Record{Topic: p.Writes[rand.Intn(len(p.Writes))], Value: value}
	if p.Keys > 0 {
		record.Key = strconv.AppendInt([]byte("key-"), int64(rand.Intn(p.Keys)), 10)
	}
	return record
}

func (l *latencies) add(record *kgo.Record) {
	// The record with which a new topic was checked.
	if len(record.Value) < 8 {
		return
	}
	elapsed := time.Since(began) - time.Duration(binary.BigEndian.Uint64(record.Value))
	l.Lock()
	defer l.Unlock()
	l.all = append(l.all, elapsed)
}

func (l *latencies) take() []time.Duration {
	l.Lock()
	defer l.Unlock()
	all := l.all
	l.all = nil
	return all
}

func (g *gaps) watch(topics []string) {
	g.Lock()
	defer g.Unlock()
	for _, topic := range topics {
		g.last[topic] = time.Since(began)
	}
}

func (g *gaps) add(topic string) {
	g.Lock()
	defer g.Unlock()
	if last, isWatched := g.last[topic]; isWatched {
		g.last[topic] = time.Since(began)
		g.longest[topic] = max(g.longest[topic], g.last[topic]-last)
	}
}

// In milliseconds, including the gaps that have not ended.
func (g *gaps) take() map[string]float64 {
	g.Lock()
	defer g.Unlock()
	taken := map[string]float64{}
	for topic, last := range g.last {
		taken[topic] = float64(max(g.longest[topic], time.Since(began)-last)) / float64(time.Millisecond)
	}
	clear(g.longest)
	return taken
}

func percentileMs(sorted []time.Duration, percent int) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[len(sorted)*percent/100]) / float64(time.Millisecond)
}
