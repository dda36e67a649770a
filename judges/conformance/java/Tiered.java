import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;

/**
 * The clients of the scenarios about tiered storage. Each line of the input is a command of `execute`, and gets a line that begins with
 * `ok` or `failed`. The nodes must be on this machine, since it looks into their log directories.
 * Usage: Tiered BOOTSTRAP
 */
final class Tiered {
    private static final Duration PATIENCE = Duration.ofSeconds(90);

    private final String bootstrap;
    private final Admin admin;
    private final TieredSegments remote;
    private final Map<String, TieredTopic> topics = new HashMap<>();
    private final Map<String, Map<String, String>> configs = new HashMap<>();
    private final Map<String, Load> loads = new HashMap<>();
    private TieredOutage outage;

    private record Load(AtomicBoolean isOver, List<FutureTask<Void>> tasks) { }

    private interface Step {
        void run() throws Exception;
    }

    private Tiered(String bootstrap) {
        this.bootstrap = bootstrap;
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        remote = new TieredSegments(bootstrap);
    }

    public static void main(String[] args) throws Exception {
        Tiered tiered = new Tiered(args[0]);
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            try {
                System.out.println("ok " + tiered.execute(line.split(" ")));
            } catch (Exception | AssertionError failure) {
                failure.printStackTrace();
                System.out.println("failed " + failure.toString().replace('\n', ' '));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    static void check(boolean holds, String otherwise, Object... values) {
        if (!holds) throw new AssertionError(String.format(otherwise, values));
    }

    private Object execute(String[] words) throws Exception {
        for (Load load : loads.values()) {
            for (FutureTask<Void> task : load.tasks()) if (task.isDone()) task.get();
        }
        TieredTopic topic = words.length > 1 ? topics.get(words[1]) : null;
        switch (words[0]) {
            case "create" -> create(words[1], words[2], Integer.parseInt(words[3]), settings(words, 4));
            case "configure" -> configure(topic, settings(words, 2));
            case "write" -> write(topic, Long.parseLong(words[2]));
            case "settle" -> settle(topic);
            case "read" -> { return topic.readAll(); }
            case "producers" -> { return producers(topic); }
            case "move" -> move(topic, ids(words[2]));
            case "delete-records" -> deleteRecords(topic);
            case "delete" -> delete(topic);
            case "segments" -> { return remote.now().stream().map(Tiered::describe).collect(Collectors.joining(" ")); }
            case "load" -> load(topic, Long.parseLong(words[2]));
            case "unload" -> unload(topic);
            case "progress" -> progress();
            case "outage" -> {
                outage = new TieredOutage(bootstrap, topic, topics.get(words[2]));
                return outage.endure(Duration.ofSeconds(Long.parseLong(words[3]))).toMillis();
            }
            case "outage-over" -> outage.finish();
            default -> throw new IllegalArgumentException("no command is called " + words[0]);
        }
        return "";
    }

    private static Map<String, String> settings(String[] words, int from) {
        return Arrays.stream(words).skip(from).map(word -> word.split("=")).collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
    }

    private static List<Integer> ids(String list) {
        return Arrays.stream(list.split(",")).map(Integer::valueOf).toList();
    }

    /** `replicas` has a list for each partition, as in `1,2/2,3`. */
    private void create(String name, String replicas, int valueBytes, Map<String, String> settings) throws Exception {
        Map<Integer, List<Integer>> assignment = new HashMap<>();
        for (String list : replicas.split("/")) assignment.put(assignment.size(), ids(list));
        eventually(() -> admin.createTopics(List.of(new NewTopic(name, assignment).configs(settings))).all().get());
        TieredTopic topic = new TieredTopic(bootstrap, name, assignment.size(), valueBytes);
        topic.mayLoseItsStart = settings.containsKey("retention.bytes");
        topics.put(name, topic);
        configs.put(name, settings);
    }

    private void configure(TieredTopic topic, Map<String, String> settings) throws Exception {
        topic.mayLoseItsStart |= settings.containsKey("retention.bytes");
        configs.get(topic.name).putAll(settings);
        Collection<AlterConfigOp> changes = new ArrayList<>();
        settings.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic.name), changes)).all().get();
    }

    private void write(TieredTopic topic, long bytes) throws Exception {
        topic.writeWithPassingProducer();
        for (long written = 0; written < bytes; ) written += topic.writeRound();
    }

    /** Waits until nothing is left to copy or delete, and the leader's offsets agree with its files and the metadata topic. */
    private void settle(TieredTopic topic) throws Exception {
        for (TopicPartition partition : topic.partitions) eventually(() -> checkSettled(topic, partition));
    }

    private void checkSettled(TieredTopic topic, TopicPartition partition) throws Exception {
        TopicPartitionInfo info = describe(partition);
        long localRetention = Long.parseLong(configs.get(topic.name).get("local.retention.bytes"));
        for (Node replica : info.replicas()) {
            TreeMap<Long, Long> sizes = localSegments(replica.id(), partition);
            long afterFirst = sizes.values().stream().skip(1).mapToLong(size -> size).sum();
            check(afterFirst < localRetention, "node %d keeps more of %s than local retention allows: %s", replica.id(), partition, sizes);
        }
        TreeMap<Long, Long> local = localSegments(info.leader().id(), partition);
        long start = offset(partition, OffsetSpec.earliest());
        List<RemoteLogSegmentMetadata> copies = remote.now().stream()
            .filter(segment -> segment.topicIdPartition().topicPartition().equals(partition))
            .filter(segment -> segment.state() == RemoteLogSegmentState.COPY_SEGMENT_FINISHED)
            .sorted((one, other) -> Long.compare(one.startOffset(), other.startOffset())).toList();
        long pending = start;
        for (RemoteLogSegmentMetadata copy : copies) {
            check(copy.endOffset() >= start, "%s starts at %d, but %s is not deleted", partition, start, describe(copy));
            check(copy.startOffset() <= pending, "no remote segment of %s has the offsets from %d to %d", partition, pending, copy.startOffset());
            pending = Math.max(pending, copy.endOffset() + 1);
        }
        check(pending >= local.lastKey(), "%s is copied up to %d, and its active segment begins at %d", partition, pending, local.lastKey());
        check(local.firstKey() > start, "all of %s is local, so this shows nothing: %s", partition, local);
        List<Long> wanted = List.of(local.firstKey(), pending - 1, pending);
        List<Long> said = List.of(offset(partition, OffsetSpec.earliestLocal()), offset(partition, OffsetSpec.latestTiered()),
            offset(partition, OffsetSpec.earliestPendingUpload()));
        check(said.equals(wanted), "the offsets -4, -5 and -6 of %s are %s, and should be %s", partition, said, wanted);
        checkRetention(topic, partition, start, copies);
    }

    private void checkRetention(TieredTopic topic, TopicPartition partition, long start, List<RemoteLogSegmentMetadata> copies) {
        long retention = Long.parseLong(configs.get(topic.name).getOrDefault("retention.bytes", "-1"));
        if (retention < 0) return;
        long afterFirst = copies.stream().skip(1).mapToLong(RemoteLogSegmentMetadata::segmentSizeInBytes).sum();
        check(afterFirst <= retention, "%s has %d remote bytes after its first segment, with a retention of %d", partition, afterFirst, retention);
        // Headers count for retention too, and so do offsets that two leaders have copied.
        long kept = topic.bytesFrom(partition, start);
        check(start == 0 || kept >= retention / 2, "%s has kept only %d bytes, with a retention of %d", partition, kept, retention);
    }

    /** The sizes of a replica's segments by their base offsets. */
    private TreeMap<Long, Long> localSegments(int node, TopicPartition partition) throws Exception {
        TreeMap<Long, Long> sizes = new TreeMap<>();
        for (String dir : admin.describeLogDirs(List.of(node)).allDescriptions().get().get(node).keySet()) {
            File[] files = new File(dir, partition.toString()).listFiles((parent, name) -> name.matches("\\d{20}\\.log"));
            for (File file : files == null ? new File[0] : files) sizes.put(Long.valueOf(file.getName().substring(0, 20)), file.length());
        }
        check(!sizes.isEmpty(), "node %d has no segment of %s", node, partition);
        return sizes;
    }

    private long offset(TopicPartition partition, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
    }

    private TopicPartitionInfo describe(TopicPartition partition) throws Exception {
        TopicPartitionInfo info = admin.describeTopics(List.of(partition.topic())).allTopicNames().get().get(partition.topic())
            .partitions().get(partition.partition());
        check(info.leader() != null, "%s has no leader", partition);
        return info;
    }

    private static String describe(RemoteLogSegmentMetadata segment) {
        TopicPartition partition = segment.topicIdPartition().topicPartition();
        return String.format("%s,%s,%d,%020d-%s,%d,%s", partition.topic(), segment.topicIdPartition().topicId(), partition.partition(),
            segment.startOffset(), segment.remoteLogSegmentId().id(), segment.segmentSizeInBytes(), segment.state());
    }

    /** Id, epoch and last sequence number of each producer that the leaders know. */
    private List<String> producers(TieredTopic topic) throws Exception {
        List<String> producers = new ArrayList<>();
        admin.describeProducers(topic.partitions).all().get().forEach((partition, state) -> state.activeProducers().forEach(producer ->
            producers.add(partition + ":" + producer.producerId() + ":" + producer.producerEpoch() + ":" + producer.lastSequence())));
        return producers.stream().sorted().toList();
    }

    /** Gives all partitions these replicas, and makes the first their leader. */
    private void move(TieredTopic topic, List<Integer> replicas) throws Exception {
        for (TopicPartition partition : topic.partitions) {
            admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
            eventually(() -> {
                TopicPartitionInfo info = describe(partition);
                boolean isInSync = info.replicas().stream().map(Node::id).toList().equals(replicas) && info.isr().size() == replicas.size();
                check(isInSync, "%s is not in sync on %s: %s", partition, replicas, info);
                if (info.leader().id() != replicas.get(0)) admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).partitions().get();
                check(info.leader().id() == replicas.get(0), "%s is not led by node %d", partition, replicas.get(0));
            });
        }
    }

    /** Deletes the first quarter of each partition. */
    private void deleteRecords(TieredTopic topic) throws Exception {
        topic.mayLoseItsStart = true;
        for (TopicPartition partition : topic.partitions) {
            long before = topic.end(partition) / 4;
            admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(before))).all().get();
            long start = offset(partition, OffsetSpec.earliest());
            check(start == before, "%s starts at %d after the records before %d were deleted", partition, start, before);
        }
    }

    private void delete(TieredTopic topic) throws Exception {
        if (loads.containsKey(topic.name)) unload(topic);
        topics.remove(topic.name).close();
        admin.deleteTopics(List.of(topic.name)).all().get();
    }

    /** Starts a writer with this pace, and a reader that jumps around. */
    private void load(TieredTopic topic, long bytesPerSecond) {
        AtomicBoolean isOver = new AtomicBoolean();
        FutureTask<Void> writer = background(() -> {
            while (!isOver.get()) Thread.sleep(topic.writeRound() * 1000 / bytesPerSecond);
        });
        FutureTask<Void> reader = background(() -> {
            try (KafkaConsumer<byte[], byte[]> consumer = TieredTopic.consumer(bootstrap, true)) {
                for (Random choice = new Random(2); !isOver.get(); Thread.sleep(500)) topic.readSomewhere(consumer, true, choice);
            }
        });
        loads.put(topic.name, new Load(isOver, List.of(writer, reader)));
    }

    private static FutureTask<Void> background(Step step) {
        FutureTask<Void> task = new FutureTask<>(() -> {
            step.run();
            return null;
        });
        new Thread(task).start();
        return task;
    }

    private void unload(TieredTopic topic) throws Exception {
        Load load = loads.remove(topic.name);
        load.isOver().set(true);
        for (FutureTask<Void> task : load.tasks()) task.get();
    }

    /** Waits until each topic under load has new records, and the store a new segment. */
    private void progress() throws Exception {
        long since = System.currentTimeMillis();
        Map<TieredTopic, Long> before = new HashMap<>();
        loads.keySet().stream().map(topics::get).forEach(topic -> before.put(topic, topic.end(topic.partitions.get(0))));
        eventually(() -> {
            before.forEach((topic, end) -> check(topic.end(topic.partitions.get(0)) > end, "%s takes no records", topic.name));
            check(remote.now().stream().anyMatch(segment -> segment.state() == RemoteLogSegmentState.COPY_SEGMENT_FINISHED
                && segment.eventTimestampMs() > since), "no segment is copied");
        });
    }

    private static void eventually(Step step) throws Exception {
        for (Instant limit = Instant.now().plus(PATIENCE); ; Thread.sleep(200)) {
            try {
                step.run();
                return;
            } catch (ExecutionException | AssertionError failure) {
                if (Instant.now().isAfter(limit)) throw failure;
            }
        }
    }
}
