import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Java's producers and consumer, which print their history in the lines of history.rs. The producers finish when standard
 * input ends.
 *
 * <p>Usage: Load BOOTSTRAP TOPIC PARTITIONS RECORD_PAUSE_MS TRANSACTION_PAUSE_MS ABORT_EVERY
 */
public class Load {
    static String bootstrap;
    static String topic;
    static int partitions;
    static volatile boolean finishing;

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        new Thread(() -> produce("java-idempotent", Long.parseLong(arguments[3]))).start();
        new Thread(() -> transact("java-transactional", Long.parseLong(arguments[4]), Long.parseLong(arguments[5]))).start();
        new Thread(() -> consume("java-consumer")).start();
        System.in.readAllBytes();
        finishing = true;
    }

    static void produce(String name, long pause) {
        try (var producer = producer(Map.of())) {
            for (long number = 1; !finishing; number++) {
                send(producer, name, number);
                sleep(pause);
            }
        }
        System.out.println("finished " + name);
    }

    static void transact(String name, long pause, long abortEvery) {
        long number = 0;
        // After any error a new producer takes over, which ends the open transaction. The last one is without an error.
        for (boolean failed = true; failed; sleep(pause)) {
            var producer = producer(Map.of("transactional.id", name));
            try {
                producer.initTransactions();
                for (; !finishing; sleep(pause)) {
                    producer.beginTransaction();
                    System.out.println("begun " + name + " " + ++number);
                    send(producer, name, number);
                    if (number % abortEvery == 0) {
                        System.out.println("aborted " + name + " " + number);
                        producer.flush();
                        producer.abortTransaction();
                    } else {
                        producer.commitTransaction();
                        System.out.println("committed " + name + " " + number);
                    }
                }
                failed = false;
            } catch (KafkaException | IllegalStateException error) {
                report(name, error);
            }
            producer.close(Duration.ZERO);
        }
        System.out.println("finished " + name);
    }

    static void send(KafkaProducer<String, String> producer, String name, long number) {
        for (int partition = 0; partition < partitions; partition++) {
            String id = name + " " + partition + " " + number;
            String value = "{\"PRODUCER\":\"" + name + "\",\"LANE\":" + partition + ",\"NUMBER\":" + number + "}";
            System.out.println("sent " + id);
            producer.send(new ProducerRecord<>(topic, partition, name + "-" + partition, value), (stored, error) -> {
                if (error == null) System.out.println("acknowledged " + id + " " + stored.offset());
                else report(name, error);
            });
        }
    }

    static void consume(String name) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap, "group.id", name, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}

            public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                for (var partition : assigned) System.out.println("assigned " + name + " " + partition.partition());
            }
        });
        while (true) {
            try {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println("read " + name + " " + record.partition() + " " + record.offset() + " " + record.value());
                }
            } catch (KafkaException error) {
                report(name, error);
                sleep(100);
            }
        }
    }

    static KafkaProducer<String, String> producer(Map<String, Object> further) {
        Map<String, Object> settings = new HashMap<>(further);
        settings.put("bootstrap.servers", bootstrap);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static void report(String name, Exception error) {
        String cause = error.getCause() == null ? "" : ": " + error.getCause();
        System.out.println("error " + name + " " + (error + cause).replace('\n', ' '));
    }

    static void sleep(long millis) {
        try {
            Thread.sleep(millis);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
