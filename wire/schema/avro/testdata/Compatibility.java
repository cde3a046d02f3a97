import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.SchemaCompatibility.SchemaCompatibilityType;

// Reads lines of "reader TAB writer", and prints Apache Avro's verdict on each; see oracle_test.go.
public class Compatibility {
    public static void main(String[] args) throws Exception {
        var in = new BufferedReader(new InputStreamReader(System.in));
        var out = new StringBuilder();
        for (String line; (line = in.readLine()) != null; ) {
            out.append(verdict(line.split("\t"))).append('\n');
        }
        System.out.print(out);
    }

    static String verdict(String[] pair) {
        Schema reader, writer;
        try {
            reader = new Schema.Parser().setValidateDefaults(false).parse(pair[0]);
            writer = new Schema.Parser().setValidateDefaults(false).parse(pair[1]);
        } catch (RuntimeException e) {
            return "invalid";
        }
        try {
            var type = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
            return type == SchemaCompatibilityType.COMPATIBLE ? "compatible" : "incompatible";
        } catch (RuntimeException e) { // a field's name and aliases match several of the writer's fields
            return "ambiguous";
        }
    }
}
