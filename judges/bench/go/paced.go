package main

// A load that leaves the machine to the nodes. Its requests are those of real clients, but its batches are compressed
// beforehand, and its consumers read only their headers.

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	pacedProducers = flag.Int("producers", producerCount, "the producers of a paced load")
	pacedGroups    = flag.Int("groups", groupCount, "its groups")
	pacedLinger    = flag.Duration("linger", linger, "how long its producers wait for more records")
	recordKind     = flag.String("records", "orders", "orders or positions")
)

const (
	// As in Java's producer.
	requestsInFlight = 5
	// Keeps a request that has waited long below the limit of a batch's size.
	recordsPerRequestMax = 2000
	// Different batches for each number of records.
	batchVariants = 16
	// It names topics by id, as current clients do.
	fetchVersion = 13
)

// Positions of fields in a batch.
const (
	lengthAt         = 8
	checksumAt       = 17
	attributesAt     = 21
	firstTimestampAt = 27
	maxTimestampAt   = 35
	producerIDAt     = 43
	sequenceAt       = 53
	countAt          = 57
	headerBytes      = 61
)

// The partitions that a node leads.
type leader struct {
	address    string
	topicID    [16]byte
	partitions []int32
}

// Sends records to an existing topic at a fixed rate, which groups follow.
func sendPaced() {
	client, admin := connectAdmin()
	leaders := findLeaders(admin)
	var groups []*group
	for range *pacedGroups {
		g := new(group)
		groups = append(groups, g)
		for _, node := range leaders {
			go newFetchSession(g, node).follow()
		}
	}
	var sent producers
	// Under load, thousands of handshakes would take minutes.
	connected := make(chan struct{})
	for range *pacedProducers {
		id := newProducerID(client)
		for _, node := range leaders {
			connection := dial(node.address)
			go func() {
				<-connected
				sent.send(connection, id, node.partitions)
			}()
		}
	}
	close(connected)
	time.Sleep(ramp)
	serveWindows(func(length time.Duration) { measureOrders(length, &sent, groups) })
}

func findLeaders(admin *kadm.Client) (leaders []leader) {
	await("the leaders", func() error {
		cluster, err := admin.Metadata(ctx, *topic)
		if err != nil {
			return err
		}
		// A leader may hear of its partitions later than the node that has answered.
		ends, err := admin.ListEndOffsets(ctx, *topic)
		if err != nil || ends.Error() != nil || len(ends[*topic]) < *partitions {
			return fmt.Errorf("not all partitions serve: %v, %v", err, ends.Error())
		}
		leaders = nil
		for _, node := range cluster.Brokers {
			found := leader{address: fmt.Sprintf("%s:%d", node.Host, node.Port), topicID: cluster.Topics[*topic].ID}
			for _, partition := range cluster.Topics[*topic].Partitions.Sorted() {
				if partition.Leader == node.NodeID {
					found.partitions = append(found.partitions, partition.Partition)
				}
			}
			if found.partitions != nil {
				leaders = append(leaders, found)
			}
		}
		return nil
	})
	return leaders
}

func newProducerID(client *kgo.Client) (id int64) {
	await("a producer id", func() error {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
		if err != nil {
			return err
		}
		id = response.ProducerID
		return kerr.ErrorForCode(response.ErrorCode)
	})
	return id
}

// One producer's connection to one leader. Records arrive at fixed times, also while the node does not answer.
func (p *producers) send(node *connection, id int64, own []int32) {
	interval := float64(time.Second) * float64(*pacedProducers**partitions) / float64(*rate*len(own))
	begin := time.Now().Add(time.Duration(rand.Float64() * interval))
	arrival := func(record int) time.Time { return begin.Add(time.Duration(float64(record) * interval)) }
	slots, asked := make(chan struct{}, requestsInFlight), make(chan map[int32]int, requestsInFlight)
	go p.countAnswers(node, slots, asked)
	sequences, batches := map[int32]int{}, make([][]byte, len(own))
	for next := 0; ; {
		time.Sleep(time.Until(arrival(next).Add(*pacedLinger)))
		slots <- struct{}{}
		records := min(max(int(float64(time.Since(begin))/interval)+1-next, 1), recordsPerRequestMax)
		counts := map[int32]int{}
		for range records {
			counts[own[rand.IntN(len(own))]]++
		}
		wanted := kmsg.ProduceRequestTopic{Topic: *topic}
		for partition, count := range counts {
			index := len(wanted.Partitions)
			// The batch has the arrival of one of the request's records, so that its latency is a fair sample.
			batches[index] = newBatch(batches[index], count, id, sequences[partition], arrival(next+rand.IntN(records)))
			sequences[partition] += count
			wanted.Partitions = append(wanted.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batches[index]})
		}
		next += records
		asked <- counts
		node.write(&kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{wanted}})
	}
}

func (p *producers) countAnswers(node *connection, slots <-chan struct{}, asked <-chan map[int32]int) {
	for counts := range asked {
		response := kmsg.ProduceResponse{Version: 9}
		node.read(&response)
		<-slots
		for _, partition := range response.Topics[0].Partitions {
			counter := &p.acknowledged
			if partition.ErrorCode != 0 {
				counter = &p.failed
			}
			counter.Add(int64(counts[partition.Partition]))
		}
	}
}

