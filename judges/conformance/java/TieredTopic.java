import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Random;
import java.util.SplittableRandom;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndTimestamp;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Writes a topic, remembers each acknowledged record by its offset, and compares what consumers get with that. */
final class TieredTopic implements AutoCloseable {
    static final Duration PATIENCE = Duration.ofSeconds(120);

    /** An acknowledged record. Its value follows from the id. */
    record Written(long id, long timestamp, boolean isAborted) { }

    private record Sent(long id, Future<RecordMetadata> answer) { }

    final String name;
    final List<TopicPartition> partitions = new ArrayList<>();
    /** Whether the log start offset may be above 0. */
    volatile boolean mayLoseItsStart;

    private final String bootstrap;
    private final int valueBytes;
    private final Random random = new Random(1);
    private final Map<TopicPartition, NavigableMap<Long, Written>> written = new HashMap<>();
    /** Records of aborted transactions that were not acknowledged, and so may be at any offset or at none. */
    private final Map<Long, Boolean> doubtful = new ConcurrentHashMap<>();
    private final KafkaProducer<byte[], byte[]> plain;
    private final KafkaProducer<byte[], byte[]> transactional;
    /** For each partition, the offset up to which `written` has all records. */
    private volatile Map<TopicPartition, Long> ends = Map.of();
    private long nextId;
    private int rounds;

    TieredTopic(String bootstrap, String name, int partitionCount, int valueBytes) {
        this.bootstrap = bootstrap;
        this.name = name;
        this.valueBytes = valueBytes;
        for (int index = 0; index < partitionCount; index++) {
            partitions.add(new TopicPartition(name, index));
            written.put(partitions.get(index), new ConcurrentSkipListMap<>());
        }
        plain = producer(bootstrap, Map.of());
        transactional = producer(bootstrap, Map.of("transactional.id", name));
        transactional.initTransactions();
    }

    static KafkaProducer<byte[], byte[]> producer(String bootstrap, Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(more);
        settings.putAll(Map.of("bootstrap.servers", bootstrap, "max.block.ms", PATIENCE.toMillis(), "linger.ms", 0));
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** A consumer that throws where another would reset its offset. */
    static KafkaConsumer<byte[], byte[]> consumer(String bootstrap, boolean isCommitted) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "none", "fetch.max.wait.ms", 100,
            "isolation.level", isCommitted ? "read_committed" : "read_uncommitted", "allow.auto.create.topics", false,
            "default.api.timeout.ms", (int) PATIENCE.toMillis());
        return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** Writes with a producer that never returns, so that only snapshots know it once its segment is remote. */
    void writeWithPassingProducer() throws Exception {
        try (KafkaProducer<byte[], byte[]> passing = producer(bootstrap, Map.of())) {
            remember(send(passing, 3 * partitions.size()), false);
        }
    }

    /**
     * Writes a transaction with plain records in its middle, and aborts every third. Some are long, so that whole segments lie between
     * a transaction's first record and its marker. Returns the bytes of the values.
     */
    long writeRound() throws Exception {
        long firstId = nextId;
        boolean isAborted = rounds % 3 == 1;
        int between = rounds % 14 == 4 ? 200 : 1 + random.nextInt(20);
        rounds++;
        List<Sent> inside = new ArrayList<>();
        List<Sent> outside = new ArrayList<>();
        transactional.beginTransaction();
        try {
            inside.addAll(send(transactional, 1 + random.nextInt(10)));
            transactional.flush();
            outside.addAll(send(plain, between));
            plain.flush();
            inside.addAll(send(transactional, 1 + random.nextInt(10)));
            transactional.flush();
            if (!isAborted) transactional.commitTransaction();
        } catch (KafkaException failure) {
            System.err.println(name + ": a transaction is aborted after " + failure);
            isAborted = true;
        }
        if (isAborted) transactional.abortTransaction();
        remember(inside, isAborted);
        remember(outside, false);
        Map<TopicPartition, Long> settled = new HashMap<>();
        written.forEach((partition, records) -> settled.put(partition, records.isEmpty() ? 0 : records.lastKey() + 1));
        ends = settled;
        return (nextId - firstId) * valueBytes;
    }

