package judge;

import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

import kafka.server.KafkaBroker;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InterruptException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorage;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageEvent;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageEvent.EventType;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageListener;
import org.apache.kafka.server.log.remote.storage.LocalTieredStorageSnapshot;
import org.apache.kafka.server.log.remote.storage.RemoteLogMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadataUpdate;

import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * Tiered storage for tests that watch each broker's LocalTieredStorage. They get one that has the nodes' folder, and whose events of
 * copies and deletions come from the metadata topic. Reads of the store cannot be seen from outside, so they are not counted.
 */
public final class Tiers {
    private static final String MANAGER = "remote.log.storage.manager.class.name";
    private static final String METADATA_MANAGER = "remote.log.metadata.manager.class.name";
    private static final String TOPIC = "__remote_log_metadata";
    private static final String TESTS = "org.apache.kafka.tiered.storage.";
    private static final String CRUD_TEST = "org.apache.kafka.admin.RemoteTopicCrudTest";

    private final Map<Integer, LocalTieredStorage> storages = new TreeMap<>();
    private final Map<RemoteLogSegmentId, RemoteLogSegmentMetadata> segments = new HashMap<>();
    private final Thread watcher;
    /** Ottla leaves the segments of a deleted topic to a leader of the metadata topic, so that test must not ask who deletes. */
    private final boolean creditsWriter;
    private int events;

    Tiers(ExternalCluster cluster, String test) {
        creditsWriter = test.startsWith("DeleteTopicTest.");
        for (int id : cluster.brokerIds()) {
            Map<String, String> properties = cluster.properties(id);
            storages.put(id, new LocalTieredStorage());
            storages.get(id).configure(Map.of("broker.id", id, "dir", properties.get(folderKey(properties))));
        }
        watcher = new Thread(() -> watch(cluster.bootstrapServers()), "tiers");
        watcher.setDaemon(true);
        watcher.start();
    }

    void close() {
        watcher.interrupt();
    }

    static boolean isTiered(Map<String, String> properties) {
        return properties.containsKey(MANAGER);
    }

    /** Whether `configure` replaces the class that this key names. */
    static boolean replaces(String key) {
        return key.equals(MANAGER) || key.equals(METADATA_MANAGER);
    }

    /** Gives a node a folder and the metadata topic, also if the test has managers that do nothing. */
    static void configure(Map<String, String> properties, Path folder, String listener) {
        properties.put(MANAGER, LocalTieredStorage.class.getName());
        properties.putIfAbsent(folderKey(properties), folder.toString());
        properties.putIfAbsent("remote.log.metadata.manager.listener.name", listener);
        if (properties.getOrDefault(METADATA_MANAGER, "").contains("NoOp")) {
            properties.remove(METADATA_MANAGER);
            properties.put("rlmm.config.remote.log.metadata.topic.replication.factor", "1");
            properties.put("rlmm.config.remote.log.metadata.topic.num.partitions", "1");
        }
        // Apache Kafka deletes objects at once, and the tests wait only seconds.
        properties.put("ottla.remote.delete.delay.ms", "100");
    }

    private static String folderKey(Map<String, String> properties) {
        return properties.getOrDefault("remote.log.storage.manager.impl.prefix", "rsm.config.") + "dir";
    }

