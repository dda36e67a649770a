import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/**
 * Clients while the store is away. Two topics have one partition each and the same leader: nobody has read the remote part of the cold
 * one, and the hot one gets new records. One consumer reads the cold topic, one the end of the hot topic, and one both in the same fetches.
 */
final class TieredOutage {
    /** How long a new record may take to a consumer. Far more than any fetch waits, and less than a node waits for the store. */
    private static final Duration LATENCY_MAX = Duration.ofSeconds(5);
    private static final Duration POLL = Duration.ofMillis(5);

    private final TopicPartition hot;
    private final KafkaProducer<byte[], byte[]> producer;
    private final KafkaConsumer<byte[], byte[]> ofHot;
    private final KafkaConsumer<byte[], byte[]> ofCold;
    private final KafkaConsumer<byte[], byte[]> ofBoth;
    private final TieredTopic.Reading coldAlone;
    private final TieredTopic.Reading coldBesideHot;

    TieredOutage(String bootstrap, TieredTopic cold, TieredTopic hotTopic) {
        hot = hotTopic.partitions.get(0);
        producer = TieredTopic.producer(bootstrap, Map.of());
        ofHot = TieredTopic.consumer(bootstrap, false);
        ofCold = TieredTopic.consumer(bootstrap, true);
        ofBoth = TieredTopic.consumer(bootstrap, false);
        TopicPartition remote = cold.partitions.get(0);
        coldAlone = cold.new Reading(ofCold, true, Map.of(remote, 0L), Map.of(remote, cold.end(remote)));
        coldBesideHot = cold.new Reading(ofBoth, false, Map.of(remote, 0L), Map.of(remote, cold.end(remote)));
        long end = ofHot.endOffsets(List.of(hot)).get(hot);
        ofHot.assign(List.of(hot));
        ofHot.seek(hot, end);
        ofBoth.assign(List.of(remote, hot));
        ofBoth.seek(hot, end);
    }

    /** Sends record after record, each when both consumers have the one before. Returns the longest time that one took. */
    Duration endure(Duration length) throws Exception {
        Duration longest = Duration.ZERO;
        // Large enough that some segments are rolled, which the node then cannot copy.
        byte[] value = new byte[(int) (100_000 / length.toSeconds())];
        for (Instant end = Instant.now().plus(length); Instant.now().isBefore(end); Thread.sleep(20)) {
            Instant sent = Instant.now();
            long offset = producer.send(new ProducerRecord<>(hot.topic(), value)).get().offset();
            boolean hasAlone = false;
            boolean hasBeside = false;
            while (!hasAlone || !hasBeside) {
                hasAlone |= has(ofHot.poll(POLL), offset);
                hasBeside |= has(coldBesideHot.poll(POLL), offset);
                coldAlone.poll(Duration.ZERO);
                Duration took = Duration.between(sent, Instant.now());
                Tiered.check(took.compareTo(LATENCY_MAX) < 0, "after %s, the consumer of the end has a new record: %b; the one that also "
                    + "fetches a remote partition: %b", took, hasAlone, hasBeside);
                if (took.compareTo(longest) > 0) longest = took;
            }
        }
        Tiered.check(coldAlone.count + coldBesideHot.count == 0, "the cold topic could be read without the store, so this shows nothing");
        return longest;
    }

    private static boolean has(Iterable<ConsumerRecord<byte[], byte[]>> records, long offset) {
        for (ConsumerRecord<byte[], byte[]> record : records) {
            if (record.offset() == offset) return true;
        }
        return false;
    }

    /** Once the store is back, the same consumers must get all of the cold topic. */
    void finish() {
        try (producer; ofHot; ofCold; ofBoth) {
            coldAlone.finish();
            coldBesideHot.finish();
        }
    }
}
