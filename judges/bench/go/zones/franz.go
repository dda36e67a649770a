package main

import (
	"context"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func franzClient(job job, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(job.servers...))
	if job.tls != nil {
		login := plain.Auth{User: user, Pass: password}
		options = append(options, kgo.DialTLSConfig(job.tls), kgo.SASL(login.AsMechanism()))
	}
	return must(kgo.NewClient(options...))
}

func franzProducer(job job) sender {
	client := franzClient(job)

	return func(key, value []byte, done callback) {
		record := &kgo.Record{Topic: job.topic, Key: key, Value: value}
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			done(int(record.Partition), err)
		})
	}
}

func franzConsumer(job job, report *report) {
	client := franzClient(job, kgo.ConsumerGroup(job.group), kgo.ConsumeTopics(job.topic))

	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, partition int32, err error) { log.Println(partition, err) })
		fetches.EachRecord(func(record *kgo.Record) { report.received(int(record.Partition), record.Offset) })
	}
}