// A group's connection to one leader.
type fetchSession struct {
	group   *group
	node    *connection
	topicID [16]byte
	request kmsg.FetchRequest
	changed []kmsg.FetchRequestTopicPartition
}

func newFetchSession(g *group, from leader) *fetchSession {
	request := kmsg.NewFetchRequest()
	request.Version, request.MaxWaitMillis, request.MinBytes, request.MaxBytes, request.SessionEpoch = fetchVersion, 500, 1, 50<<20, 0
	session := &fetchSession{group: g, node: dial(from.address), topicID: from.topicID, request: request}
	for _, partition := range from.partitions {
		session.moveTo(partition, 0)
	}
	return session
}

func (s *fetchSession) moveTo(partition int32, offset int64) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, offset, 1<<20
	s.changed = append(s.changed, wanted)
}

func (s *fetchSession) follow() {
	for {
		s.send()
		s.receive()
	}
}

func (s *fetchSession) send() {
	s.request.Topics = []kmsg.FetchRequestTopic{{TopicID: s.topicID, Partitions: s.changed}}
	s.node.write(&s.request)
}

func (s *fetchSession) receive() {
	response := kmsg.FetchResponse{Version: fetchVersion}
	s.node.read(&response)
	if response.ErrorCode != 0 || response.SessionID == 0 {
		check(fmt.Errorf("%s has no fetch session, with the error %d", s.node.socket.RemoteAddr(), response.ErrorCode))
	}
	s.request.SessionID, s.request.SessionEpoch, s.changed = response.SessionID, s.request.SessionEpoch+1, s.changed[:0]

	now := time.Now()
	s.group.mutex.Lock()
	defer s.group.mutex.Unlock()
	for _, answered := range response.Topics {
		for _, partition := range answered.Partitions {
			check(kerr.ErrorForCode(partition.ErrorCode))
			if end := s.group.countBatches(partition.RecordBatches, now); end > 0 {
				s.moveTo(partition.Partition, end)
			}
		}
	}
}

const samplesPerSecond = 20_000

// Returns the offset behind the last whole batch, or 0 if there is none.
func (g *group) countBatches(batches []byte, now time.Time) (end int64) {
	recordsPerSample := int64(max(1, *rate/samplesPerSecond))
	for len(batches) >= headerBytes {
		size := lengthAt + 4 + int(binary.BigEndian.Uint32(batches[lengthAt:]))
		if size > len(batches) {
			break
		}
		count := int64(binary.BigEndian.Uint32(batches[countAt:]))
		end = int64(binary.BigEndian.Uint64(batches)) + count
		read := g.read.Add(count)

		// Batches grow during a stall, so one sample for each batch would hide it.
		latency := now.Sub(time.UnixMilli(int64(binary.BigEndian.Uint64(batches[firstTimestampAt:]))))
		for range read/recordsPerSample - (read-count)/recordsPerSample {
			g.latencies = append(g.latencies, latency)
		}
		batches = batches[size:]
	}
	return end
}

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	prepared   [recordsPerRequestMax + 1][batchVariants]struct {
		once  sync.Once
		batch []byte
	}
)

// Writes a batch of so many records into the buffer.
func newBatch(buffer []byte, count int, producerID int64, sequence int, arrival time.Time) []byte {
	variant := &prepared[count][rand.IntN(batchVariants)]
	variant.once.Do(func() { variant.batch = compressRecords(count) })
	batch := append(buffer[:0], variant.batch...)
	timestamp := uint64(arrival.Round(time.Millisecond).UnixMilli())
	binary.BigEndian.PutUint64(batch[firstTimestampAt:], timestamp)
	binary.BigEndian.PutUint64(batch[maxTimestampAt:], timestamp)
	binary.BigEndian.PutUint64(batch[producerIDAt:], uint64(producerID))
	binary.BigEndian.PutUint32(batch[sequenceAt:], uint32(sequence))
	binary.BigEndian.PutUint32(batch[checksumAt:], crc32.Checksum(batch[attributesAt:], castagnoli))
	return batch
}

var lz4Compressor = must(kgo.DefaultCompressor(kgo.Lz4Compression()))

func compressRecords(count int) []byte {
	newValue, isKnown := map[string]func(*rand.Rand) []byte{"orders": newOrder, "positions": newPosition}[*recordKind]
	if !isKnown {
		check(fmt.Errorf("unknown records %s; use orders or positions", *recordKind))
	}
	random := rand.New(rand.NewPCG(rand.Uint64(), 0))
	var records []byte
	for index := range int32(count) {
		record := kmsg.Record{OffsetDelta: index, Key: strconv.AppendInt(nil, random.Int64N(1_000_000), 10), Value: newValue(random)}
		// A length of 0 takes one byte.
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		records = record.AppendTo(records)
	}
	compressed, codec := lz4Compressor.Compress(new(bytes.Buffer), records)
	batch := kmsg.RecordBatch{
		Length: int32(headerBytes - lengthAt - 4 + len(compressed)), PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(codec),
		LastOffsetDelta: int32(count - 1), NumRecords: int32(count), Records: compressed,
	}
	return batch.AppendTo(nil)
}

// A position of about 90 bytes.
func newPosition(random *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"vehicle":"truck-%05d","lat":%.6f,"lon":%.6f,"speed":%.1f,"heading":%d}`,
		random.IntN(100_000), 45+10*random.Float64(), 5+10*random.Float64(), 90*random.Float64(), random.IntN(360))
}
