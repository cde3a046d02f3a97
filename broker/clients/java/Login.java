import java.io.FileInputStream;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Login CONFIG TOPIC MILLISECONDS: connects with the configuration and produces for that long, at least one record. */
public class Login {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        try (FileInputStream in = new FileInputStream(args[0])) {
            p.load(in);
        }
        p.put("max.block.ms", "30000");
        p.put("delivery.timeout.ms", "30000");
        p.put("request.timeout.ms", "5000");
        long end = 0;
        int n = 0;
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
            do {
                producer.send(new ProducerRecord<>(args[1], "java")).get();
                if (n++ == 0) {
                    end = System.nanoTime() + Long.parseLong(args[2]) * 1_000_000;
                }
            } while (System.nanoTime() < end);
            System.out.println("in " + n);
        } catch (ExecutionException | RuntimeException e) {
            Throwable why = e;
            while (why.getCause() != null && (why instanceof ExecutionException || why instanceof KafkaException && why.getClass() == KafkaException.class)) {
                why = why.getCause();
            }
            System.out.println("out " + why.getClass().getSimpleName() + ": " + why.getMessage());
        }
    }
}
