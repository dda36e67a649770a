package main

// The requests of the paced load, one at a time, so that the nodes do the same work at any speed.

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The producer and the groups of one leader.
type stepper struct {
	partitions []int32
	producer   *connection
	producerID int64
	sessions   []*fetchSession
	steps      int
	batches    int64
}

// Takes as many steps as each line of the input says.
func sendSteps() {
	client, admin := connectAdmin()
	var steppers []*stepper
	for _, node := range findLeaders(admin) {
		s := &stepper{partitions: node.partitions, producer: dial(node.address), producerID: newProducerID(client)}
		for range *pacedGroups {
			session := newFetchSession(new(group), node)
			session.send()
			s.sessions = append(s.sessions, session)
		}
		steppers = append(steppers, s)
	}

	fmt.Println()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		batches := 0
		for range must(strconv.Atoi(lines.Text())) {
			for _, s := range steppers {
				batches += s.produce()
				s.consume()
			}
		}
		fmt.Printf("batches=%d\n", batches)
	}
}

// Writes one record to every other partition, as a request at 50,000 records a second does. Returns their number.
func (s *stepper) produce() int {
	wanted := kmsg.ProduceRequestTopic{Topic: *topic}
	for index := s.steps % 2; index < len(s.partitions); index += 2 {
		batch := newBatch(nil, 1, s.producerID, s.steps/2, time.Now())
		wanted.Partitions = append(wanted.Partitions, kmsg.ProduceRequestTopicPartition{Partition: s.partitions[index], Records: batch})
	}
	s.producer.write(&kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{wanted}})

	response := kmsg.ProduceResponse{Version: 9}
	s.producer.read(&response)
	for _, partition := range response.Topics[0].Partitions {
		check(kerr.ErrorForCode(partition.ErrorCode))
	}

	s.steps++
	s.batches += int64(len(wanted.Partitions))
	return len(wanted.Partitions)
}

// Each group leaves a fetch waiting at the node, as consumers do that have caught up.
func (s *stepper) consume() {
	for _, session := range s.sessions {
		for session.group.read.Load() < s.batches {
			session.receive()
			session.send()
		}
	}
}
