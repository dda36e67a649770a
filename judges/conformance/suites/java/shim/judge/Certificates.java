package judge;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.Collectors;

import org.apache.kafka.common.config.types.Password;

/** The TLS settings of all clusters in this process. Only Kafka 4.4 has the class that creates them, and tests that need them. */
final class Certificates {
    static final Map<String, String> NODE;
    static final Map<String, String> CLIENT;

    static {
        try {
            Object manager = Class.forName("org.apache.kafka.common.test.SslManager").getConstructor().newInstance();
            NODE = settings(manager, "createSslConfig");
            CLIENT = settings(manager, "createClientSslConfig");
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("a listener with TLS needs the jars of Kafka 4.4", e);
        }
    }

    private Certificates() {
    }

    private static Map<String, String> settings(Object manager, String method) throws ReflectiveOperationException {
        Map<String, String> settings = new TreeMap<>();
        ((Map<?, ?>) manager.getClass().getMethod(method).invoke(manager)).forEach((key, value) -> settings.put(key.toString(), text(value)));
        return settings;
    }

    private static String text(Object value) {
        if (value instanceof Password password) return password.value();
        if (value instanceof List<?> items) return items.stream().map(Object::toString).collect(Collectors.joining(","));
        return value.toString();
    }
}
