import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;

/** A Kafka Streams application that turns orders into invoices. application_kafka_test.go describes its arguments. */
public class Billing extends ContextualProcessor<String, String, String, String> {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static String version;
    private static long capacity, count, due = System.nanoTime();

    @Override
    public void process(Record<String, String> record) {
        // The application makes up for short pauses, so that commits do not lower its capacity.
        due = Math.max(due, System.nanoTime() - 400_000_000) + 1_000_000_000 / capacity;
        LockSupport.parkNanos(due - System.nanoTime());
        boolean affected = ++count % 1000 == 500;
        if (version.equals("stops-committing") && count < 500 && count % 50 == 0) {
            context().commit();
        }
        if (affected && version.equals("drops")) {
            return;
        }
        try {
            JsonNode order = JSON.readTree(record.value());
            long total = order.get("amount").asLong() + (affected && version.equals("wrong") ? 1 : 0);
            context().forward(record.withValue(JSON.createObjectNode().put("order", order.get("id").asText()).put("total", total).toString()));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    public static void main(String[] args) {
        String name = args[1];
        version = args[2];
        capacity = Long.parseLong(args[3]);
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("application.id", name);
        config.put("group.instance.id", name);
        config.put("max.poll.records", "20");
        switch (version) {
            case "duplicates" -> config.put("commit.interval.ms", "10000");
            case "stops-committing" -> config.put("commit.interval.ms", "3600000");
            case "exactly-once" -> {
                config.put("processing.guarantee", "exactly_once_v2");
                config.put("commit.interval.ms", "500");
            }
            default -> config.put("commit.interval.ms", "1000");
        }
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(name + "-in", Consumed.with(Serdes.String(), Serdes.String()))
            .process(Billing::new)
            .to(name + "-out", Produced.with(Serdes.String(), Serdes.String()));
        new KafkaStreams(builder.build(), config).start();
    }
}
