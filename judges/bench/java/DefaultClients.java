import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * A producer and a group's consumer with default settings, on all partitions of the topics PREFIX-0 and so on. A line of the input
 * begins a measurement, and the next one ends it and prints its figures.
 *
 * <p>Arguments: servers, prefix, topics, partitions of each, records a second, bytes that each partition gets first.
 */
public class DefaultClients {
    private static final List<Long> acknowledged = new ArrayList<>();
    private static final List<Long> received = new ArrayList<>();
    private static final AtomicLong errors = new AtomicLong();

    public static void main(String[] arguments) throws Exception {
        String servers = arguments[0], prefix = arguments[1];
        int topics = Integer.parseInt(arguments[2]), partitions = Integer.parseInt(arguments[3]);
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", servers), new ByteArraySerializer(), new ByteArraySerializer());
        for (int index = 0; index < topics * partitions; index++) {
            producer.send(new ProducerRecord<>(prefix + "-" + index / partitions, index % partitions, null, new byte[Integer.parseInt(arguments[5])]));
            if (index % partitions == 0) producer.flush();
        }
        producer.flush();
        start(() -> produce(producer, prefix, topics, Integer.parseInt(arguments[4])));
        start(() -> consume(servers, prefix));
        while (take(received).isEmpty()) Thread.sleep(200);
        System.out.println();

        var input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            take(acknowledged);
            take(received);
            errors.set(0);
            input.readLine();
            List<Long> produced = take(acknowledged), consumed = take(received);
            System.out.println("p99=" + quantile(produced, 0.99) + " longest=" + quantile(produced, 1) + " received_p99=" + quantile(consumed, 0.99)
                + " failed=" + errors.get());
        }
    }

    private static void start(Runnable work) {
        var thread = new Thread(work);
        thread.setDaemon(true);
        thread.start();
    }

    /** Latencies count from the time at which a record was due, so that a blocked call of send counts for each record behind it. */
    private static void produce(KafkaProducer<byte[], byte[]> producer, String prefix, int topics, int rate) {
        var random = new Random(1);
        for (long next = System.nanoTime(); ; next += 1_000_000_000L / rate) {
            long due = next;
            while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
            byte[] key = ByteBuffer.allocate(8).putLong(random.nextLong()).array();
            byte[] value = ByteBuffer.allocate(500).putLong(due).array();
            producer.send(new ProducerRecord<>(prefix + "-" + random.nextInt(topics), key, value), (metadata, error) -> {
                if (error != null) errors.incrementAndGet();
                note(acknowledged, due);
            });
        }
    }

    private static void consume(String servers, String prefix) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", "default-clients");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(Pattern.compile(prefix + "-.*"));
        while (true) {
            try {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> note(received, ByteBuffer.wrap(record.value()).getLong()));
            } catch (RuntimeException error) {
                error.printStackTrace();
                errors.incrementAndGet();
            }
        }
    }

    private static synchronized void note(List<Long> latencies, long since) {
        latencies.add(System.nanoTime() - since);
    }

    private static synchronized List<Long> take(List<Long> latencies) {
        var taken = new ArrayList<>(latencies);
        latencies.clear();
        return taken;
    }

    private static double quantile(List<Long> latencies, double share) {
        Collections.sort(latencies);
        return latencies.get((int) (share * (latencies.size() - 1))) / 1e6;
    }
}
