// Command sharers is a share group member of franz-go. It takes records, acknowledges them as src/scenarios/sharing/mod.rs says, and prints both.
// Usage: sharers BOOTSTRAP GROUP TOPIC steady|dawdles|killed
package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// failures are the partitions whose brokers have refused acknowledgements.
type failures struct {
	sync.Mutex
	partitions map[int32]bool
}

func main() {
	failed := failures{partitions: map[int32]bool{}}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(os.Args[1]),
		kgo.ShareGroup(os.Args[2]),
		kgo.ConsumeTopics(os.Args[3]),
		kgo.ShareMaxRecords(20),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			failed.Lock()
			defer failed.Unlock()
			for _, result := range results {
				if result.Err != nil {
					fmt.Fprintln(os.Stderr, result.Partition, result.Err)
					failed.partitions[result.Partition] = true
				}
			}
		}),
	)
	if err != nil {
		panic(err)
	}
	for polls := 1; ; {
		records := client.PollRecords(context.Background(), 20).Records()
		for _, record := range records {
			fmt.Printf("take %d %d %d\n", record.Partition, record.Offset, record.DeliveryCount())
		}
		if len(records) > 0 && os.Args[4] == "dawdles" {
			if polls++; polls%3 == 0 && polls < 12 {
				time.Sleep(3 * time.Second)
			}
		}
		failed.Lock()
		clear(failed.partitions)
		failed.Unlock()
		for _, record := range records {
			record.Ack(decide(record.Offset, record.DeliveryCount()))
		}
		if err := client.FlushAcks(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			continue
		}
		failed.Lock()
		for _, record := range records {
			if !failed.partitions[record.Partition] {
				fmt.Println(decide(record.Offset, record.DeliveryCount()), record.Partition, record.Offset)
			}
		}
		failed.Unlock()
	}
}

func decide(offset int64, deliveries int32) kgo.AckStatus {
	switch {
	case offset%10 == 3:
		return kgo.AckReject
	case offset%10 == 7, offset%10 == 5 && deliveries == 1:
		return kgo.AckRelease
	}
	return kgo.AckAccept
}
