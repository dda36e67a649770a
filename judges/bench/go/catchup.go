package main

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"
)

// They fit into one segment.
const (
	bulkRecords     = 8000
	bulkRecordBytes = 100_000
)

// Fills the first partition of a topic. In each window it reads all of it, again and again, each time from the disk.
func catchUp() {
	client, value := connectProducer(), make([]byte, bulkRecordBytes)
	must(rand.Read(value))
	for range bulkRecords {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { check(err) })
	}
	check(client.Flush(ctx))
	file := must(os.Open(*segment))
	check(file.Sync())
	leader, request := firstPartition(client)
	serveWindows(func(length time.Duration) {
		bytes, offset, begin := 0, int64(0), time.Now()
		for time.Since(begin) < length {
			if offset == 0 {
				check(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
			}
			request.Topics[0].Partitions[0].FetchOffset = offset
			fetched := must(request.RequestWith(ctx, leader)).Topics[0].Partitions[0]
			check(kerr.ErrorForCode(fetched.ErrorCode))
			bytes += len(fetched.RecordBatches)
			offset = endOfBatches(fetched.RecordBatches, offset) % bulkRecords
		}
		fmt.Printf("mb_per_second=%f\n", float64(bytes)/1e6/time.Since(begin).Seconds())
	})
}

// The offset after the last whole batch.
func endOfBatches(batches []byte, offset int64) int64 {
	for len(batches) >= 27 {
		size := 12 + int(binary.BigEndian.Uint32(batches[8:]))
		if size > len(batches) {
			break
		}
		offset = int64(binary.BigEndian.Uint64(batches)) + int64(binary.BigEndian.Uint32(batches[23:])) + 1
		batches = batches[size:]
	}
	return offset
}
