package script

import (
	"fmt"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// unpackValue accepts a generator, or a plain value that stands for one. It refuses what could also be meant as a size.
func unpackValue(c *conv, v starlark.Value) any {
	text, isString := starlark.AsString(v)
	if _, isInt := v.(starlark.Int); isInt {
		text = v.String()
	}
	if _, err := units.ParseSize(text); err == nil {
		p := problem{off: -1, msg: fmt.Sprintf("%s can be a size or a constant: for the constant, write gen.template(%q)", v, text),
			suggest: fmt.Sprintf("gen.bytes(%s)", v)}
		if isString {
			p.text, p.off, p.width = text, 0, len(text)
		}
		c.reject(p)
		return nil
	}
	return unpackGenerator(c, v, wantValue, "gen")
}

// maxRandomKey is the default maximum, in bytes, of a key whose size distribution has none.
const maxRandomKey = 1024

// keyWords are the strings that more likely name a way to choose keys than a constant key.
var keyWords = map[string]string{
	"none": "None", "sequential": "keys.sequential()", "round_robin": "keys.sequential(100000)", "uuid": "gen.uuid()",
	"uniform": "keys.uniform(100000)", "random": "keys.uniform(100000)", "zipf": "keys.zipf(100000)", "hot": "keys.hot(100000)",
}

func unpackKey(c *conv, v starlark.Value) any {
	switch v := v.(type) {
	case starlark.String:
		if meant, ok := keyWords[string(v)]; ok {
			c.reject(problem{off: -1, suggest: meant,
				msg: fmt.Sprintf("%s would be the key of every record: for that, write gen.template(%[1]s)", v)})
			return nil
		}
	case starlark.NoneType:
		return plan.Key{Kind: "none"}
	case *starlark.List, starlark.Tuple:
		c.reject(problem{off: -1, msg: "a list can be a choice of keys or one JSON array: wrap it in gen.pick(…) or gen.json(…)",
			example: `key = gen.pick(["EUR", "USD"])`})
		return nil
	case starlark.Int:
		c.reject(problem{off: -1, msg: fmt.Sprintf(`%s can be a number of keys or one key: for one key, write "%[1]s"`, v),
			suggest: fmt.Sprintf("keys.uniform(%s)", v)})
		return nil
	}
	key := unpackGenerator(c, v, wantKey, "keys", "gen")
	if generator, ok := key.(plan.Value); ok {
		generator = clamped(generator, maxRandomKey)
		return plan.Key{Kind: "generated", Value: &generator}
	}
	return key
}

// unpackGenerator returns the result of a member of the modules, or the generator that a plain value stands for: a dict
// or list is JSON, and a string or bytes are sent as they are.
func unpackGenerator(c *conv, v starlark.Value, want string, modules ...string) any {
	switch v := v.(type) {
	case *generator:
		return v.plan()
	case *starlark.Dict, *starlark.List, starlark.Tuple:
		return (&tree{c: c}).value(v, 0)
	case starlark.String:
		constant := (&tree{c: c}).value(v, 0)
		constant.Size = len(v)
		return constant
	case starlark.Bytes:
		if v == "" {
			// In a pool, an empty entry would be a tombstone.
			return plan.Value{Kind: plan.ValueConst, Text: `""`}
		}
		return plan.Value{Kind: plan.ValuePool, Path: "a constant", Pool: [][]byte{[]byte(v)}, Size: len(v)}
	case *starlark.Function:
		c.reject(problem{off: -1, msg: "no function runs under load: wrap it in gen.custom, which calls it before the run",
			example: `gen.custom(lambda i: {"id": i}, pool = 1000)`})
		return nil
	}
	if b := result(c, v, want, modules...); b != nil {
		return b.value
	}
	return nil
}

// typeItem is the type of what can stand inside gen.json.
var typeItem = &argType{name: "values", want: "a generator or a constant", example: "gen.int(1, 9)",
	unpack: func(c *conv, v starlark.Value) any { return (&tree{c: c}).value(v, 0) }}
