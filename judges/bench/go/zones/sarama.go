package main

import (
	"context"
	"log"
	"time"

	"github.com/IBM/sarama"
)

func saramaConfig(job job) *sarama.Config {
	// By default, sarama reports the errors of a consumer nowhere.
	sarama.Logger = log.Default()

	config := sarama.NewConfig()
	// This only makes the acknowledgements visible.
	config.Producer.Return.Successes = true

	if job.tls != nil {
		config.Net.TLS.Enable = true
		config.Net.TLS.Config = job.tls
		config.Net.SASL.Enable = true
		config.Net.SASL.User = user
		config.Net.SASL.Password = password
	}
	return config
}

func saramaMessage(job job, key, value []byte) *sarama.ProducerMessage {
	message := &sarama.ProducerMessage{Topic: job.topic, Value: sarama.ByteEncoder(value)}
	// The partitioner would hash an empty encoder, and choose one partition for all records.
	if key != nil {
		message.Key = sarama.ByteEncoder(key)
	}
	return message
}

func saramaProducer(job job) sender {
	producer := must(sarama.NewAsyncProducer(job.servers, saramaConfig(job)))

	go func() {
		for {
			select {
			case message := <-producer.Successes():
				message.Metadata.(callback)(int(message.Partition), nil)
			case failure := <-producer.Errors():
				failure.Msg.Metadata.(callback)(int(failure.Msg.Partition), failure.Err)
			}
		}
	}()

	return func(key, value []byte, done callback) {
		message := saramaMessage(job, key, value)
		message.Metadata = done
		producer.Input() <- message
	}
}

func saramaSyncProducer(job job) sender {
	producer := must(sarama.NewSyncProducer(job.servers, saramaConfig(job)))

	return func(key, value []byte, done callback) {
		partition, _, err := producer.SendMessage(saramaMessage(job, key, value))
		done(int(partition), err)
	}
}

func saramaConsumer(job job, report *report) {
	group := must(sarama.NewConsumerGroup(job.servers, job.group, saramaConfig(job)))

	// Consume returns at each rebalance.
	for {
		if err := group.Consume(context.Background(), []string{job.topic}, saramaHandler{report}); err != nil {
			log.Println(err)
			time.Sleep(time.Second)
		}
	}
}

type saramaHandler struct{ report *report }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error { return nil }

func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, isOpen := <-claim.Messages():
			if !isOpen {
				return nil
			}
			handler.report.received(int(message.Partition), message.Offset)
			session.MarkMessage(message, "")
		case <-session.Context().Done():
			return nil
		}
	}
}
