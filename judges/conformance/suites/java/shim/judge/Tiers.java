package judge;

import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

import kafka.server.KafkaBroker;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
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
    private int events;

    Tiers(ExternalCluster cluster) {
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
        Field listeners = LocalTieredStorage.class.getDeclaredField("storageListeners");
        listeners.setAccessible(true);
        ((LocalTieredStorageListener) listeners.get(storages.get(update.brokerId())))
            .onStorageEvent(LocalTieredStorageEvent.newBuilder(update.brokerId(), type, events++, id).withMetadata(segment).build());
    }

    // ---- what replaces the methods that look into brokers ----

    /** Changes the classes that a test needs, before they are loaded. */
    static void install(String test) throws Exception {
        if (test.startsWith(TESTS)) {
            replace(TESTS + "TieredStorageTestContext", "remoteStorageManagers", "(Ljava/util/Collection;)Ljava/util/List;",
                "return judge.Tiers.storages($1);", TESTS + "TieredStorageTestAction");
            replace(TESTS + "actions.ExpectLeaderEpochCheckpointAction", "doExecute", "(L" + TESTS.replace('.', '/') + "TieredStorageTestContext;)V",
                "judge.Tiers.expectFirstEpoch(brokerId, partition, beginEpoch, startOffset);", TESTS + "actions.StopBrokerAction");
            CtClass consume = ClassPool.getDefault().get(TESTS + "actions.ConsumeAction");
            consume.getDeclaredMethod("doExecute").instrument(new ExprEditor() {
                @Override
                public void edit(MethodCall call) throws CannotCompileException {
                    // -1 is the tests' word for any number of reads.
                    if (call.getClassName().endsWith("FetchCountAndOp") && call.getMethodName().equals("count")) call.replace("$_ = -1;");
                }
            });
            define(consume, TESTS + "actions.StopBrokerAction");
        } else if (test.startsWith(CRUD_TEST)) {
            replace(CRUD_TEST, "verifyRemoteLogTopicConfigs", "(Ljava/util/Map;)V", "judge.Tiers.expectConfig(testTopicName, $1);",
                CRUD_TEST + "$MyRemoteStorageManager");
        }
    }

    private static void replace(String name, String method, String signature, String body, String neighbour) throws Exception {
        CtClass changed = ClassPool.getDefault().get(name);
        changed.getMethod(method, signature).setBody("{ " + body + " }");
        define(changed, neighbour);
    }

    /** Loads a changed class into the package of another one. */
    private static void define(CtClass changed, String neighbour) throws Exception {
        changed.toClass(Class.forName(neighbour, false, Tiers.class.getClassLoader()));
    }

    public static List<LocalTieredStorage> storages(Collection<KafkaBroker> brokers) {
        Tiers tiers = Hooks.current.tiers();
        return brokers.stream().map(broker -> tiers.storages.get(broker.config().brokerId())).toList();
    }

    /** Reads the checkpoint file, whose entries begin in its third line. */
    public static void expectFirstEpoch(Integer broker, TopicPartition partition, Integer epoch, Long offset) throws InterruptedException {
        String wanted = epoch + " " + offset;
        ExternalCluster.poll(5, "the first leader epoch of " + partition + " on broker " + broker + " is not " + wanted, () -> {
            for (String dir : Hooks.current.properties(broker).get("log.dirs").split(",")) {
                Path file = Path.of(dir, partition.toString(), "leader-epoch-checkpoint");
                if (Files.exists(file) && Files.readAllLines(file).get(2).equals(wanted)) return true;
            }
            return false;
        });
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
