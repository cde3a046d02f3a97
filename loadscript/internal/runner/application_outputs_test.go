package runner

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// purchase is the nth input of an application. The first is the probe.
type purchase struct {
	ID     string
	Amount int
	Items  []struct{ SKU string }

	n     int
	send  func(topic, format string, a ...any)
	pause func(time.Duration)
}

func (o purchase) bill()   { o.send("out", `{"order": %q, "total": %d}`, o.ID, o.Amount) }
func (o purchase) double() { o.send("out", `{"order": %q, "total": %d}`, o.ID, 2*o.Amount) }
func (o purchase) reject() { o.send("dead", `{"id": %q}`, o.ID) }
func (o purchase) ignore() {}

func (o purchase) split() {
	for _, item := range o.Items {
		o.send("out", `{"id": %q, "sku": %q}`, o.ID, item.SKU)
	}
}

func (o purchase) route() {
	if o.Amount < 4 {
		o.reject()
	} else {
		o.bill()
	}
}

// billExcept bills each order but the nth, for which it takes the given steps.
func billExcept(n int, steps ...func(purchase)) func(purchase) {
	return func(o purchase) {
		if o.n != n {
			o.bill()
			return
		}
		for _, step := range steps {
			step(o)
		}
	}
}

// outputTest is an application of group shop, with the arguments of produce(…) and scenario(…) that test it.
type outputTest struct {
	handle                func(purchase)
	uncommitted           bool
	produce, checks, load string
	verify                func(context.Context, string, flow.InputFiles) error
}

// test runs the scenario several times against one broker, and returns the last results.
func (s outputTest) test(t *testing.T, runs int) (res *report.Results) {
	t.Helper()
	loaded, err := script.Load(t.Context(), script.Options{Path: "shop.star", Source: fmt.Appendf(nil, `
def out(topic = "out", **more):
    return replies(topic, match = "value.id", timeout = "2s", **more)
def bills(topic = "out", **more):
    return out(topic, reply_match = {"out": "value.order"}, expect = {"out": ["value.total == request.value.amount"]}, **more)
order = {"id": gen.uuid(), "amount": gen.int(1, 9), "items": gen.list({"sku": gen.uuid()}, min = 0, max = 3)}
scenario("shop", produce("orders", value = order, %s), %s, %s)`, s.produce, s.checks, cmp.Or(s.load, `rate = "20/s", duration = "2s"`))})
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		b, isolation := fake(t, kfake.SeedTopics(1, "orders", "out", "dead")), kgo.ReadCommitted()
		if s.uncommitted {
			isolation = kgo.ReadUncommitted()
		}
		client := b.client(t, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(isolation), kgo.ProducerLinger(0))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		commit := func(next int64) {
			offsets := kadm.Offsets{}
			offsets.AddOffset("orders", 0, next, -1)
			_, _ = kadm.NewClient(client).CommitOffsets(ctx, "shop", offsets)
		}
		commit(0)
		o := purchase{pause: func(d time.Duration) { _ = pace.Sleep(ctx, d) }, send: func(topic, format string, a ...any) {
			client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, format, a...)})
		}}
		wg.Go(func() {
			for ctx.Err() == nil {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					if err := json.Unmarshal(r.Value, &o); err != nil {
						t.Error(err)
					}
					o.n++
					s.handle(o)
					commit(r.Offset + 1)
				})
			}
		})
		for i := range uint64(runs) {
			res = Run(t.Context(), loaded.Plan.WithRunSeed(plan.NewRunSeed(i)), options(b, Options{Verify: s.verify}))
		}
	})
	return res
}

// expectVerdict requires an exit code, and a text in the terminal, the page and JUnit. An empty text stands for a pass
// without warnings.
func expectVerdict(t *testing.T, res *report.Results, code plan.ExitCode, says string) {
	t.Helper()
	var summary, page, junit strings.Builder
	if err := errors.Join(output.WriteVerdict(&summary, res, nil, false), output.WritePage(&page, res), output.WriteJUnit(&junit, res)); err != nil {
		t.Fatal(err)
	}
	if res.Verdict.ExitCode != int(code) || (code == plan.ExitPass && (says == "") != (len(res.Verdict.Warnings) == 0)) {
		t.Fatalf("want exit code %d and %q:\n%s", code, says, &summary)
	}
	for name, text := range map[string]string{"summary": summary.String(), "page": page.String(), "JUnit": junit.String()} {
		if !strings.Contains(html.UnescapeString(text), says) {
			t.Errorf("the %s lacks %q:\n%s", name, says, &summary)
		}
	}
}

