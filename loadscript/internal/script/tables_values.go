package script

import (
	"fmt"
	"math"
	"slices"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

const forValue = "a generator, for a value, key or header, or inside another generator"

// valueTables define value generators and key distributions.
var valueTables = []*Builtin{
	{
		Name: "gen.bytes", Since: since, Max: 1, Returns: forValue, build: buildBytes,
		Doc: "Random bytes of a fixed or varying size.", Example: `gen.bytes("1KiB", compressible = 0.5)`,
		Params: []Param{
			{Name: "size", Type: typeSizes, Doc: "size of each value, or sizes.…"},
			{Name: "compressible", Type: typePercent, Default: starlark.Float(0),
				Doc: "compressible fraction of the value: 0.0 is random, 1.0 is constant", Example: "0.5"},
		},
	},
	{
		Name: "gen.text", Since: since, Max: 1, Returns: forValue, build: buildText,
		Doc: "English-like words that compress like real text.", Example: `gen.text("300B")`,
		Params: []Param{{Name: "size", Type: typeSizes, Doc: "size of each text, or sizes.…", Example: `"300B"`}},
	},
	{
		Name: "gen.json", Since: since, Max: 1, Returns: forValue, build: buildJSON,
		Doc: "JSON objects and arrays, with fields in the given order. Any value can be a generator. With size, a gen.filler() " +
			"pads the document to that size; if there is none, a field named filler is added.",
		Example: `gen.json({"id": gen.seq(), "at": gen.now(), "country": gen.pick(["de", "fr", "jp"]), "items": [gen.int(1, 9)]}, size = "1KiB")`,
		Params: []Param{
			{Name: "members", Type: typeJSONTree, Doc: "an object as a dict, or an array as a list", Example: `{"id": gen.seq()}`},
			{Name: "size", Type: optional(typeSizes), Default: starlark.None, Doc: "total size; None: no padding"},
		},
	},
	{
		Name: "gen.template", Since: since, Max: 2, Returns: forValue, build: buildTemplate,
		Doc: "Text with placeholders. {{name}} is replaced by the value of that name; {{seq}}, {{uuid}} and {{now}} are built in. " +
			"If the text is a JSON object or array, a value inside one of its strings is escaped. " +
			"So is each value of a .xml or .csv file, except the text of a template inside XML, which is markup.",
		Example: `gen.template("{{seq}},{{now}},{{country}}", {"country": gen.pick(["de", "fr", "jp"])})`,
		Params: []Param{
			{Name: "text", Type: optional(typeString), Default: starlark.None, Doc: "the template; None: read file", Example: `"{{seq}},{{now}}"`},
			{Name: "values", Type: typeNamedValues, Default: starlark.NewDict(0), Doc: "generators or constants by name",
				Example: `{"country": gen.pick(["de", "fr"])}`},
			{Name: "size", Type: optional(typeSizes), Default: starlark.None,
				Doc: "total size, reached by padding a gen.filler(); None: no padding"},
			{Name: "file", Type: optional(typeString), Default: starlark.None, Since: "0.9", Example: `"lib/order.xml"`,
				Doc: "a text file that holds the template, relative to the script's directory; it keeps its line endings, except for a final LF or CRLF"},
		},
	},
	{
		Name: "gen.file", Since: since, Max: 1, Returns: forValue, build: buildFile,
		Doc: `Cycles through the records of a file. Inside JSON, they are strings unless all are JSON objects or arrays; rows["name"] is a field of the current one. ` +
			"rows[keys.zipf(500)] chooses among the first 500 records instead, by any of keys.… or by gen.int. " +
			"Records are its non-empty lines, the array elements or documents of a multi-line JSON file (each compacted to one line), " +
			"or the rows of a .csv or .tsv file. UTF-16 with a byte-order mark and gzip are supported. Binary records are length-prefixed, or are the files of a directory. The file must be under the script's directory or a path of --allow-read. Above 64MiB (32MiB with json = True) or a million records, it is streamed.",
		Example: `gen.file("lib/orders.ndjson")`,
		Params: []Param{{Name: "path", Type: typeString, Doc: "relative to the script's directory",
			Example: `"lib/orders.ndjson"`},
			{Name: "header", Type: optional(typeBool), Default: starlark.None,
				Doc: "skip the first line; None: only for .csv and .tsv files", Example: "False"},
			{Name: "records", Type: choice("records", recordChoices), Default: starlark.String("lines"),
				Doc:     "record format: one per line, prefixed by a 4-byte big-endian length, or the whole file; in a directory, each file is one record",
				Example: `"length"`},
			{Name: "skip", Type: optional(intRange(0, maxPool)), Default: starlark.None,
				Doc: "lines above a table; None: the title rows above its header, which are narrower than the table", Example: "2"},
			{Name: "json", Type: typeBool, Default: starlark.False,
				Doc: "convert each row of a table to a JSON object, with a field for each column of the header", Example: "False"},
			{Name: "types", Type: optional(typeColumnTypes), Default: starlark.None,
				Doc: `with json: "string", "number", "bool" or "omit" by column; by default, a column is a number or a bool if all its cells are, and otherwise a string; ` +
					`in a semicolon-separated file, a "number" column may have decimal commas`}},
	},
	{
		Name: "gen.custom", Since: since, Max: 1, Returns: forValue, build: buildCustom,
		Doc: "Values computed by a function. It is called before the run, once per pool entry, with the entry's index if it takes " +
			"an argument; the run cycles through the pool. Strings and bytes are sent unchanged, None as a tombstone, and anything else as JSON.",
		Example: `gen.custom(lambda i: {"id": i, "name": "user-%d" % i}, pool = 1000)`,
		Params: []Param{
			{Name: "fn", Type: typeFunction, Doc: "function that returns one value", Example: `lambda i: "value %d" % i`},
			{Name: "pool", Type: intRange(1, maxPool), Default: starlark.MakeInt(1000),
				Doc: "number of values to precompute", Example: "1000"},
		},
	},
	{
		Name: "gen.schema", Since: since, Max: 2, Returns: forValue, build: buildSampled,
		Doc: "Random values of an Avro, Protobuf or JSON schema, encoded with it. The schema is a file, or the latest version of a subject " +
			"in the registry that --schema-registry names. Timestamps are those of gen.now(), and everything else depends only on the seed. " +
			"A required field that cannot be generated is an error, unless fields sets it.",
		Example: `gen.schema("lib/order.avsc", fields = {"id": gen.seq()})`,
		Params: []Param{
			{Name: "file", Type: optional(typeString), Default: starlark.None, Example: `"lib/order.avsc"`,
				Doc: "an .avsc or .proto file, a descriptor set or a JSON Schema, relative to the script's directory; None: read the subject"},
			{Name: "fields", Type: typeNamedValues, Default: starlark.NewDict(0), Example: `{"id": gen.seq()}`,
				Doc: `constants or generators for some fields, written as for gen.avro and gen.protobuf; "customer.id", or a nested dict, names a field ` +
					"inside another, or inside each item of an array"},
			{Name: "subject", Type: optional(typeName), Default: starlark.None, Example: `"orders-value"`,
				Doc: "subject in the schema registry; None, with a file: the topic name followed by -value or -key"},
			{Name: "message", Type: optional(typeName), Default: starlark.None, Example: `"shop.Order"`,
				Doc: "Protobuf message type; None: the schema's first"},
			{Name: "references", Type: typeReferences, Default: starlark.NewList(nil), Doc: "for an Avro file, as for gen.avro"},
			{Name: "pool", Type: optional(intRange(1, maxPool)), Default: starlark.None, Example: "1000",
				Doc: "encode this many values before the run and cycle through them, with one fixed time in all timestamps; None: encode each record"},
		},
	},
	{
		Name: "gen.avro", Since: since, Max: 2, Returns: forValue, build: buildAvro,
		Doc: "Avro-encoded values. They are converted from a JSON generator (gen.json, gen.file or gen.custom), and can also be keys. " +
			"A value that contains gen.seq(), gen.uuid(), gen.email() or gen.now() is encoded for each record; others are encoded before the run, which cycles through them. " +
			`A decimal is 12.34 or "12.34". Dates, times and timestamps are numbers, ISO 8601 text or gen.now(). A duration is {"months": 1, "days": 2, "milliseconds": 3}. ` +
			`A union takes the first branch that fits, or the one named as in {"string": "x"}. In bytes and fixed, each character up to U+00FF is one byte. ` +
			"With `run --schema-registry URL`, the schema is looked up, registered if it is missing, and each value is prefixed with its ID.",
		Example: `gen.avro("lib/payment.avsc", gen.json({"id": gen.uuid(), "at": gen.now(), "amount": "12.34", "item": {"name": "lamp"}}), references = ["lib/item.avsc"])`,
		Params: slices.Concat([]Param{
			{Name: "schema", Type: typeString, Doc: "schema file, relative to the script's directory", Example: `"lib/order.avsc"`},
			{Name: "value", Type: typeValue,
				Doc:     "generator of the values, as JSON; other text, such as gen.uuid(), is a string",
				Example: `gen.json({"id": gen.seq()})`},
		}, encodedParams, []Param{
			{Name: "references", Type: typeReferences, Default: starlark.NewList(nil),
				Doc: "schema files that define the types it uses; the subject of each is its type's full name, unless a dict maps files to subjects"},
			{Name: "avro_json", Type: typeBool, Default: starlark.False,
				Doc: "the input is in Avro's JSON encoding, as avro-tools tojson writes it: unions name their branch, and a string in a decimal holds its bytes"},
		}),
	},
	{
		Name: "gen.protobuf", Since: since, Max: 2, Returns: forValue, build: buildProtobuf,
		Doc: "Protobuf-encoded values, generated as for gen.avro. The schema is a .proto file, whose imports are looked up in its directory and then in those above it, " +
			"or the output of `protoc --include_imports --descriptor_set_out`. With " +
			"`run --schema-registry URL`, each value is prefixed with the ID of the subject's latest schema and the message's position in it. " +
			"The JSON follows Protobuf's JSON mapping: bytes are base64, and gen.now() fills a google.protobuf.Timestamp.",
		Example: `gen.protobuf("lib/shop.desc", gen.json({"id": gen.int(1, 1000)}), message = "shop.Order")`,
		Params: append([]Param{
			{Name: "descriptors", Type: typeString, Doc: ".proto file or descriptor set, relative to the script's directory", Example: `"lib/shop.desc"`},
			{Name: "value", Type: typeValue, Doc: "generator of the values, as JSON", Example: `gen.json({"id": gen.seq()})`},
			{Name: "message", Type: typeName, Doc: "message type", Example: `"shop.Order"`},
		}, encodedParams...),
	},
	{
		Name: "gen.json_schema", Since: since, Max: 2, Returns: forValue, build: buildJSONSchema,
		Doc: "JSON values that are validated with a JSON Schema, generated as for gen.avro. The schema can refer to other files by relative paths, but not to URLs. " +
			"With `run --schema-registry URL`, it is looked up, registered if it is missing, and each value is prefixed with its ID.",
		Example: `gen.json_schema("lib/order.schema.json", gen.json({"id": gen.seq()}))`,
		Params: append([]Param{
			{Name: "schema", Type: typeString, Doc: "schema file, relative to the script's directory", Example: `"lib/order.schema.json"`},
			{Name: "value", Type: typeValue, Doc: "generator of the values, as JSON", Example: `gen.json({"id": gen.seq()})`},
		}, encodedParams...),
	},
	{
		Name: "gen.seq", Since: since, Max: 1, Returns: forValue, build: buildSeq,
		Doc: "0, 1, 2, … over all producers of the flow. Each flow and each scenario counts on its own.", Example: "gen.seq()",
		Params: []Param{
			{Name: "start", Type: typeCount, Default: starlark.MakeInt(0), Doc: "the first number", Example: "1000000"},
			{Name: "per_scenario", Type: typeCount, Default: starlark.MakeInt(0), Example: "1000000",
				Doc: "each later scenario starts this much higher, so that its IDs are new, unless it names an earlier one's seed"},
		},
	},
	leafTable("gen.uuid", "A random version 4 UUID. Each run and each scenario gets new ones, unless a seed is given.", "gen.uuid()"),
	{
		Name: "gen.now", Since: since, Max: 1, Returns: forValue, build: buildNow,
		Doc: "The record's time in UTC: when it is sent, or its event time with produce(timestamp = …).", Example: `gen.now("unix_ms")`,
		Params: []Param{{Name: "format", Type: optional(typeString), Default: starlark.None, Example: `"unix_ms"`,
			Doc: `"unix", "unix_ms", "unix_us" or "unix_ns" for a number, or strftime directives as in "%Y-%m-%d %H:%M:%S.%f", ` +
				"where %f is microseconds and %L milliseconds; None: RFC 3339 with microseconds"},
			{Name: "offset", Type: optional(typeTimestamps), Default: starlark.None, Since: "0.9", Example: `"30d"`,
				Doc: `added to that time: a duration such as "30d" or "-1h", or timestamps.… for a random one; at most 100 years`}},
	},
	leafTable("gen.filler", "Text like that of gen.text, which brings the enclosing gen.json or gen.template to its size.",
		`gen.json({"id": gen.seq(), "rest": gen.filler()}, size = "1KiB")`),
	{
		Name: "gen.pick", Since: since, Max: 1, Returns: forValue, build: buildPick,
		Doc:     "A random item of a list. As a record value, None is a tombstone, which deletes its key in a compacted topic; in JSON it is null.",
		Example: `gen.pick(["de", "fr", "jp"])`,
		Params: []Param{
			{Name: "items", Type: typePickList, Example: `["de", "fr", "jp"]`,
				Doc: `constants or generators, or a dict of constants and their weights such as {"de": 70, "fr": 30}`},
			{Name: "weights", Type: optional(typeWeights), Default: starlark.None, Doc: "relative weight of each item; None: equal"},
		},
	},
	{
		Name: "gen.float", Since: since, Max: 2, Returns: forValue, build: buildFloat,
		Doc: "A uniformly random number with a fixed count of decimals.", Example: `gen.float(0.99, 499.99)`,
		Params: []Param{
			{Name: "lo", Type: typeNumber, Doc: "minimum, inclusive", Example: "0.99"},
			{Name: "hi", Type: typeNumber, Doc: "maximum, inclusive", Example: "499.99"},
			{Name: "decimals", Type: intRange(0, 15), Default: starlark.MakeInt(2), Doc: "digits after the point"},
		},
	},
	{
		Name: "gen.shared", Since: since, Max: 1, Returns: forValue, build: buildShared,
		Doc: "A value that is drawn once per record, and is the same wherever the key, value and headers use it. " +
			"If several flows of a scenario use it, the nth record of each gets the same value. " +
			`Other generators are drawn again at each use. Taking a field of a generator of JSON objects, as in row["name"], shares that generator too.`,
		Example: `gen.shared(gen.uuid())`,
		Params:  []Param{{Name: "value", Type: typeValue, Doc: "the generator", Example: "gen.uuid()"}},
	},
	{
		Name: "gen.int", Since: since, Max: 2, Returns: forValue, build: buildInt,
		Doc: "A uniformly random integer.", Example: `gen.int(1, 100)`,
		Params: []Param{
			{Name: "lo", Type: typeInt64, Doc: "minimum, inclusive", Example: "1"},
			{Name: "hi", Type: typeInt64, Doc: "maximum, inclusive", Example: "100"},
		},
	},
	{
		Name: "gen.bool", Since: since, Max: 1, Returns: forValue, build: buildBool,
		Doc: "A random boolean.", Example: `gen.bool("10%")`,
		Params: []Param{{Name: "probability", Type: typePercent, Default: starlark.Float(0.5), Doc: "fraction of the values that are true"}},
	},
	{
		Name: "gen.name", Since: since, Max: 1, Returns: forValue, build: buildName,
		Doc: "A random name of a person, such as Ada Novak.", Example: "gen.name()",
		Params: []Param{{Name: "part", Type: choice("part", plan.NameParts), Default: starlark.String("full"), Doc: "which part of the name"}},
	},
	{
		Name: "gen.email", Since: since, Max: 1, Returns: forValue, build: buildEmail,
		Doc: "A random e-mail address, such as ada.novak417@example.org. Addresses can repeat.", Example: "gen.email()",
		Params: []Param{{Name: "domain", Type: optional(typeName), Default: starlark.None, Example: `"shop.example"`,
			Doc: "the part after the @; None: example.com, example.net or example.org, which receive no mail"}},
	},
	{
		Name: "gen.list", Since: since, Max: 2, Returns: forValue, build: buildList,
		Doc: "A JSON array of a uniformly random length.", Example: `gen.list({"sku": gen.int(1, 999)}, min = 1, max = 5)`,
		Params: []Param{
			{Name: "item", Type: typeItem,
				Doc: "a generator, dict or constant, which is drawn for each item, as is a row whose fields only the items use"},
			{Name: "min", Type: intRange(0, plan.MaxListItems), Doc: "fewest items", Example: "1"},
			{Name: "max", Type: optional(intRange(0, plan.MaxListItems)), Default: starlark.None, Doc: "most items; None: min", Example: "5"},
		},
	},
	binaryTable(32, "IntegerSerializer"),
	binaryTable(64, "LongSerializer"),

	keysTable("keys.sequential", "Sequential keys 0, 1, 2, … across all producers of the flow. Keys are unique until n is reached.",
		"keys.sequential()", 1,
		Param{Name: "n", Type: optional(typeKeyCount), Default: starlark.None,
			Doc: "wrap around after this many keys; None: never", Example: "1000000"}, keyFormat),
	keysTable("keys.uniform", "Uniformly distributed keys.", "keys.uniform(100000)", 1, keyCount, keyFormat),
	keysTable("keys.zipf", "Zipf-distributed keys: the k-th most popular of n keys has weight 1/k^s.",
		"keys.zipf(100000, s = 0.99)", 1, keyCount,
		Param{Name: "s", Type: floatRange(0, 10), Default: starlark.Float(0.99), Doc: "skew: 0.5 is mild, 0.99 matches YCSB, 2 is extreme"},
		keyFormat),
	keysTable("keys.hot", "Hot keys: a small fraction of the keys receives a large fraction of the records.",
		"keys.hot(keys = 1000000, hot = 0.01, share = 0.8)", 1,
		Param{Name: "keys", Type: typeKeyCount, Doc: "number of keys", Example: "1000000"},
		Param{Name: "hot", Type: typePercent, Default: starlark.Float(0.01), Doc: "fraction of the keys that are hot", Example: "0.01"},
		Param{Name: "share", Type: typePercent, Default: starlark.Float(0.8),
			Doc: "fraction of the records that use hot keys", Example: "0.8"}, keyFormat),
}

// encodedParams are shared by the schema-encoded generators.
var encodedParams = []Param{
	{Name: "pool", Type: optional(intRange(1, maxPool)), Default: starlark.None, Example: "1000",
		Doc: "cycle through this many values, even if IDs then repeat (with gen.now(): only check this many before the run); None: all records of a file or gen.custom, no limit with gen.seq(), gen.uuid(), gen.email(), gen.now() or keys.…, otherwise 1,000"},
	{Name: "subject", Type: optional(typeName), Default: starlark.None,
		Doc: "subject in the schema registry; None: the topic name followed by -value or -key", Example: `"orders-value"`},
}

var (
	typeKeyCount = intRange(1, math.MaxInt32)
	keyCount     = Param{Name: "n", Type: typeKeyCount, Doc: "number of keys", Example: "100000"}
	keyFormat    = Param{Name: "format", Type: choice("format", plan.KeyFormats), Default: starlark.String("text"), Example: `"int64"`,
		Doc: "how key 7 is written: as key-7, as 7, which is a number in JSON, or in binary as by Kafka's IntegerSerializer or LongSerializer"}
)

func leafTable(name, doc, example string) *Builtin {
	_, kind, _ := cutMember(name)
	return &Builtin{Name: name, Doc: doc, Example: example, Since: since, Returns: forValue,
		build: func(*call) (any, error) { return plan.Value{Kind: kind}, nil }}
}

func binaryTable(bits int, serializer string) *Builtin {
	name := fmt.Sprint("gen.int", bits)
	return &Builtin{Name: name, Since: since, Max: 1, Returns: "a generator, for a whole key, value or header",
		Doc:     fmt.Sprintf("An integer in %d big-endian bytes, as Kafka's %s writes it.", bits/8, serializer),
		Example: name + "(gen.int(1, 1000))",
		Params:  []Param{{Name: "value", Type: typeItem, Doc: "a generator of integers, such as gen.seq() or a column of a file"}},
		build:   func(c *call) (any, error) { return buildBinary(c, bits) }}
}

func keysTable(name, doc, example string, positional int, params ...Param) *Builtin {
	return &Builtin{Name: name, Doc: doc, Example: example, Max: positional, Params: params, Since: since,
		Returns: forValue, build: buildKeys}
}