    private List<Sent> send(KafkaProducer<byte[], byte[]> producer, int count) {
        List<Sent> sent = new ArrayList<>();
        for (int index = 0; index < count; index++) {
            long id = nextId++;
            if (producer == transactional) doubtful.put(id, true);
            sent.add(new Sent(id, producer.send(new ProducerRecord<>(name, (int) (id % partitions.size()), null, value(id)))));
        }
        return sent;
    }

    private void remember(List<Sent> records, boolean isAborted) throws Exception {
        for (Sent sent : records) {
            try {
                RecordMetadata answer = sent.answer().get();
                TopicPartition partition = partitions.get(answer.partition());
                Written before = written.get(partition).put(answer.offset(), new Written(sent.id(), answer.timestamp(), isAborted));
                Tiered.check(before == null, "%s has acknowledged offset %d twice", partition, answer.offset());
                doubtful.remove(sent.id());
            } catch (ExecutionException failure) {
                if (!isAborted) throw failure;
            }
        }
    }

    /** The id, and letters that zstd can compress to half. */
    private byte[] value(long id) {
        byte[] value = new byte[valueBytes];
        new SplittableRandom(id ^ (long) name.hashCode() << 32).nextBytes(value);
        for (int at = 0; at < value.length; at++) value[at] = (byte) ('a' + (value[at] & 15));
        return ByteBuffer.wrap(value).putLong(id).array();
    }

    long end(TopicPartition partition) {
        return ends.getOrDefault(partition, 0L);
    }

    /** The bytes of the values from an offset on. */
    long bytesFrom(TopicPartition partition, long offset) {
        return (long) written.get(partition).tailMap(offset).size() * valueBytes;
    }

    /** Reads all partitions in the same fetches from their log start offsets, and then jumps around. Returns the number of records. */
    long readAll() {
        long count = 0;
        for (boolean isCommitted : new boolean[] {true, false}) {
            try (KafkaConsumer<byte[], byte[]> consumer = consumer(bootstrap, isCommitted)) {
                Reading reading = new Reading(consumer, isCommitted, starts(consumer), ends);
                reading.finish();
                Tiered.check(reading.count > 0, "%s had no records to read", name);
                count += reading.count;
                for (int jump = 0; jump < 5; jump++) readSomewhere(consumer, isCommitted, new Random(count + jump));
            }
        }
        return count;
    }

    /** Reads a few records from a random offset, and looks one up by its time. */
    void readSomewhere(KafkaConsumer<byte[], byte[]> consumer, boolean isCommitted, Random choice) {
        TopicPartition partition = partitions.get(choice.nextInt(partitions.size()));
        long start = starts(consumer).get(partition);
        long end = end(partition);
        if (start >= end) return;
        long from = choice.nextLong(start, end);
        new Reading(consumer, isCommitted, Map.of(partition, from), Map.of(partition, Math.min(end, from + 100))).finish();
        if (!mayLoseItsStart) findByTime(consumer, partition, written.get(partition).ceilingEntry(from).getValue().timestamp(), isCommitted);
    }

    private Map<TopicPartition, Long> starts(KafkaConsumer<byte[], byte[]> consumer) {
        Map<TopicPartition, Long> starts = consumer.beginningOffsets(partitions);
        starts.forEach((partition, start) -> Tiered.check(start == 0 || mayLoseItsStart, "%s begins at %d, not at 0", partition, start));
        return starts;
    }

    private void findByTime(KafkaConsumer<byte[], byte[]> consumer, TopicPartition partition, long time, boolean isCommitted) {
        NavigableMap<Long, Written> records = written.get(partition);
        long first = records.entrySet().stream().filter(entry -> entry.getValue().timestamp() >= time).findFirst().orElseThrow().getKey();
        OffsetAndTimestamp found = consumer.offsetsForTimes(Map.of(partition, time)).get(partition);
        // The last stable offset may still be before the record.
        if (found == null && isCommitted) return;
        // A marker has a time too.
        boolean isRight = found != null && found.timestamp() >= time
            && (found.offset() == first || found.offset() < first && !records.containsKey(found.offset()));
        Tiered.check(isRight, "%s: the first record from time %d on is at %d, but the node says %s", partition, time, first, found);
    }

