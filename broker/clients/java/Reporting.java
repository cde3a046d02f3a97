import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs producers and consumers on command, and prints what they report: Reporting ADDRESSES. reporting_test.go has the protocol. */
class Reporting {
    static final Map<String, KafkaProducer<String, String>> producers = new ConcurrentHashMap<>();
    static final Map<String, KafkaConsumer<String, String>> consumers = new ConcurrentHashMap<>();
    static String addresses;

    public static void main(String[] args) {
        addresses = args[0];
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> new Thread(() -> run(line.split(" "))).start());
        Runtime.getRuntime().halt(0);
    }

    static void run(String[] command) {
        String name = command[1];
        try {
            switch (command[0]) {
                case "send" -> send(name, command[2], Integer.parseInt(command[3]), Integer.parseInt(command[4]), Integer.parseInt(command[5]));
                case "consume" -> consume(name, List.of(command[2].split(",")));
                default -> close(name);
            }
        } catch (Exception e) {
            reportError(name, e);
        }
        System.out.println("done " + name);
    }

    static void reportError(String name, Throwable e) {
        while (e.getCause() != null) {
            e = e.getCause();
        }
        System.out.println("error " + name + " " + e.getClass().getSimpleName() + " " + e.getMessage());
    }

    static Properties properties(String name) {
        Properties p = new Properties();
        p.put("bootstrap.servers", addresses);
        p.put("client.id", name);
        return p;
    }

    static void close(String name) {
        if (producers.containsKey(name)) {
            producers.remove(name).close(Duration.ZERO);
        }
        if (consumers.containsKey(name)) {
            consumers.remove(name).wakeup();
        }
    }

    static void consume(String name, List<String> topics) {
        Properties p = properties(name);
        p.put("group.id", name);
        p.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumers.put(name, consumer);
            consumer.subscribe(topics);
            while (true) {
                try {
                    for (var r : consumer.poll(Duration.ofSeconds(1))) {
                        System.out.println("record " + name + " " + r.topic() + " " + r.partition() + " " + r.value());
                    }
                } catch (WakeupException e) {
                    return;
                } catch (KafkaException e) {
                    reportError(name, e);
                }
            }
        }
    }

    static void send(String name, String topic, int partitions, int first, int count) throws InterruptedException {
        boolean transactional = name.endsWith("-txn");
        KafkaProducer<String, String> producer = producers.get(name);
        if (producer == null) {
            Properties p = properties(name);
            p.put("max.block.ms", 300_000);
            p.put("enable.idempotence", !name.endsWith("-plain"));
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
                    reportError(name, e);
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
