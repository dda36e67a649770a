package main

import (
	"flag"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	topicCount = flag.Int("topics", 0, "if not 0, the command is for TOPIC-0, TOPIC-1 and so on, with a request for each")
	flushes    = flag.Bool("flushes", false, "whether new topics get flush.messages=1")
	broker     = flag.Int("broker", 0, "if not 0, the broker that gets the only replica of each partition")
)

func topicNames() []string {
	if *topicCount == 0 {
		return []string{*topic}
	}
	names := make([]string, *topicCount)
	for index := range names {
		names[index] = fmt.Sprintf("%s-%d", *topic, index)
	}
	return names
}

func connectAdmin() (*kgo.Client, *kadm.Client) {
	client := connect()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(patience.Milliseconds()))
	return client, admin
}

func createTopics() {
	client, admin := connectAdmin()
	await("the brokers", func() error {
		cluster, err := admin.BrokerMetadata(ctx)
		if err == nil && len(cluster.Brokers) < len(list(*bootstrap)) {
			return fmt.Errorf("the cluster has %d", len(cluster.Brokers))
		}
		return err
	})
	wanted := kmsg.CreateTopicsRequestTopic{NumPartitions: int32(*partitions), ReplicationFactor: int16(*replicas)}
	if *flushes {
		wanted.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "flush.messages", Value: kmsg.StringPtr("1")}}
	}
	if *broker != 0 {
		wanted.NumPartitions, wanted.ReplicationFactor = -1, -1
		for partition := range int32(*partitions) {
			wanted.ReplicaAssignment = append(wanted.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{int32(*broker)}})
		}
	}
	for _, wanted.Topic = range topicNames() {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.TimeoutMillis = int32(patience.Milliseconds())
		request.Topics = []kmsg.CreateTopicsRequestTopic{wanted}
		check(kerr.ErrorForCode(must(request.RequestWith(ctx, client)).Topics[0].ErrorCode))
	}
}

// Sends one record to each partition, all at once.
func fillTopic() {
	client := connectProducer()
	await("the topic", func() error {
		topics, err := kadm.NewClient(client).ListTopics(ctx, *topic)
		if err == nil && len(topics[*topic].Partitions) < *partitions {
			return fmt.Errorf("it has %d partitions", len(topics[*topic].Partitions))
		}
		return err
	})
	records := make([]*kgo.Record, *partitions)
	for partition := range records {
		records[partition] = smallRecord(partition)
	}
	check(client.ProduceSync(ctx, records...).FirstErr())
}

func moveTopics() {
	_, admin := connectAdmin()
	for _, name := range topicNames() {
		var plan kadm.AlterPartitionAssignmentsReq
		for partition := range int32(*partitions) {
			plan.Assign(name, partition, []int32{int32(*broker)})
		}
		check(must(admin.AlterPartitionAssignments(ctx, plan)).Error())
	}
}

// Returns when the topic's first partition no longer moves. It does not ask for metadata, which the client caches for seconds.
func awaitMoves() {
	_, admin := connectAdmin()
	await("the move", func() error {
		moves, err := admin.ListPartitionReassignments(ctx, kadm.TopicsSet{*topic: {0: {}}})
		if err == nil && len(moves[*topic]) > 0 {
			return fmt.Errorf("it goes on: %v", moves)
		}
		return err
	})
}

func deleteTopics() {
	_, admin := connectAdmin()
	for _, name := range topicNames() {
		must(admin.DeleteTopic(ctx, name))
	}
}