    /** A consumer's way through ranges of offsets, on which it must get exactly the acknowledged records. */
    final class Reading {
        long count;

        private final KafkaConsumer<byte[], byte[]> consumer;
        private final boolean isCommitted;
        private final Map<TopicPartition, Long> next;
        private final Map<TopicPartition, Long> until;

        Reading(KafkaConsumer<byte[], byte[]> consumer, boolean isCommitted, Map<TopicPartition, Long> from, Map<TopicPartition, Long> until) {
            this.consumer = consumer;
            this.isCommitted = isCommitted;
            this.next = new HashMap<>(from);
            this.until = until;
            consumer.assign(from.keySet());
            from.forEach(consumer::seek);
        }

        void finish() {
            Instant limit = Instant.now().plus(PATIENCE);
            while (next.keySet().stream().anyMatch(partition -> next.get(partition) < until.get(partition))) {
                Map<TopicPartition, Long> before = Map.copyOf(next);
                poll(Duration.ofMillis(100));
                if (!next.equals(before)) limit = Instant.now().plus(PATIENCE);
                Tiered.check(Instant.now().isBefore(limit), "a consumer has been at %s for %s, and wants %s", next, PATIENCE, until);
            }
        }

        /** Polls once. Returns the records of other topics, which the caller has assigned. */
        List<ConsumerRecord<byte[], byte[]>> poll(Duration wait) {
            List<ConsumerRecord<byte[], byte[]>> others = new ArrayList<>();
            try {
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(wait)) {
                    if (record.topic().equals(name)) compare(record);
                    else others.add(record);
                }
            } catch (OffsetOutOfRangeException failure) {
                failure.offsetOutOfRangePartitions().forEach(this::followLogStart);
            }
            for (TopicPartition partition : next.keySet()) skipTo(partition, consumer.position(partition));
            return others;
        }

        private void followLogStart(TopicPartition partition, long offset) {
            long start = starts(consumer).get(partition);
            Tiered.check(offset < start, "offset %d of %s is out of range, though the log starts at %d", offset, partition, start);
            consumer.seek(partition, start);
            next.put(partition, start);
        }

        private void compare(ConsumerRecord<byte[], byte[]> record) {
            TopicPartition partition = partitions.get(record.partition());
            long offset = record.offset();
            if (offset >= until.get(partition)) return;
            Tiered.check(offset >= next.get(partition), "%s: offset %d came when %d was next", partition, offset, next.get(partition));
            skipTo(partition, offset);
            next.put(partition, offset + 1);
            long id = ByteBuffer.wrap(record.value()).getLong();
            Written wanted = written.get(partition).getOrDefault(offset, doubtful.containsKey(id) ? new Written(id, record.timestamp(), true) : null);
            Tiered.check(wanted != null, "%s has record %d at %d, where none was acknowledged", partition, id, offset);
            Tiered.check(Arrays.equals(record.value(), value(wanted.id())) && record.timestamp() == wanted.timestamp(),
                "%s has other bytes at %d than those of %s; they begin with id %d", partition, offset, wanted, id);
            Tiered.check(!(isCommitted && wanted.isAborted()), "%s: read_committed got the aborted record at %d", partition, offset);
            count++;
        }

        /** Fails if the consumer should have got a record before this offset. */
        private void skipTo(TopicPartition partition, long offset) {
            long from = next.get(partition);
            long to = Math.min(offset, until.get(partition));
            if (to <= from) return;
            written.get(partition).subMap(from, to).forEach((skipped, record) -> Tiered.check(isCommitted && record.isAborted(),
                "%s: a consumer (read_committed: %b) went from %d to %d without the record at %d", partition, isCommitted, from, offset, skipped));
            next.put(partition, to);
        }
    }

    @Override
    public void close() {
        plain.close(Duration.ZERO);
        transactional.close(Duration.ZERO);
    }
}
