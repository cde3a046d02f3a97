import java.io.FileInputStream;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** Sends a record and reads it back: Hello FILE.properties TOPIC. The file has the connection settings. */
class Hello {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        try (FileInputStream in = new FileInputStream(args[0])) {
            p.load(in);
        }
        for (String kind : List.of("key", "value")) {
            p.put(kind + ".serializer", "org.apache.kafka.common.serialization.StringSerializer");
            p.put(kind + ".deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        }
        String timeout = System.getenv().getOrDefault("TIMEOUT_MS", "60000");
        for (String limit : List.of("max.block.ms", "delivery.timeout.ms", "default.api.timeout.ms")) {
            p.put(limit, timeout);
        }
        p.put("request.timeout.ms", "5000");
        p.put("linger.ms", "0");
        try {
            try (KafkaProducer<String, String> producer = new KafkaProducer<>(p)) {
                producer.send(new ProducerRecord<>(args[1], "hello")).get();
            }
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(p)) {
                List<TopicPartition> all = List.of(new TopicPartition(args[1], 0));
                consumer.assign(all);
                consumer.seekToBeginning(all);
                for (long until = System.nanoTime() + 60_000_000_000L; System.nanoTime() < until;) {
                    for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofSeconds(1))) {
                        if (r.value().equals("hello")) {
                            System.out.println("pass");
                            System.exit(0);
                        }
                    }
                }
            }
            throw new IllegalStateException("nothing came back");
        } catch (Exception | Error e) {
            StringBuilder why = new StringBuilder("fail");
            for (Throwable t = e; t != null; t = t.getCause()) {
                why.append('\t').append(t.getClass().getSimpleName()).append(": ").append(t.getMessage());
            }
            System.out.println(why);
            System.exit(1);
        }
    }
}
