// Writes cases.json with Apache Avro. With org.apache.avro:avro:1.12.2 and its dependencies in JARS:
//
//   java -cp 'JARS/*' Generate.java > cases.json
//
// Each case has a schema, a value in Avro's JSON encoding, its binary encoding, and optionally the value as plain JSON.
import java.io.*;
import java.math.*;
import java.time.*;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.data.TimeConversions.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.avro.util.*;

public class Generate {
  static final GenericData DATA = new GenericData();
  static final List<String> LINES = new ArrayList<>();

  static Schema parse(String text) { return new Schema.Parser().parse(text.replace('\'', '"')); }

  static Schema logical(String type, String name) { return parse("{'type':'" + type + "','logicalType':'" + name + "'}"); }

  static String quote(Object o) { return "\"" + o + "\""; }

  static void add(Schema schema, Object value, String plain) throws IOException {
    var writer = new GenericDatumWriter<Object>(schema, DATA);
    var binary = new ByteArrayOutputStream();
    writer.write(value, EncoderFactory.get().directBinaryEncoder(binary, null));
    var json = new ByteArrayOutputStream();
    var encoder = EncoderFactory.get().jsonEncoder(schema, json);
    writer.write(value, encoder);
    encoder.flush();
    LINES.add("{\"schema\":" + schema + ",\"standard\":" + json.toString("UTF-8")
        + (plain == null ? "" : ",\"plain\":" + plain.replace('\'', '"'))
        + ",\"hex\":" + quote(HexFormat.of().formatHex(binary.toByteArray())) + "}");
  }

  public static void main(String[] args) throws IOException {
    for (Conversion<?> c : List.of(new Conversions.DecimalConversion(), new Conversions.BigDecimalConversion(),
        new Conversions.UUIDConversion(), new Conversions.DurationConversion(), new DateConversion(),
        new TimeMillisConversion(), new TimeMicrosConversion(), new TimestampMillisConversion(),
        new TimestampMicrosConversion(), new TimestampNanosConversion(), new LocalTimestampMillisConversion(),
        new LocalTimestampMicrosConversion(), new LocalTimestampNanosConversion())) {
      DATA.addLogicalTypeConversion(c);
    }
    Schema bytes = parse("{'type':'bytes','logicalType':'decimal','precision':38,'scale':2}");
    Schema fixed = parse("{'type':'fixed','name':'D','size':16,'logicalType':'decimal','precision':38,'scale':2}");
    for (String n : List.of("0", "-0.00", "12.34", "-12.34", "1.27", "1.28", "-1.28", "-1.29", "2.55", "-2.56", "0.01", "7",
        "1.500", "1.5e3", "125E-2", "125.94", "92233720368547758.08", "-999999999999999999999999999999999999.99")) {
      add(bytes, new BigDecimal(n).setScale(2), n);
      add(fixed, new BigDecimal(n).setScale(2), quote(n));
      add(logical("bytes", "big-decimal"), new BigDecimal(n), quote(n));
    }
    for (String text : List.of("2026-03-04T06:07:08.123456789Z", "2026-03-04T00:30:00+02:00", "1969-12-31T23:59:58Z")) {
      OffsetDateTime at = OffsetDateTime.parse(text);
      for (String unit : List.of("millis", "micros", "nanos")) {
        add(logical("long", "timestamp-" + unit), at.toInstant(), quote(text));
        add(logical("long", "local-timestamp-" + unit), at.toLocalDateTime(), quote(text));
        add(logical("long", "local-timestamp-" + unit), at.toLocalDateTime(), quote(text.replaceAll("Z|\\+.*", "")));
      }
      add(logical("int", "date"), LocalDate.ofInstant(at.toInstant(), ZoneOffset.UTC), quote(text));
      add(logical("int", "date"), at.toLocalDate(), quote(at.toLocalDate()));
      add(logical("int", "time-millis"), at.toLocalTime(), quote(text));
      add(logical("long", "time-micros"), at.toLocalTime(), quote(text.replaceAll(".*T|Z|\\+.*", "")));
    }
    add(logical("long", "timestamp-millis"), Instant.parse("1969-12-31T23:59:58.250Z"), "'1969-12-31T23:59:58.250Z'");
    UUID id = UUID.fromString("0b2f4c6e-8a9b-4cde-b012-3456789abcff");
    add(logical("string", "uuid"), id, quote(id));
    add(parse("{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}"), id, quote(id));
    add(parse("{'type':'fixed','name':'P','size':12,'logicalType':'duration'}"), TimePeriod.of(1, 2, 4000000000L),
        "{'days':2,'months':1,'milliseconds':4000000000}");
    for (double d : new double[] {Double.NaN, Double.POSITIVE_INFINITY, Double.NEGATIVE_INFINITY, -0.0, 0.1}) {
      add(parse("'double'"), d, null);
      add(parse("'float'"), (float) d, null);
    }
    add(parse("'string'"), "a\"\\\n\u00e9\ud83d\ude00", null);
    add(parse("'long'"), Long.MIN_VALUE, null);
    Schema union = parse("['null','long','string',{'type':'array','items':'int'}]");
    add(union, null, "null");
    add(union, 5L, "5");
    add(union, "x", "'x'");
    add(union, "x", "{'string':'x'}");
    add(union, List.of(1, 2), "[1,2]");

    Schema withDefaults = parse("{'type':'record','name':'R','fields':[{'name':'b','type':'bytes','default':'\\u00ff'},"
        + "{'name':'d','type':" + bytes + ",'default':'12'},{'name':'u','type':['string','null'],'default':'x'},"
        + "{'name':'m','type':{'type':'map','values':'int'},'default':{'k':1}}]}");
    add(withDefaults, new GenericRecordBuilder(withDefaults).build(), "{}");

    Schema all = parse("{'type':'record','name':'a.All','fields':[{'name':'v','type':{'type':'array','items':['null',"
        + "'boolean','int','long','float','double','bytes','string',{'type':'enum','name':'E','symbols':['x','y']},"
        + "{'type':'fixed','name':'b.F','size':3},{'type':'map','values':['null','E','b.F']},"
        + "{'type':'record','name':'In','fields':[{'name':'s','type':'string'},{'name':'n','type':['null','int']}]}]}}]}");
    for (Object value : new RandomData(all, 30, 1)) {
      add(all, value, null);
    }
    System.out.write(("[\n" + String.join(",\n", LINES) + "\n]\n").getBytes("UTF-8"));
    System.out.flush();
  }
}
