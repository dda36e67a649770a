import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends values, and prints the fate of each in a line. The word "flush" ends a batch.
 * Usage: Contracts BOOTSTRAP TOPIC VALUE...
 */
final class Contracts {
    private Contracts() {}

    public static void main(String[] args) throws InterruptedException {
        Properties properties = new Properties();
        properties.put("bootstrap.servers", args[0]);
        properties.put("linger.ms", "30000");
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            for (String value : List.of(args).subList(2, args.length)) {
                if (value.equals("flush")) {
                    producer.flush();
                } else {
                    sent.add(producer.send(new ProducerRecord<>(args[1], value)));
                }
            }
        }
        for (Future<RecordMetadata> each : sent) {
            try {
                each.get();
                System.out.println("stored");
            } catch (ExecutionException failure) {
                System.out.println(failure.getCause());
            }
        }
    }
}
