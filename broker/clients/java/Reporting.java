import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs producers on command, and prints their delivery reports: Reporting ADDRESSES. reporting_test.go has the protocol. */
class Reporting {
    static final Map<String, KafkaProducer<String, String>> producers = new ConcurrentHashMap<>();
    static String addresses;

    public static void main(String[] args) {
        addresses = args[0];
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> new Thread(() -> run(line.split(" "))).start());
        Runtime.getRuntime().halt(0);
    }

    static void run(String[] command) {
        String name = command[0];
        try {
            send(name, command[1], Integer.parseInt(command[2]), Integer.parseInt(command[3]), Integer.parseInt(command[4]));
        } catch (Exception e) {
            System.out.println("error " + name + " " + e);
        }
        if (!Boolean.parseBoolean(command[5])) {
            producers.remove(name).close();
        }
        System.out.println("done " + name);
    }

    static void send(String name, String topic, int partitions, int first, int count) throws InterruptedException {
        boolean transactional = name.endsWith("-txn");
        KafkaProducer<String, String> producer = producers.get(name);
        if (producer == null) {
            Properties p = new Properties();
            p.put("bootstrap.servers", addresses);
            if (transactional) {
                p.put("transactional.id", name);
            }
            producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
            producers.put(name, producer);
            if (transactional) {
                producer.initTransactions();
            }
        }
        if (transactional) {
            producer.beginTransaction();
        }
        StringBuilder all = new StringBuilder();
        for (int n = first; n < first + count; n++) {
            String value = name + " " + n;
            all.append(" ").append(n);
            producer.send(new ProducerRecord<>(topic, n % partitions, null, value), (metadata, e) -> {
                if (e != null) {
                    System.out.println("error " + name + " " + e);
                } else if (!transactional) {
                    System.out.println("ack " + value);
                }
            });
            Thread.sleep(20);
        }
        if (!transactional) {
            producer.flush();
            return;
        }
        try {
            producer.commitTransaction();
        } catch (KafkaException e) {
            producer.abortTransaction();
            throw e;
        }
        System.out.println("ack " + name + all);
    }
}
