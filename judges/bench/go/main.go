// The clients of the benchmarks `production`, `capacity` and `isolation`. They use franz-go, so that neither product meets a
// client of its own makers.
//
// A command prints its figures as lines of NAME=NUMBER. One that runs for long prints an empty line when it is ready,
// and then takes its orders from the standard input.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	bootstrap  = flag.String("bootstrap", "", "addresses of nodes, separated by commas")
	authority  = flag.String("ca", "", "the PEM file of a certificate authority; without it there is no TLS")
	pids       = flag.String("pids", "", "the processes whose CPU time counts, separated by commas")
	topic      = flag.String("topic", "", "the topic")
	partitions = flag.Int("partitions", 1, "partitions of each topic")
	replicas   = flag.Int("replicas", 1, "the replication factor")
	rate       = flag.Int("rate", 0, "records or requests a second; 0 is full speed")
)

var commands = map[string]func(){
	"orders":     sendOrders,
	"paced":      sendPaced,
	"steps":      sendSteps,
	"bare":       askBareLoop,
	"bystanders": standBy,
	"read":       readSlowly,
	"write":      writeSlowly,
	"catch-up":   catchUp,
	"settle":     awaitMoves,
	"create":     createTopics,
	"fill":       fillTopic,
	"move":       moveTopics,
	"delete":     deleteTopics,
	"usage":      printUsage,
}

// How long a cluster may take for a change.
const patience = 5 * time.Minute

var ctx = context.Background()

func main() {
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		check(fmt.Errorf("no command in %q", os.Args[1:]))
	}
	check(flag.CommandLine.Parse(os.Args[2:]))
	commands[os.Args[1]]()
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func connect(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(list(*bootstrap)...))
	if config := tlsConfig(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	return must(kgo.NewClient(options...))
}

// Nil without TLS.
var tlsConfig = sync.OnceValue(func() *tls.Config {
	if *authority == "" {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(*authority)))
	return &tls.Config{RootCAs: roots}
})

func list(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ',' })
}

// Repeats an attempt until it succeeds.
func await(what string, attempt func() error) {
	for begin := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Since(begin) > patience {
			check(fmt.Errorf("waited %v for %s: %w", patience, what, err))
		}
	}
}

// Says that the command is ready, and measures a window for each line of the input, which has its seconds.
func serveWindows(measure func(time.Duration)) {
	fmt.Println()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		measure(time.Duration(must(strconv.ParseFloat(lines.Text(), 64)) * float64(time.Second)))
	}
}

// A quantile in milliseconds, infinite if nothing has arrived. It sorts the latencies.
func quantile(latencies []time.Duration, share float64) float64 {
	if len(latencies) == 0 {
		return math.Inf(1)
	}
	slices.Sort(latencies)
	return latencies[int(share*float64(len(latencies)-1))].Seconds() * 1e3
}
