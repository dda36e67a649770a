import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Producers or a group's consumer with default settings, for the benchmark {@code zones}.
 *
 * <p>python/zones_libraries.py describes the arguments and the output.
 */
public class ZonesClient {
    /** The values are parts of so many random bytes that no batch can be compressed. */
    private static final int POOL_BYTES = 4 << 20;

    private static final Map<String, String> job = new HashMap<>();
    private static final AtomicLong records = new AtomicLong();
    private static final AtomicLong errors = new AtomicLong();
    private static final AtomicLong waitedNanos = new AtomicLong();
    private static boolean traces;

    public static void main(String[] arguments) throws InterruptedException {
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            job.put(pair[0], pair[1]);
        }
        traces = Boolean.parseBoolean(job.get("trace"));

        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        if (job.get("group").isEmpty()) {
            startProducers();
        } else {
            new Thread(ZonesClient::consume).start();
        }

        while (true) {
            Thread.sleep(100);
            print("counts", records + " " + errors + " " + waitedNanos.get() / 1_000_000);
        }
    }

    private static Map<String, Object> settings() {
        var settings = new HashMap<String, Object>();
        settings.put("bootstrap.servers", job.get("servers"));

        if (!job.get("ca").isEmpty()) {
            settings.put("security.protocol", "SASL_SSL");
            settings.put("ssl.truststore.type", "PEM");
            settings.put("ssl.truststore.location", job.get("ca"));
            settings.put("sasl.mechanism", "PLAIN");
            settings.put("sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"shop\" password=\"shop-secret\";");
        }
        return settings;
    }

    private static void startProducers() {
        byte[] pool = new byte[POOL_BYTES + Integer.parseInt(job.get("size"))];
        new Random().nextBytes(pool);

        int instances = Integer.parseInt(job.get("instances"));
        for (int instance = 0; instance < instances; instance++) {
            // The instances take turns, as independent programs would.
            double phase = (double) instance / instances;
            new Thread(() -> produce(pool, phase)).start();
        }
    }

    private static void produce(byte[] pool, double phase) {
        var producer = new KafkaProducer<>(settings(), new StringSerializer(), new ByteArraySerializer());
        String topic = job.get("topic");
        double rate = Double.parseDouble(job.get("rate"));
        int size = pool.length - POOL_BYTES;

        // Records that became due during the start would arrive as one burst.
        producer.partitionsFor(topic);

        long begin = System.nanoTime();
        for (long number = 0; ; number++) {
            if (rate > 0) {
                LockSupport.parkNanos(begin + (long) (1e9 * (number + phase) / rate) - System.nanoTime());
            }

            String key = traces ? "java:" + number : null;
            int start = (int) (number * size % POOL_BYTES);
            producer.send(new ProducerRecord<>(topic, key, Arrays.copyOfRange(pool, start, start + size)), sent(number));
        }
    }

    /** Notes a new record, and returns the callback for its result. */
    private static Callback sent(long number) {
        long begin = System.nanoTime();
        if (traces) print("sent", "" + number);

        return (metadata, error) -> {
            if (error != null) {
                errors.incrementAndGet();
                System.err.println(number + " " + error);
                if (traces) print("failed", "" + number);
                return;
            }

            records.incrementAndGet();
            waitedNanos.addAndGet(System.nanoTime() - begin);
            if (traces) print("acknowledged", number + " " + metadata.partition());
        };
    }

    private static void consume() {
        var settings = settings();
        settings.put("group.id", job.get("group"));
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(job.get("topic")));

        while (true) {
            try {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    records.incrementAndGet();
                    if (traces) print("received", record.offset() + " " + record.partition());
                }
            } catch (KafkaException error) {
                System.err.println(error);
            }
        }
    }

    private static void print(String event, String numbers) {
        System.out.println(event + " " + System.currentTimeMillis() + " " + numbers);
    }
}
