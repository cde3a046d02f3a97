import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * Runs an idempotent and a transactional producer until it is killed: Moving ADDRESSES NAME. It replaces a producer only when that is unusable.
 * switch_producers_test.go describes what it prints.
 */
class Moving {
    interface Step {
        void take(KafkaProducer<String, String> producer, String value, int n) throws Exception;
    }

    public static void main(String[] args) {
        Properties plain = new Properties();
        plain.put("bootstrap.servers", args[0]);
        plain.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        plain.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        plain.put("metadata.max.age.ms", "2000");
        Properties transactional = (Properties) plain.clone();
        transactional.put("transactional.id", args[1]);
        transactional.put("transaction.timeout.ms", "3000");
        new Thread(() -> run(plain, args[1] + "-events", Moving::send)).start();
        run(transactional, args[1] + "-ledger", Moving::transact);
    }

    static void run(Properties settings, String name, Step step) {
        for (int n = 0;;) {
            KafkaProducer<String, String> producer = new KafkaProducer<>(settings);
            try {
                if (settings.containsKey("transactional.id")) {
                    producer.initTransactions();
                }
                while (true) {
                    step.take(producer, name + "-" + ++n, n);
                    Thread.sleep(50);
                }
            } catch (Exception e) {
                System.out.println("restart " + name + " " + e + ", caused by " + e.getCause());
                producer.close(java.time.Duration.ZERO);
            }
        }
    }

    static void send(KafkaProducer<String, String> producer, String value, int n) {
        producer.send(new ProducerRecord<>("events", value, value), (m, e) -> System.out.println(e == null ? "ack " + value : "error " + value + " " + e));
    }

    static void transact(KafkaProducer<String, String> producer, String value, int n) {
        producer.beginTransaction();
        try {
            for (int partition = 0; partition < 2; partition++) {
                producer.send(new ProducerRecord<>("ledger", partition, value, value + "." + partition));
                producer.flush();
            }
            if (n % 4 != 0) {
                producer.commitTransaction();
                System.out.println("ack " + value + ".0 " + value + ".1");
                return;
            }
            System.out.println("abort " + value + ".0 " + value + ".1");
        } catch (RuntimeException e) {
            System.out.println("error " + value + " " + e);
        }
        producer.abortTransaction();
    }
}
