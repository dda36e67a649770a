package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	codec     = flag.String("codec", "lz4", "lz4 or zstd")
	metrics   = flag.String("metrics", "", "addresses of the nodes' metrics, separated by commas")
	unreadMax = flag.Int64("unread-max", 0, "at full speed, producers wait while a group has so many of their records to read; 0 is no limit")
)

const (
	producerCount = 8
	groupCount    = 2
	linger        = 5 * time.Millisecond
	// Records that a producer holds until they are acknowledged: the default of franz-go.
	bufferedRecords = 50_000
	// The orders of a producer are made beforehand. They are more than a batch holds, so that none has an order twice.
	distinctOrders = 4096
	// How many records a producer sends between two looks at the groups.
	recordsPerLook = 256
	// Until then buffers fill and connections open.
	ramp = 2 * time.Second
)

// What the producers have done since their start.
type producers struct {
	admitted, acknowledged, bytes, failed atomic.Int64
}

// A consumer group of one member.
type group struct {
	read      atomic.Int64
	mutex     sync.Mutex
	latencies []time.Duration
}

// Sends orders to an existing topic, which groups follow.
func sendOrders() {
	var groups []*group
	var assigned sync.WaitGroup
	for number := range groupCount {
		groups = append(groups, follow(fmt.Sprintf("%s-%d", *topic, number), &assigned))
	}
	assigned.Wait()
	var sent producers
	for number := range producerCount {
		go sent.produce(uint64(number), groups)
	}
	await("the first records", func() error {
		if slices.ContainsFunc(groups, func(g *group) bool { return g.read.Load() == 0 }) {
			return fmt.Errorf("a group has read nothing, %d records have failed", sent.failed.Load())
		}
		return nil
	})
	time.Sleep(ramp)
	serveWindows(func(length time.Duration) { measureOrders(length, &sent, groups) })
}

func measureOrders(length time.Duration, sent *producers, groups []*group) {
	messagesBefore, flushesBefore := countWork(list(*metrics))
	var readBefore []int64
	for _, g := range groups {
		g.takeLatencies()
		readBefore = append(readBefore, g.read.Load())
	}
	records, bytes := sent.acknowledged.Load(), sent.bytes.Load()
	begin, cpu, ownCPU := time.Now(), nodesCPU(), cpuSeconds(os.Getpid())

	stolen := stolenMillis()
	stall := longestStall(length)

	seconds, cpu, ownCPU := time.Since(begin).Seconds(), nodesCPU()-cpu, cpuSeconds(os.Getpid())-ownCPU
	records, bytes = sent.acknowledged.Load()-records, sent.bytes.Load()-bytes
	var latencies []time.Duration
	var read []int64
	for index, g := range groups {
		read = append(read, g.read.Load()-readBefore[index])
		latencies = append(latencies, g.takeLatencies()...)
	}
	messages, flushes := countWork(list(*metrics))
	fmt.Printf("clients_stall=%f stolen=%d cores=%d clients_cores=%d ", stall.Seconds()*1e3, stolenMillis()-stolen,
		allowedCores(must(strconv.Atoi(list(*pids)[0]))), allowedCores(os.Getpid()))
	fmt.Printf("seconds=%f cpu=%f clients_cpu=%f records=%d bytes=%d failed=%d read=%d messages=%f flushes=%f p50=%f p99=%f p999=%f\n",
		seconds, cpu, ownCPU, records, bytes, sent.failed.Swap(0), slices.Min(read), messages-messagesBefore, flushes-flushesBefore,
		quantile(latencies, 0.5), quantile(latencies, 0.99), quantile(latencies, 0.999))
}

// The client's defaults are acks=all and idempotence.
func (p *producers) produce(seed uint64, groups []*group) {
	compression, isKnown := map[string]kgo.CompressionCodec{"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}[*codec]
	if !isKnown {
		check(fmt.Errorf("unknown codec %s; use lz4 or zstd", *codec))
	}
	client := connect(kgo.DefaultProduceTopic(*topic), kgo.ProducerLinger(linger),
		kgo.ProducerBatchCompression(compression), kgo.MaxBufferedRecords(bufferedRecords))
	random := rand.New(rand.NewPCG(seed, 0))
	var orders [distinctOrders][]byte
	for index := range orders {
		orders[index] = newOrder(random)
	}
	count := p.count
	begin := time.Now()
	for number := 0; ; number++ {
		for *rate > 0 && float64(number*producerCount) >= time.Since(begin).Seconds()*float64(*rate) {
			time.Sleep(time.Millisecond)
		}
		if *rate == 0 && *unreadMax > 0 && number%recordsPerLook == 0 {
			p.waitFor(groups)
		}
		client.Produce(ctx, &kgo.Record{
			Key:     strconv.AppendInt(nil, random.Int64N(1_000_000), 10),
			Value:   orders[number%distinctOrders],
			Headers: []kgo.RecordHeader{{Key: "t", Value: strconv.AppendInt(nil, time.Now().UnixNano(), 36)}},
		}, count)
	}
}

// Without it, eight producers take the machine from two consumers. The nodes would then send fewer records for each
// that they receive, and seem the cheaper the further the groups fall behind.
func (p *producers) waitFor(groups []*group) {
	admitted := p.admitted.Add(recordsPerLook) - recordsPerLook
	for _, g := range groups {
		for admitted-g.read.Load() > *unreadMax {
			time.Sleep(time.Millisecond)
		}
	}
}

func (p *producers) count(record *kgo.Record, err error) {
	if err != nil {
		p.failed.Add(1)
		p.admitted.Add(-1)
		return
	}
	p.acknowledged.Add(1)
	p.bytes.Add(int64(len(record.Value)))
}

var (
	countries = []string{"BR", "IN", "JP", "SE"}
	nameParts = []string{"green", "black", "round", "light", "wooden", "glass", "sofa", "table", "clock", "towel", "bowl",
		"vase", "pen", "scarf", "tent"}
)

// An order of about 470 bytes.
func newOrder(random *rand.Rand) []byte {
	pick := func(words []string) string { return words[random.IntN(len(words))] }
	items := make([]string, 5)
	for index := range items {
		items[index] = fmt.Sprintf(`{"sku":"SKU-%05d","name":"%s %s","quantity":%d,"price":%.2f}`,
			random.IntN(100_000), pick(nameParts), pick(nameParts), random.IntN(4)+1, random.Float64()*200)
	}
	const layout = `{"order_id":"%016x","customer":%d,"country":%q,"status":"created","items":[%s],"trace":"%016x%016x"}`
	return fmt.Appendf(nil, layout, random.Uint64(), random.IntN(1_000_000), pick(countries), strings.Join(items, ","),
		random.Uint64(), random.Uint64())
}

func follow(name string, assigned *sync.WaitGroup) *group {
	assigned.Add(1)
	done := sync.OnceFunc(assigned.Done)
	client := connect(kgo.ConsumerGroup(name), kgo.ConsumeTopics(*topic),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { done() }))
	g := new(group)
	go func() {
		for {
			client.PollFetches(ctx).EachRecord(g.count)
		}
	}()
	return g
}

func (g *group) count(record *kgo.Record) {
	// At full speed a sample is enough, and leaves more of the machine to the nodes.
	if number := g.read.Add(1); *rate == 0 && number%16 != 0 {
		return
	}
	sent := time.Unix(0, must(strconv.ParseInt(string(record.Headers[0].Value), 36, 64)))
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.latencies = append(g.latencies, time.Since(sent))
}

func (g *group) takeLatencies() []time.Duration {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	latencies := g.latencies
	g.latencies = nil
	return latencies
}