func TestOutputsAreJudged(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const (
		pass, fail = plan.ExitPass, plan.ExitThreshold
		aborts     = `transaction = txn(records = 4, abort = "40%")`
		lenient    = `, thresholds = ["reply.repeated <= 1k", "reply.missing <= 1k"]`
		items      = `out(count = "value.items", distinct = "value.sku", expect = "value.sku in request.value.items[].sku")`
		routes     = `bills(when = "value.amount >= 4"), out("dead", when = "value.amount < 4")`
		either     = `bills(["out", "dead"])`
		search     = `executor = find_max_rate("reply.latency.p50 < 200ms", start = "5/s", hold = "2s", tolerance = "50%")`
	)
	stall := func(o purchase) { o.pause(5 * time.Second) }
	slowly := func(handle func(purchase)) func(purchase) {
		return func(o purchase) {
			o.pause(150 * time.Millisecond)
			handle(o)
		}
	}
	secondSKU := func(sku string) func(purchase) {
		return func(o purchase) {
			if len(o.Items) == 2 {
				o.Items[1].SKU = cmp.Or(sku, o.Items[0].SKU)
			}
			o.split()
		}
	}
	foreign := func(o purchase) { o.send("dead", `{"id": "other"}`) }
	refuse := func(context.Context, string, flow.InputFiles) error { return errors.New("exit status 3") }
	for name, c := range map[string]struct {
		outputTest
		code plan.ExitCode
		says string
	}{
		"skips aborted inputs": {outputTest{handle: purchase.bill, produce: aborts, checks: "bills()"}, pass, ""},
		"bills aborted inputs": {outputTest{handle: purchase.bill, uncommitted: true, produce: aborts, checks: `out(reply_match = "value.order")`},
			fail, "transaction was aborted"},
		"a correct retry": {outputTest{handle: billExcept(9, purchase.bill, purchase.bill), checks: "bills()" + lenient}, pass, ""},
		"a wrong retry":   {outputTest{handle: billExcept(9, purchase.bill, purchase.double), checks: "bills()" + lenient}, fail, "reply.wrong"},
		"wrong and late":  {outputTest{handle: slowly(billExcept(41, purchase.double)), checks: "bills()" + lenient}, fail, "reply.wrong"},
		"wrong at the last commit": {outputTest{handle: billExcept(41, purchase.bill, stall, purchase.double), checks: `watch("shop"), bills()` + lenient},
			fail, "reply.wrong"},
		"wrong for the probe":     {outputTest{handle: billExcept(1, purchase.double), checks: `bills(), thresholds = ["reply.wrong <= 0"]`}, fail, "expected value.total"},
		"wrong before a search":   {outputTest{handle: slowly(billExcept(1, purchase.double)), checks: "bills()", load: search}, fail, "reply.wrong"},
		"repeated in the warm-up": {outputTest{handle: billExcept(3, purchase.bill, purchase.bill), checks: `bills(), warmup = "1s"`}, fail, "is a duplicate"},
		"dropped in the warm-up":  {outputTest{handle: billExcept(3), checks: `bills(), warmup = "1s"`}, pass, "1 request of the warm-up"},

		"a fan-out":               {outputTest{handle: purchase.split, checks: items}, pass, ""},
		"a duplicate for an item": {outputTest{handle: secondSKU(""), checks: items + `, thresholds = ["reply.repeated <= 1k"]`}, fail, "got 1 of 2 replies"},
		"a foreign item":          {outputTest{handle: secondSKU("other"), checks: items}, fail, `got "other"`},
		"only counted":            {outputTest{handle: secondSKU(""), checks: `out(count = "value.items")`}, pass, "a duplicate can hide"},
		"a fixed count":           {outputTest{handle: purchase.bill, checks: `bills(count = 2)`}, fail, "got 1 of 2 replies"},
		"a number as count":       {outputTest{handle: purchase.bill, checks: `bills(count = "value.amount", when = "value.amount == 3")`}, fail, "got 1 of 3 replies"},
		"text as count":           {outputTest{handle: purchase.split, checks: `out(count = "value.id")`}, plan.ExitInvalid, "neither a list nor a number"},
		"a misspelled count":      {outputTest{handle: purchase.ignore, checks: `out(count = "header.typo")`}, plan.ExitInvalid, "a count above 0"},
		"a misspelled distinct":   {outputTest{handle: purchase.split, checks: `out(count = "value.items", distinct = "value.typo")`}, fail, "has no field typo"},

		"dead letters":        {outputTest{handle: purchase.route, checks: routes}, pass, ""},
		"no dead letters":     {outputTest{handle: purchase.bill, checks: routes}, fail, "got no reply within 2s in dead"},
		"either topic":        {outputTest{handle: purchase.route, checks: either}, pass, "replies came in dead instead of out"},
		"both topics":         {outputTest{handle: billExcept(9, purchase.bill, purchase.reject), checks: either}, fail, "is a duplicate"},
		"neither topic":       {outputTest{handle: billExcept(9), checks: either}, fail, "in out or dead"},
		"a wrong alternative": {outputTest{handle: purchase.double, checks: `bills(["dead", "out"])`}, fail, "expected value.total"},
		"only dead letters":   {outputTest{handle: purchase.reject, checks: either}, pass, "no reply came in out"},
		"an empty topic":      {outputTest{handle: purchase.bill, checks: `bills(), out("dead", count = 0)`}, pass, ""},
		"a forbidden topic":   {outputTest{handle: billExcept(9, purchase.bill, purchase.reject), checks: `bills(), out("dead", count = 0)`}, fail, "count is 0"},
		"an unused route":     {outputTest{handle: purchase.bill, checks: `bills(), out("dead", when = "value.amount > 99")`}, plan.ExitInvalid, "meet when for dead"},
		"outputs without IDs": {outputTest{handle: purchase.bill, checks: `out(count = 0)`}, fail, "exclude their records with reply_when"},
		"dead letters with IDs of their own": {outputTest{handle: billExcept(9, purchase.bill, foreign), checks: `bills(), out("dead", count = 0)`},
			fail, "the record in dead at partition 0, offset 0"},
		"a late dead letter, and no keys": {outputTest{handle: billExcept(41, purchase.bill, stall, foreign), checks: `bills(), replies("dead", count = 0)`},
			fail, "the record in dead"},
		"a tolerated dead letter": {outputTest{handle: billExcept(9, purchase.bill, foreign),
			checks: `bills(), out("dead", count = 0), thresholds = ["reply.wrong <= 1"]`}, pass, ""},
		"another client's dead letter": {outputTest{handle: billExcept(9, purchase.bill, foreign),
			checks: `bills(), out("dead", count = 0, reply_when = "value.id != 'other'")`}, pass, ""},

		"few dead letters":      {outputTest{handle: billExcept(9, purchase.reject), checks: either + `, thresholds = ["reply.diverted_rate < 3%"]`}, pass, ""},
		"too many dead letters": {outputTest{handle: billExcept(9, purchase.reject), checks: either + `, thresholds = ["reply.diverted_rate < 2%"]`}, fail, "2.5%"},
		"mostly alternatives":   {outputTest{handle: billExcept(9, purchase.reject), checks: `bills(["dead", "out"])`}, pass, "39 of 40 replies came in out instead of dead"},
		"one dead letter":       {outputTest{handle: billExcept(9, purchase.reject), checks: either}, pass, "1 of 40 replies came in dead"},
		"a limit in another stage": {outputTest{handle: billExcept(9, purchase.reject), checks: either, load: `stages = [hold("1s", 20), ` +
			`hold("1s", 20, name = "b")], thresholds = [threshold("reply.diverted_rate < 1%", during = "b")]`}, pass, "1 of 40 replies came in dead"},
		"two topics lack replies": {outputTest{handle: purchase.ignore, checks: `bills(), out("dead")`}, fail, "within 2s in dead"},

		"no check":       {outputTest{handle: purchase.ignore, checks: `watch("shop")`}, pass, "output was not checked"},
		"the hook fails": {outputTest{handle: purchase.ignore, checks: `watch("shop")`, verify: refuse}, fail, "exit status 3"},
		"no inputs": {outputTest{handle: purchase.ignore, produce: `acks = "0"`, checks: `watch("shop")`, verify: refuse},
			plan.ExitInvalid, "no input was acknowledged"},
	} {
		t.Run(name, func(t *testing.T) { expectVerdict(t, c.test(t, 1), c.code, c.says) })
	}
}

