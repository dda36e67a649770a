package main

import (
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"
)

var segment = flag.String("segment", "", "the file of the partition's first segment")

// The leader of a topic's first partition, and a request for its first MiB.
func firstPartition(client *kgo.Client) (*kgo.Broker, *kmsg.FetchRequest) {
	described := must(kadm.NewClient(client).ListTopics(ctx, *topic))[*topic]
	check(described.Err)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	request := kmsg.NewPtrFetchRequest()
	request.Topics = []kmsg.FetchRequestTopic{
		{Topic: *topic, TopicID: described.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}},
	}
	return client.Broker(int(described.Partitions[0].Leader)), request
}

// Fetches the first partition of a topic from its start, again and again.
func readSlowly() {
	leader, request := firstPartition(connect())
	file := must(os.Open(*segment))
	check(file.Sync())
	repeat(func() {
		// A read from the page cache never waits for a disk, and a node may rely on that.
		check(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
		response := must(request.RequestWith(ctx, leader))
		check(kerr.ErrorForCode(response.ErrorCode))
		fetched := response.Topics[0].Partitions[0]
		check(kerr.ErrorForCode(fetched.ErrorCode))
		if len(fetched.RecordBatches) == 0 {
			check(fmt.Errorf("a fetch of %s has returned no records", *topic))
		}
	})
}

// Sends records to the first partition of a topic, one after the other.
func writeSlowly() {
	client := connectProducer()
	repeat(func() { check(client.ProduceSync(ctx, smallRecord(0)).FirstErr()) })
}

// Repeats a request in each window. Its latency shows whether it has met the slow file.
func repeat(request func()) {
	request()
	serveWindows(func(length time.Duration) {
		var latencies []time.Duration
		for begin := time.Now(); time.Since(begin) < length; time.Sleep(bystanderPause) {
			sent := time.Now()
			request()
			latencies = append(latencies, time.Since(sent))
		}
		fmt.Printf("p50=%f\n", quantile(latencies, 0.5))
	})
}
