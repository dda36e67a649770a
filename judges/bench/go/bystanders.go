package main

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Enough connections that each network thread of a small node has one.
	bystanderCount = 12
	bystanderPause = 20 * time.Millisecond
)

// Runs steady producers. A line of the input starts them, and the next one stops them and prints their latencies.
func standBy() {
	var clients [bystanderCount]*kgo.Client
	var connected sync.WaitGroup
	for index := range clients {
		clients[index] = connectProducer()
		connected.Go(func() { check(clients[index].ProduceSync(ctx, smallRecord(index%*partitions)).FirstErr()) })
	}
	connected.Wait()
	fmt.Println()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var isOver atomic.Bool
		var failed atomic.Int64
		var latencies [bystanderCount][]time.Duration
		var running sync.WaitGroup
		for index, client := range clients {
			running.Go(func() { latencies[index] = produceSteadily(client, index, &isOver, &failed) })
		}
		lines.Scan()
		isOver.Store(true)
		running.Wait()
		worstMedian := 0.0
		for _, own := range latencies {
			worstMedian = max(worstMedian, quantile(own, 0.5))
		}
		all := slices.Concat(latencies[:]...)
		fmt.Printf("p50=%f worst_p50=%f p99=%f longest=%f failed=%d\n",
			quantile(all, 0.5), worstMedian, quantile(all, 0.99), quantile(all, 1), failed.Load())
	}
}

// It does not wait for an acknowledgement before the next record: a stall would then count as one slow record among
// many quick ones.
func produceSteadily(client *kgo.Client, index int, isOver *atomic.Bool, failed *atomic.Int64) []time.Duration {
	var latencies []time.Duration
	var mutex sync.Mutex
	var pending sync.WaitGroup
	time.Sleep(bystanderPause * time.Duration(index) / bystanderCount)
	ticks := time.NewTicker(bystanderPause)
	defer ticks.Stop()
	for {
		sent := time.Now()
		pending.Add(1)
		client.Produce(ctx, smallRecord(index%*partitions), func(_ *kgo.Record, err error) {
			defer pending.Done()
			if err != nil {
				failed.Add(1)
			}
			mutex.Lock()
			defer mutex.Unlock()
			latencies = append(latencies, time.Since(sent))
		})
		if <-ticks.C; isOver.Load() {
			pending.Wait()
			return latencies
		}
	}
}

// A producer that sends at once, and soon finds a new leader: its latency is the cluster's.
func connectProducer() *kgo.Client {
	return connect(kgo.DefaultProduceTopic(*topic), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordDeliveryTimeout(patience))
}

func smallRecord(partition int) *kgo.Record {
	return &kgo.Record{Partition: int32(partition), Value: make([]byte, 100)}
}
