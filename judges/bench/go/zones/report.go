package main

import (
	"fmt"
	"log"
	"sync/atomic"
	"time"
)

// A report prints what happens to the records of this process.
type report struct {
	traces bool

	records atomic.Int64
	errors  atomic.Int64
	// The sum of the times until the acknowledgements, in nanoseconds.
	waited atomic.Int64
}

// sent notes a new record, and returns the callback for its result.
func (report *report) sent(number int) callback {
	begin := time.Now()
	if report.traces {
		fmt.Println("sent", begin.UnixMilli(), number)
	}

	return func(partition int, err error) {
		if err != nil {
			report.errors.Add(1)
			log.Println(number, err)
			if report.traces {
				fmt.Println("failed", time.Now().UnixMilli(), number)
			}
			return
		}

		report.records.Add(1)
		report.waited.Add(int64(time.Since(begin)))
		if report.traces {
			fmt.Println("acknowledged", time.Now().UnixMilli(), number, partition)
		}
	}
}

func (report *report) received(partition int, offset int64) {
	report.records.Add(1)
	if report.traces {
		fmt.Println("received", time.Now().UnixMilli(), offset, partition)
	}
}

func (report *report) printCounts() {
	for range time.Tick(100 * time.Millisecond) {
		waited := time.Duration(report.waited.Load())
		fmt.Println("counts", time.Now().UnixMilli(), report.records.Load(), report.errors.Load(), waited.Milliseconds())
	}
}
