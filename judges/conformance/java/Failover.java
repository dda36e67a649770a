import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;

/**
 * Clients of a cluster whose nodes are killed. An idempotent producer sends 0, 1, 2, ... to each partition of a topic; a transactional
 * program copies them to a second topic and aborts every tenth transaction; a group reads the second topic and commits. At the end
 * each partition of both topics must hold every number once and in order, and no committed offset may ever have decreased.
 * Usage: Failover BOOTSTRAP NAME PARTITIONS STOP_FILE RECORDS_PER_SECOND [PRODUCER_BOOTSTRAP]
 * The last is another address for the idempotent producer, which can then move to another cluster before the other clients.
 */
final class Failover {
    private static final Duration PATIENCE = Duration.ofSeconds(120);
    private static final int LINE_EVERY = 100;

    private final String bootstrap;
    private final String source;
    private final String copy;
    private final int partitions;
    private final Path stop;
    private final AtomicReference<Throwable> failure = new AtomicReference<>();
    private final AtomicLong sent = new AtomicLong();
    private final AtomicLong slowest = new AtomicLong();
    private volatile long last = -1;
    /** End offsets, up to which the partitions are read at the end. */
    private volatile Map<TopicPartition, Long> ends = Map.of();

    private Failover(String bootstrap, String name, int partitions, Path stop) {
        this.bootstrap = bootstrap;
        this.source = name;
        this.copy = name + "-copy";
        this.partitions = partitions;
        this.stop = stop;
    }

    public static void main(String[] args) throws Exception {
        Failover failover = new Failover(args[0], args[1], Integer.parseInt(args[2]), Path.of(args[3]));
        failover.create();
        Thread producer = failover.start("produce", () -> failover.produce(args[args.length > 5 ? 5 : 0], Long.parseLong(args[4])));
        Thread copier = failover.start("copy", failover::copyAll);
        Thread reader = failover.start("read", failover::readAll);
        producer.join();
        reader.join();
        // A copier that hangs in a transaction must not hide the reader's failure.
        copier.join(failover.failure.get() == null ? 0 : 1);
        if (failover.failure.get() != null) {
            failover.failure.get().printStackTrace();
            System.exit(1);
        }
        failover.verify();
        System.exit(0);
    }

    private interface Work {
        void run() throws Exception;
    }

