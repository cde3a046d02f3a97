import org.apache.kafka.tools.ProducerPerformance;

/** Runs kafka-producer-perf-test for each argument, whose lines are its command line. One JVM keeps the client's code compiled. */
public class PerfTests {
    public static void main(String[] commands) throws Exception {
        for (String command : commands) {
            ProducerPerformance.main(command.split("\n"));
        }
    }
}
