import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;

// Reads lines of schemas that are separated by tabs, of which the last may use the types of the others. Prints what
// Apache Avro makes of the last, or "invalid"; see oracle_text_test.go.
public class Print {
    public static void main(String[] args) throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in));
        var out = new StringBuilder();
        for (String line; (line = in.readLine()) != null; ) {
            out.append(print(line.split("\t"))).append('\n');
        }
        System.out.print(out);
    }

    static String print(String[] texts) {
        try {
            var parser = new Schema.Parser().setValidateDefaults(false);
            Schema last = null;
            for (String text : texts) {
                last = parser.parse(text);
            }
            return last.toString();
        } catch (RuntimeException e) {
            return "invalid";
        }
    }
}
