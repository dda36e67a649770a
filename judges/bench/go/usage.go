package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

func printUsage() {
	var read, written, sum int64
	for _, pid := range list(*pids) {
		counts := string(must(os.ReadFile("/proc/" + pid + "/io")))
		must(fmt.Sscanf(counts, "rchar: %d\nwchar: %d", &read, &written))
		sum += written
	}
	fmt.Printf("cpu=%f written=%d\n", nodesCPU(), sum)
}

// The CPU seconds of the processes of -pids.
func nodesCPU() (seconds float64) {
	for _, pid := range list(*pids) {
		seconds += cpuSeconds(must(strconv.Atoi(pid)))
	}
	return seconds
}

// Reads the CPU clock of a process, which counts nanoseconds and includes threads that have ended. The files in /proc
// do only one or the other.
func cpuSeconds(pid int) float64 {
	// The id that clock_getcpuclockid(3) returns on Linux.
	clock := int32(^pid<<3 | 2)
	var now unix.Timespec
	if err := unix.ClockGettime(clock, &now); err != nil {
		check(fmt.Errorf("cannot read the CPU time of process %d: %w", pid, err))
	}
	return time.Duration(now.Nano()).Seconds()
}

// The messages that the nodes with these addresses of metrics have handled so far, and their flushes.
//
// A message is a request that a node receives, or a response that a follower's fetcher receives. The metric has each
// fetch twice: as Fetch, and as FetchConsumer or FetchFollower. The second count of a follower's fetch stands for its
// response, so only FetchConsumer is left out.
func countWork(addresses []string) (messages, flushes float64) {
	for _, address := range addresses {
		response := must(http.Get("http://" + address + "/metrics"))
		page := string(must(io.ReadAll(response.Body)))
		check(response.Body.Close())
		for line := range strings.Lines(page) {
			value := func() float64 {
				words := strings.Fields(line)
				return must(strconv.ParseFloat(words[len(words)-1], 64))
			}
			if strings.HasPrefix(line, "kafka_network_requestmetrics_requests_total{") &&
				!strings.Contains(line, `request="FetchConsumer"`) {
				messages += value()
			}
			if strings.HasPrefix(line, "kafka_log_logflushstats_logflushrateandtimems_count") {
				flushes += value()
			}
		}
	}
	return messages, flushes
}

// Waits, and returns the longest delay of a timer meanwhile. A spike of the latency that shows here too is not the nodes'.
func longestStall(length time.Duration) (longest time.Duration) {
	const step = 2 * time.Millisecond
	for begin := time.Now(); time.Since(begin) < length; {
		before := time.Now()
		time.Sleep(step)
		longest = max(longest, time.Since(before)-step)
	}
	return longest
}

// The time for which the hypervisor has kept the cores of this machine waiting.
func stolenMillis() int {
	const stealField, tickMillis = 8, 10
	return must(strconv.Atoi(strings.Fields(string(must(os.ReadFile("/proc/stat"))))[stealField])) * tickMillis
}

func allowedCores(pid int) int {
	var cores unix.CPUSet
	check(unix.SchedGetaffinity(pid, &cores))
	return cores.Count()
}
