import java.io.FileInputStream;
import java.util.Properties;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTopicsOptions;

/** Lists the topics with each properties file, and prints a line for each: "ok", or the error. */
class Connect {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties p = new Properties();
            try (FileInputStream in = new FileInputStream(file)) {
                p.load(in);
            }
            try (Admin admin = Admin.create(p)) {
                admin.listTopics(new ListTopicsOptions().timeoutMs(30_000)).names().get();
                System.out.println("result ok");
            } catch (Exception e) {
                Throwable cause = e;
                while (cause.getCause() != null) {
                    cause = cause.getCause();
                }
                System.out.println("result " + cause.toString().replace('\n', ' '));
            }
        }
    }
}
