package main

import (
	"context"
	"log"
	"maps"
	"slices"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/plain"
)

// An asynchronous Writer queues without limit, so this program waits when as much is unanswered as Java's producer buffers.
const kafkaGoQueueBytes = 32 << 20

var kafkaGoLogin = plain.Mechanism{Username: user, Password: password}

func kafkaGoProducer(job job) sender {
	queue := make(chan struct{}, kafkaGoQueueBytes/job.size)

	writer := &kafka.Writer{
		Addr:  kafka.TCP(job.servers...),
		Topic: job.topic,
		Async: true,
		// This is the default of NewWriter. With the field's zero value, no record would be acknowledged.
		RequiredAcks: kafka.RequireAll,
		Completion: func(messages []kafka.Message, err error) {
			for _, message := range messages {
				<-queue
				message.WriterData.(callback)(message.Partition, err)
			}
		},
	}
	if job.tls != nil {
		transport := kafka.DefaultTransport.(*kafka.Transport)
		transport.TLS = job.tls
		transport.SASL = kafkaGoLogin
	}

	return func(key, value []byte, done callback) {
		queue <- struct{}{}
		if err := writer.WriteMessages(context.Background(), kafka.Message{Key: key, Value: value, WriterData: done}); err != nil {
			<-queue
			done(-1, err)
		}
	}
}

func kafkaGoConsumer(job job, report *report) {
	if job.tls != nil {
		kafka.DefaultDialer.TLS = job.tls
		kafka.DefaultDialer.SASLMechanism = kafkaGoLogin
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: job.servers, GroupID: job.group, Topic: job.topic, ErrorLogger: log.Default()})

	// ReadMessage would wait for a commit after each record, and fall behind on a busy machine.
	newest := map[int]kafka.Message{}
	committed := time.Now()
	for {
		message, err := reader.FetchMessage(context.Background())
		if err != nil {
			log.Println(err)
			continue
		}
		report.received(message.Partition, message.Offset)
		newest[message.Partition] = message

		if time.Since(committed) > time.Second {
			if err := reader.CommitMessages(context.Background(), slices.Collect(maps.Values(newest))...); err != nil {
				log.Println(err)
			}
			committed = time.Now()
		}
	}
}