    private Thread start(String name, Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.run();
            } catch (Throwable error) {
                failure.compareAndSet(null, error);
                System.err.println(name + " failed: " + error);
            }
        }, name);
        thread.start();
        return thread;
    }

    private Properties properties() {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", bootstrap);
        properties.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        properties.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        properties.put("key.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        properties.put("value.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        properties.put("delivery.timeout.ms", "120000");
        properties.put("max.block.ms", "120000");
        properties.put("default.api.timeout.ms", "120000");
        properties.put("isolation.level", "read_committed");
        properties.put("auto.offset.reset", "earliest");
        properties.put("enable.auto.commit", "false");
        return properties;
    }

    private void create() throws Exception {
        try (Admin admin = Admin.create(properties())) {
            List<NewTopic> topics = new ArrayList<>();
            for (String topic : List.of(source, copy)) {
                topics.add(new NewTopic(topic, Optional.of(partitions), Optional.empty()));
            }
            admin.createTopics(topics).all().get();
        }
    }

    private void produce(String address, long perSecond) throws Exception {
        Properties properties = properties();
        properties.put("bootstrap.servers", address);
        long n = 0;
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(properties)) {
            for (; !Files.exists(stop) && failure.get() == null; n++) {
                String value = Long.toString(n);
                long begun = System.nanoTime();
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(source, partition, null, value), (metadata, error) -> {
                        if (error != null) {
                            failure.compareAndSet(null, error);
                        }
                        slowest.accumulateAndGet((System.nanoTime() - begun) / 1_000_000, Math::max);
                        if (sent.incrementAndGet() % LINE_EVERY == 0) {
                            System.out.println(sent.get());
                        }
                    });
                }
                Thread.sleep(1000L * partitions / perSecond);
            }
            producer.flush();
        }
        last = n - 1;
        System.err.println("the slowest record took " + slowest + " ms");
    }

    private void copyAll() throws Exception {
        Properties properties = properties();
        properties.put("group.id", source + "-copier");
        int count = 0;
        Instant end = null;
        while (true) {
            properties.put("transactional.id", source + "-copier");
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties);
                    KafkaProducer<String, String> producer = new KafkaProducer<>(properties)) {
                producer.initTransactions();
                consumer.subscribe(List.of(source));
                while (failure.get() == null) {
                    ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
                    if (last >= 0 && records.isEmpty() && isDone(consumer, source)) {
                        return;
                    }
                    end = last >= 0 && end == null ? Instant.now().plus(PATIENCE) : end;
                    check(end == null || Instant.now().isBefore(end), "the copy does not come to its end");
                    if (!records.isEmpty()) {
                        copyOnce(consumer, producer, records, ++count % 10 == 0);
                    }
                }
                return;
            } catch (KafkaException error) {
                System.err.println("copying anew after " + error);
            }
        }
    }

    private void copyOnce(KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer,
            ConsumerRecords<String, String> records, boolean isGivenUp) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        Map<TopicPartition, Long> first = new HashMap<>();
        producer.beginTransaction();
        for (ConsumerRecord<String, String> record : records) {
            TopicPartition partition = new TopicPartition(record.topic(), record.partition());
            producer.send(new ProducerRecord<>(copy, record.partition(), null, record.value()));
            offsets.put(partition, new OffsetAndMetadata(record.offset() + 1));
            first.putIfAbsent(partition, record.offset());
        }
        if (isGivenUp) {
            producer.abortTransaction();
            first.forEach(consumer::seek);
            return;
        }
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        producer.commitTransaction();
    }

    private void readAll() {
        Properties properties = properties();
        properties.put("group.id", source + "-reader");
        Map<TopicPartition, Long> committed = new HashMap<>();
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties)) {
            consumer.subscribe(List.of(copy), new ConsumerRebalanceListener() {
                @Override
                public void onPartitionsRevoked(Collection<TopicPartition> revoked) { }

                @Override
                public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                    for (TopicPartition partition : assigned) {
                        long position = consumer.position(partition);
                        long known = committed.getOrDefault(partition, 0L);
                        check(position >= known, partition + " is read from " + position + " after a commit of " + known);
                    }
                }
            });
            Map<Integer, Long> next = new HashMap<>();
            Instant end = null;
            while (failure.get() == null && !(last >= 0 && hasAll(next))) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    long value = Long.parseLong(record.value());
                    long expected = next.getOrDefault(record.partition(), 0L);
                    // Records after the last commit may be read again.
                    check(value <= expected, copy + "-" + record.partition() + " has " + value + " where " + expected + " is due");
                    next.put(record.partition(), value + 1);
                }
                try {
                    consumer.commitSync();
                    consumer.assignment().forEach(partition -> committed.put(partition, consumer.position(partition)));
                } catch (KafkaException error) {
                    System.err.println("no commit: " + error);
                }
                end = last >= 0 && end == null ? Instant.now().plus(PATIENCE) : end;
                check(end == null || Instant.now().isBefore(end), "the group does not come to its end: " + next);
            }
        }
    }

    private boolean hasAll(Map<Integer, Long> next) {
        return next.size() == partitions && next.values().stream().allMatch(value -> value == last + 1);
    }

    private boolean isDone(KafkaConsumer<String, String> consumer, String topic) {
        if (consumer.assignment().size() < partitions) {
            return false;
        }
        // Refresh the end offsets only when the last known ones are reached, since each request costs as much as a poll.
        if (!ends.keySet().equals(consumer.assignment()) || isAtEnds(consumer)) {
            ends = consumer.endOffsets(consumer.assignment());
        }
        return isAtEnds(consumer);
    }

    private boolean isAtEnds(KafkaConsumer<String, String> consumer) {
        return ends.entrySet().stream().allMatch(entry -> consumer.position(entry.getKey()) >= entry.getValue());
    }

    private void verify() {
        for (String topic : List.of(source, copy)) {
            List<TopicPartition> assigned = new ArrayList<>();
            for (int partition = 0; partition < partitions; partition++) {
                assigned.add(new TopicPartition(topic, partition));
            }
            long[] next = new long[partitions];
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(properties())) {
                consumer.assign(assigned);
                consumer.seekToBeginning(assigned);
                Instant end = Instant.now().plus(PATIENCE);
                while (!isDone(consumer, topic)) {
                    check(Instant.now().isBefore(end), "the end of " + topic + " is not reached");
                    for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                        long expected = next[record.partition()]++;
                        check(record.value().equals(Long.toString(expected)),
                            topic + "-" + record.partition() + " has " + record.value() + " where " + expected + " is due");
                    }
                }
            }
            for (int partition = 0; partition < partitions; partition++) {
                check(next[partition] == last + 1, topic + "-" + partition + " ends before " + next[partition] + ", not " + (last + 1));
            }
        }
        System.err.println((last + 1) * partitions + " records, twice, each once and in order");
    }

    private static void check(boolean holds, String otherwise) {
        if (!holds) {
            throw new IllegalStateException(otherwise);
        }
    }
}
