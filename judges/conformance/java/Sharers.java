import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicIdPartition;

/**
 * A share group member that takes records, acknowledges them as src/scenarios/sharing/mod.rs says, and prints both. Usage: Sharers BOOTSTRAP GROUP
 * TOPIC steady|dawdles|killed
 */
final class Sharers {
    private static final Duration POLL = Duration.ofMillis(200);

    private Sharers() {
    }

    public static void main(String[] args) throws Exception {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", args[0]);
        properties.put("group.id", args[1]);
        properties.put("key.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        properties.put("value.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        properties.put("share.acknowledgement.mode", "explicit");
        properties.put("max.poll.records", "20");
        try (KafkaShareConsumer<byte[], byte[]> consumer = new KafkaShareConsumer<>(properties)) {
            consumer.subscribe(List.of(args[2]));
            int polls = 0;
            while (true) {
                ConsumerRecords<byte[], byte[]> records = consumer.poll(POLL);
                for (ConsumerRecord<byte[], byte[]> record : records) {
                    System.out.println("take " + place(record) + " " + record.deliveryCount().orElse((short) 0));
                }
                if (!records.isEmpty() && args[3].equals("dawdles") && ++polls % 3 == 0 && polls < 12) {
                    Thread.sleep(3000);
                }
                List<String> settled = new ArrayList<>();
                for (ConsumerRecord<byte[], byte[]> record : records) {
                    AcknowledgeType decision = decide(record.offset(), record.deliveryCount().orElse((short) 0));
                    consumer.acknowledge(record, decision);
                    settled.add(decision.toString() + " " + place(record));
                }
                Map<TopicIdPartition, Optional<KafkaException>> outcomes = consumer.commitSync();
                for (Map.Entry<TopicIdPartition, Optional<KafkaException>> outcome : outcomes.entrySet()) {
                    String partition = " " + outcome.getKey().partition() + " ";
                    if (outcome.getValue().isPresent()) {
                        System.err.println(outcome);
                    } else {
                        settled.stream().filter(line -> line.contains(partition)).forEach(System.out::println);
                    }
                }
            }
        }
    }

    private static String place(ConsumerRecord<byte[], byte[]> record) {
        return record.partition() + " " + record.offset();
    }

    private static AcknowledgeType decide(long offset, short deliveries) {
        if (offset % 10 == 3) {
            return AcknowledgeType.REJECT;
        }
        boolean fails = offset % 10 == 7 || offset % 10 == 5 && deliveries == 1;
        return fails ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
    }
}