    private void watch(String bootstrap) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest",
            "allow.auto.create.topics", false, "reconnect.backoff.max.ms", 100, "retry.backoff.max.ms", 100);
        RemoteLogMetadataSerde serde = new RemoteLogMetadataSerde();
        try (Consumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            while (consumer.assignment().isEmpty()) {
                Thread.sleep(100);
                consumer.assign(consumer.partitionsFor(TOPIC).stream().map(info -> new TopicPartition(TOPIC, info.partition())).toList());
            }
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) announce(serde.deserialize(record.value()));
            }
        } catch (InterruptedException | InterruptException e) {
            // The test is over.
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    private void announce(RemoteLogMetadata record) throws ReflectiveOperationException {
        if (record instanceof RemoteLogSegmentMetadata segment) segments.put(segment.remoteLogSegmentId(), segment);
        if (!(record instanceof RemoteLogSegmentMetadataUpdate update)) return;
        RemoteLogSegmentId id = update.remoteLogSegmentId();
        RemoteLogSegmentMetadata segment = segments.get(id);
        EventType type = switch (update.state()) {
            case COPY_SEGMENT_FINISHED -> EventType.COPY_SEGMENT;
            case DELETE_SEGMENT_FINISHED -> EventType.DELETE_SEGMENT;
            default -> null;
        };
        if (type == null || segment == null) return;
        if (type == EventType.DELETE_SEGMENT) segments.remove(id);
        int broker = creditsWriter ? segment.brokerId() : update.brokerId();
        Field listeners = LocalTieredStorage.class.getDeclaredField("storageListeners");
        listeners.setAccessible(true);
        ((LocalTieredStorageListener) listeners.get(storages.get(broker)))
            .onStorageEvent(LocalTieredStorageEvent.newBuilder(broker, type, events++, id).withMetadata(segment).build());
    }

    // ---- what replaces the methods that look into brokers ----

    /** Changes the classes that a test needs, before they are loaded. */
    static void install(String test) throws Exception {
        ClassPool pool = ClassPool.getDefault();
        if (test.startsWith(CRUD_TEST)) {
            CtClass crud = pool.get(CRUD_TEST);
            crud.getDeclaredMethod("verifyRemoteLogTopicConfigs").setBody("judge.Tiers.expectConfig(testTopicName, $1);");
            define(crud, CRUD_TEST + "$MyRemoteStorageManager");
        }
        if (!test.startsWith(TESTS)) return;
        CtClass context = pool.get(TESTS + "TieredStorageTestContext");
        context.getMethod("remoteStorageManagers", "(Ljava/util/Collection;)Ljava/util/List;").setBody("return judge.Tiers.storages($1);");
        context.getDeclaredMethod("takeTieredStorageSnapshot").setBody("return judge.Tiers.snapshot();");
        define(context, TESTS + "TieredStorageTestAction");
        change("ExpectLeaderEpochCheckpointAction",
            action -> action.setBody("judge.Tiers.expectFirstEpoch(brokerId, partition, beginEpoch, startOffset);"));
        // Ottla creates the metadata topic only after the first tiered topic.
        change("ExpectUserTopicMappedToMetadataPartitionsAction", action -> action.insertBefore("judge.Tiers.awaitMetadataTopic();"));
        change("ConsumeAction", action -> action.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                // -1 is the tests' word for any number of reads.
                if (call.getClassName().endsWith("FetchCountAndOp") && call.getMethodName().equals("count")) call.replace("$_ = -1;");
            }
        }));
    }

    private interface Change {
        void apply(CtMethod action) throws CannotCompileException;
    }

    private static void change(String action, Change change) throws Exception {
        CtClass changed = ClassPool.getDefault().get(TESTS + "actions." + action);
        change.apply(changed.getDeclaredMethod("doExecute"));
        define(changed, TESTS + "actions.StopBrokerAction");
    }

    /** Loads a changed class into the package of another one. */
    private static void define(CtClass changed, String neighbour) throws Exception {
        changed.toClass(Class.forName(neighbour, false, Tiers.class.getClassLoader()));
    }

    public static List<LocalTieredStorage> storages(Collection<KafkaBroker> brokers) {
        Tiers tiers = Hooks.current.tiers();
        return brokers.stream().map(broker -> tiers.storages.get(broker.config().brokerId())).toList();
    }

    /** Lists the folder, again if it has met a segment with only some of its files. */
    public static LocalTieredStorageSnapshot snapshot() throws InterruptedException {
        LocalTieredStorage any = Hooks.current.tiers().storages.values().iterator().next();
        for (int attempt = 1; ; attempt++, Thread.sleep(100)) {
            try {
                return LocalTieredStorageSnapshot.takeSnapshot(any);
            } catch (IllegalStateException e) {
                if (attempt == 50) throw e;
            }
        }
    }

    public static void awaitMetadataTopic() throws InterruptedException {
        ExternalCluster cluster = Hooks.current;
        for (int id : cluster.brokerIds())
            ExternalCluster.poll(30, TOPIC + " is not there", () -> cluster.metadata(id, List.of(TOPIC)).errors().isEmpty());
    }

    /** Reads the checkpoint file as a node does at its start, which drops what is below the log start offset. */
    public static void expectFirstEpoch(Integer broker, TopicPartition partition, Integer epoch, Long offset) throws InterruptedException {
        try (Admin admin = Hooks.current.admin()) {
            ExternalCluster.poll(5, partition + " on broker " + broker + " does not begin with epoch " + epoch + " at " + offset, () -> {
                long start = admin.listOffsets(Map.of(partition, OffsetSpec.earliest())).partitionResult(partition).get().offset();
                Integer first = null;
                for (String dir : Hooks.current.properties(broker).get("log.dirs").split(",")) {
                    Path file = Path.of(dir, partition.toString(), "leader-epoch-checkpoint");
                    if (!Files.exists(file)) continue;
                    for (String line : Files.readAllLines(file)) {
                        String[] entry = line.split(" ");
                        if (entry.length == 2 && Long.parseLong(entry[1]) <= start) first = Integer.valueOf(entry[0]);
                    }
                }
                return start == offset && epoch.equals(first);
            });
        }
    }

    public static void expectConfig(String topic, Map<String, String> wanted) throws InterruptedException {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        try (Admin admin = Hooks.current.admin()) {
            ExternalCluster.poll(15, topic + " does not have " + wanted, () -> {
                Config config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
                return wanted.entrySet().stream().allMatch(entry -> entry.getValue().equals(config.get(entry.getKey()).value()));
            });
        }
    }
}
