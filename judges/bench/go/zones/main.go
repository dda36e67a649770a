// The producers and consumers of the benchmark `zones` in franz-go, sarama and kafka-go, with their default settings.
//
// python/zones_libraries.py describes the arguments and the output.
package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	user     = "shop"
	password = "shop-secret"

	// The values are parts of so many random bytes that no batch can be compressed.
	poolBytes = 4 << 20
)

type job struct {
	library   string
	servers   []string
	topic     string
	group     string
	instances int
	rate      float64
	size      int
	// Nil without security.
	tls *tls.Config
}

// A sender hands a record to a producer, which later calls done once.
type sender func(key, value []byte, done callback)

type callback func(partition int, err error)

var producers = map[string]func(job) sender{
	"franz-go":    franzProducer,
	"sarama":      saramaProducer,
	"sarama-sync": saramaSyncProducer,
	"kafka-go":    kafkaGoProducer,
}

var consumers = map[string]func(job, *report){
	"franz-go": franzConsumer,
	"sarama":   saramaConsumer,
	"kafka-go": kafkaGoConsumer,
}

func main() {
	arguments := map[string]string{}
	for _, argument := range os.Args[1:] {
		name, value, _ := strings.Cut(argument, "=")
		arguments[name] = value
	}

	job := job{
		library:   arguments["library"],
		servers:   strings.Split(arguments["servers"], ","),
		topic:     arguments["topic"],
		group:     arguments["group"],
		instances: must(strconv.Atoi(arguments["instances"])),
		rate:      must(strconv.ParseFloat(arguments["rate"], 64)),
		size:      must(strconv.Atoi(arguments["size"])),
		tls:       trust(arguments["ca"]),
	}
	report := &report{traces: arguments["trace"] == "true"}

	if job.group != "" {
		go consumers[job.library](job, report)
	} else {
		pool := make([]byte, poolBytes+job.size)
		must(rand.Read(pool))
		for instance := range job.instances {
			go produce(job, instance, pool, report)
		}
	}
	report.printCounts()
}

func produce(job job, instance int, pool []byte, report *report) {
	send := producers[job.library](job)

	begin := time.Now()
	for number := 0; ; number++ {
		if job.rate > 0 {
			// The instances take turns, as independent programs would.
			due := (float64(number) + float64(instance)/float64(job.instances)) / job.rate
			time.Sleep(time.Until(begin.Add(time.Duration(due * float64(time.Second)))))
		}

		var key []byte
		if report.traces {
			key = fmt.Appendf(nil, "%s:%d", job.library, number)
		}
		start := number * job.size % poolBytes
		send(key, pool[start:start+job.size], report.sent(number))
	}
}

func trust(file string) *tls.Config {
	if file == "" {
		return nil
	}

	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(file)))
	return &tls.Config{RootCAs: authorities}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
