import java.time.Duration;
import java.time.Instant;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.server.log.remote.metadata.storage.RemoteLogMetadataTopicPartitioner;
import org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde;
import org.apache.kafka.server.log.remote.storage.RemoteLogMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadataUpdate;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;

/** The remote segments that exist by the metadata topic, as Apache Kafka's own classes read it. */
final class TieredSegments {
    private static final String TOPIC = "__remote_log_metadata";

    private final KafkaConsumer<byte[], byte[]> consumer;
    private final RemoteLogMetadataSerde serde = new RemoteLogMetadataSerde();
    private final Map<RemoteLogSegmentId, RemoteLogSegmentMetadata> segments = new LinkedHashMap<>();
    private List<TopicPartition> partitions = List.of();

    TieredSegments(String bootstrap) {
        consumer = TieredTopic.consumer(bootstrap, false);
    }

    /** Reads the topic to its end. */
    Collection<RemoteLogSegmentMetadata> now() {
        if (partitions.isEmpty()) {
            partitions = consumer.partitionsFor(TOPIC).stream().map(info -> new TopicPartition(TOPIC, info.partition())).toList();
            consumer.assign(partitions);
            partitions.forEach(partition -> consumer.seek(partition, 0));
        }
        Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
        Instant limit = Instant.now().plus(TieredTopic.PATIENCE);
        while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
            Tiered.check(Instant.now().isBefore(limit), "%s cannot be read to its end", TOPIC);
            consumer.poll(Duration.ofMillis(100)).forEach(this::apply);
        }
        return segments.values();
    }

    private void apply(ConsumerRecord<byte[], byte[]> record) {
        RemoteLogMetadata event = serde.deserialize(record.value());
        int wanted = new RemoteLogMetadataTopicPartitioner(partitions.size()).metadataPartition(event.topicIdPartition());
        Tiered.check(record.partition() == wanted, "%s is in partition %d, and Apache Kafka looks in %d", event, record.partition(), wanted);
        if (event instanceof RemoteLogSegmentMetadata segment) {
            segments.putIfAbsent(segment.remoteLogSegmentId(), segment);
        } else if (event instanceof RemoteLogSegmentMetadataUpdate update) {
            segments.computeIfPresent(update.remoteLogSegmentId(), (id, segment) -> {
                if (!RemoteLogSegmentState.isValidTransition(segment.state(), update.state())) return segment;
                return update.state() == RemoteLogSegmentState.DELETE_SEGMENT_FINISHED ? null : segment.createWithUpdates(update);
            });
        }
    }
}
