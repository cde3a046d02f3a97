import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.server.config.*;
import org.apache.kafka.storage.internals.log.LogConfig;

/**
 * Prints Kafka's setting definitions, for the tables in broker/internal/config.
 *
 * <pre>
 *   java -cp 'bin/clients/kafka-4/*' broker/clients/java/Settings.java values    which values each topic setting takes: testdata/topic-values.tsv
 *   java -cp 'bin/clients/kafka-4/*' broker/clients/java/Settings.java broker    name, type, default, limits, how it may change: one line a setting
 * </pre>
 */
public class Settings {
    static final String[] CANDIDATES = {
        "", "-131073", "-131072", "-3", "-2", "-1", "0", "1", "3", "4", "9", "10", "13", "14", "17", "18", "22", "23", "1048575", "1048576",
        "2147483647", "2147483648", "9223372036854775807", "9223372036854775808", "0.5", "1.5", "1e3", "+5", " 5 ", "NaN", "true", "FALSE", "yes",
        "delete", "compact", "compact,delete", "delete, compact", "compact,compact", "delete,", "none", "Delete", "producer", "uncompressed", "zstd",
        "ZSTD", "CreateTime", "createtime", "LogAppendTime", "*", "1:1", "1:1,2:2", "1:x", "1:1,*"};

    public static void main(String[] args) {
        if (args[0].equals("values")) {
            values();
        } else {
            broker();
        }
    }

    static void values() {
        System.out.println("candidates\t" + quoted(Arrays.asList(CANDIDATES)));
        for (String name : new TreeSet<>(LogConfig.nonInternalConfigNames())) {
            List<String> taken = new ArrayList<>();
            for (String value : CANDIDATES) {
                try {
                    LogConfig.validate(new HashMap<>(), new HashMap<>(Map.of(name, value)), new HashMap<>(), false);
                    taken.add(value);
                } catch (RuntimeException e) {
                    // rejected: omit it
                }
            }
            System.out.println(name + "\t" + quoted(taken));
        }
    }

    static String quoted(List<String> values) {
        StringJoiner out = new StringJoiner(" ");
        values.forEach(v -> out.add('"' + v + '"'));
        return out.toString();
    }

    static void broker() {
        Map<String, String> modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
        for (ConfigDef.ConfigKey key : new TreeMap<>(AbstractKafkaConfig.CONFIG_DEF.configKeys()).values()) {
            if (!key.internalConfig) {
                String usual = key.defaultValue == null || !key.hasDefault() ? "null" : ConfigDef.convertToString(key.defaultValue, key.type);
                System.out.println(String.join("\t", key.name, key.type.name().toLowerCase(), key.importance.name().toLowerCase(),
                    modes.getOrDefault(key.name, "read-only"), usual, limits(key)));
            }
        }
    }

    /** A validator's description, as LO..HI with an absent bound omitted, or as WORD|WORD. */
    static String limits(ConfigDef.ConfigKey key) {
        String text = key.validator == null ? "" : key.validator.toString();
        if (text.matches("\\[.*\\.\\.\\..*\\]")) {
            return text.replaceAll("[\\[\\]]", "").replaceAll(",?\\.\\.\\.,?", "..");
        }
        if (text.matches("\\[.+\\]")) {
            return text.replaceAll("[\\[\\]]", "").replace(", ", "|");
        }
        return "";
    }
}