func TestASearchReportsTheRateWithoutDivertedReplies(t *testing.T) {
	t.Parallel()
	// The application bills ten orders a second, rejects the rest at once, and can read 25.
	var last time.Time
	shed := func(o purchase) {
		if time.Since(last) < 90*time.Millisecond {
			o.reject()
		} else {
			last = time.Now()
			o.bill()
		}
		o.pause(40 * time.Millisecond)
	}
	res := outputTest{handle: shed, checks: `bills(["out", "dead"])`,
		load: `executor = find_max_rate("reply.latency.p50 < 200ms", start = "5/s", hold = "2s", tolerance = "50%")`}.test(t, 1)
	expectVerdict(t, res, plan.ExitPass, "came in dead instead of out")
	var summary strings.Builder
	err := output.WriteVerdict(&summary, res, nil, false)
	s := &res.Scenarios[0]
	if err != nil || s.MaxRate != 20 || len(s.ApplicationWarnings()) != 1 || !strings.Contains(summary.String(), "without diverted replies: 10") {
		t.Errorf("%v:\n%s", err, &summary)
	}
}

// Replies that lost their ID are missing and leave reply.latency without samples, but nothing was slow.
func TestRepliesWithTheWrongIDAreNoDelay(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, value := range []string{`{}`, `{"order": "another"}`} {
		app := outputTest{handle: func(o purchase) { o.send("out", "%s", value) }, checks: `bills(), thresholds = ["reply.latency.p50 < 1s"]`}
		b := app.test(t, 1).Scenarios[0].Bottleneck
		if b == nil || !strings.HasSuffix(b.Text, "40 acknowledged requests lacked a reply, and none came late.") {
			t.Errorf("replies of %s: got %+v", value, b)
		}
	}
}

func TestRepeatedIDsAreNoPlainPass(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	accept := func(context.Context, string, flow.InputFiles) error { return nil }
	for _, c := range []struct {
		key, checks string
		runs        int
		says        string
	}{
		{"gen.seq()", `watch("shop")`, 1, ""},
		{"gen.uuid()", `watch("shop")`, 2, ""},
		{"gen.seq()", `watch("shop"), allow_repeated_ids = True`, 2, ""},
		{"gen.seq()", `watch("shop")`, 2, "sequences start at the same number: use gen.uuid()"},
		{"gen.custom(lambda i: str(i), pool = 99)", "bills()", 2, "a file or a pool"},
		{"gen.uuid()", "seed = 1", 2, "the seed is given"},
	} {
		expectVerdict(t, outputTest{handle: purchase.bill, produce: "key = " + c.key, checks: c.checks, verify: accept}.test(t, c.runs), plan.ExitPass, c.says)
	}
	// A test of the broker alone needs no new IDs.
	expectVerdict(t, outputTest{handle: purchase.ignore, produce: "key = gen.seq()", checks: "seed = 1"}.test(t, 2), plan.ExitPass, "")
}

func TestTheVerifyHookGetsWhatTheApplicationRead(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ids := func(path string) (list []string) {
		data, err := os.ReadFile(path)
		for line := range bytes.Lines(data) {
			var in struct{ Value purchase }
			err = cmp.Or(err, json.Unmarshal(line, &in))
			list = append(list, in.Value.ID)
		}
		if err != nil {
			t.Error(err)
		}
		return list
	}
	stored, path := make(chan string, 100), ""
	res := outputTest{
		produce: `transaction = txn(records = 4, abort = "40%")`, checks: `watch("shop")`,
		handle: func(o purchase) {
			o.pause(200 * time.Millisecond)
			stored <- o.ID
		},
		verify: func(_ context.Context, _ string, files flow.InputFiles) error {
			var rows []string
			for len(stored) > 0 {
				rows = append(rows, <-stored)
			}
			path = files.Acknowledged
			acked, aborted := ids(path), ids(files.Aborted)
			if !slices.Equal(acked, rows) || len(aborted) == 0 || len(acked)+len(aborted) != 41 || len(ids(files.Uncertain)) > 0 {
				t.Errorf("acknowledged %q, aborted %q, stored %q", acked, aborted, rows)
			}
			return nil
		},
	}.test(t, 1)
	expect(t, res, plan.ExitPass)
	if _, err := os.Stat(path); path == "" || err == nil {
		t.Errorf("the hook did not run, or %q remains", path)
	}
}
