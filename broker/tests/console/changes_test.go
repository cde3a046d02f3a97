package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recordsIn returns the number of records in each partition.
func recordsIn(b harness.WebBroker, topic string) (counts []int64) {
	b.T.Helper()
	all, err := b.Root.Partitions(b.T.Context(), topic)
	if err != nil {
		b.T.Fatal(err)
	}
	for _, p := range all {
		counts = append(counts, p.End-p.Start)
	}
	return counts
}

// afterFirstJob returns a context that ends when a topic gets a record.
func afterFirstJob(t *testing.T, b harness.WebBroker, topic string) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	worker := b.Client(kgo.ConsumeTopics(topic))
	go func() {
		defer cancel()
		worker.PollFetches(ctx)
	}()
	return ctx
}

// W13: a redrive whose request ends after the first job finishes, and a second click repeats no job.
func TestRedriveSurvivesItsRequest(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	once := func(topic string, each int64) {
		t.Helper()
		if got := recordsIn(b, topic); !slices.Equal(got, slices.Repeat([]int64{each}, 24)) {
			t.Errorf("the partitions of %s have %v jobs, want %d each", topic, got, each)
		}
	}

	b.SeedDeadLetters("jobs", 24, 1320)
	v, form := b.Visitor(), harness.FormURL("redrive", "group", "jobs")
	preview := v.Post(form).Want(http.StatusOK, "This will redrive 1,320 jobs")
	fields := []string{"plan", preview.Field("plan"), "once", preview.Field("once")}
	req, err := http.NewRequestWithContext(afterFirstJob(t, b, "jobs"), http.MethodPost, "http://"+b.WebAddr().String()+form,
		strings.NewReader(harness.WebQuery(fields...)))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if resp, err := http.DefaultClient.Do(req); err == nil { // the response may win the race
		resp.Body.Close()
	}
	report := v.Post(form, fields...).Want(http.StatusSeeOther).Header.Get("Location")
	v.Shows(report, "Redrove 1,320 jobs. The group has 0 pending dead letters left.", "repeated nothing")
	once("jobs", 55)
	b.Login("other", "allow describe group jobs").Get(report).Want(http.StatusOK, "no report of that change")

	t.Log("an interrupted command finishes its chunk, and writes the receipt")
	b.SeedDeadLetters("tasks", 24, 240)
	rows, _ := b.Root.Redrive(afterFirstJob(t, b, "tasks"), admin.RedriveOptions{Group: "tasks"})
	if left, err := b.Root.PendingLetters(t.Context(), admin.RedriveOptions{Group: "tasks"}); len(rows) != 240 || left != 0 || err != nil {
		t.Errorf("%d letters were redriven, and %d are left: %v", len(rows), left, err)
	}
	once("tasks", 10)
}

// W13: behind a load balancer any broker takes a form, and the cluster applies it once, even across a restart.
func TestFormAppliesOnceInCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.AnyWeb)
	harness.CreateReplicated(t, kadm.NewClient(c.Client()), 1, "clicks")
	form := harness.FormURL("produce", "topic", "clicks")
	post := func(broker int, nonce string) harness.WebPage {
		return c.Brokers[broker].Visitor().Post(form, "value", "a", "once", nonce)
	}

	nonce := c.Brokers[0].Visitor().Get(form).Field("once")
	post(1, nonce).Want(http.StatusSeeOther)
	post(2, nonce).Want(http.StatusConflict, "already submitted")
	post(0, nonce).Want(http.StatusConflict, "already submitted")

	c.Brokers[0].Stop()
	post(2, c.Brokers[1].Visitor().Get(form).Field("once")).Want(http.StatusSeeOther)
	c.Start(0)
	refusal := post(0, nonce).Want(http.StatusConflict, "This request changed nothing", "submit it again")
	post(0, refusal.Field("once")).Want(http.StatusSeeOther)

	if got := (failedQueue{t: t, root: harness.Connect(t, c.Brokers[1].Endpoint)}).records("clicks"); len(got) != 3 {
		t.Errorf("three forms have produced %d records", len(got))
	}
}

// W11, W13: a form applies what it has previewed, once, or nothing.
func TestConsoleAppliesPreviews(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	v := b.Visitor()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	wantRecords := func(t *testing.T, topic, want string) {
		t.Helper()
		if got := fmt.Sprint(recordsIn(b, topic)); got != want {
			t.Errorf("%s has %s records, want %s", topic, got, want)
		}
	}

	t.Run("a double click produces once", func(t *testing.T) {
		b.SeedTopic("clicks")
		form := harness.FormURL("produce", "topic", "clicks")
		page := v.Get(form).Field("once")
		var clicks sync.WaitGroup
		for range 4 {
			clicks.Go(func() { v.Post(form, "value", "a", "once", page).Want(http.StatusSeeOther) })
		}
		clicks.Wait()
		wantRecords(t, "clicks", "[1]")
		v.Post(form, "value", "b", "once", page).Want(http.StatusSeeOther) // after Back
		v.Post(form, "value", "a", "once", v.Get(form).Field("once")).Want(http.StatusSeeOther)
		wantRecords(t, "clicks", "[3]")
	})

	t.Run("a trim keeps later records", func(t *testing.T) {
		form := harness.FormURL("trim-topic", "topic", "t", "id", b.SeedTopic("t", "a", "b"))
		must(b.Root.AddPartitions(t.Context(), 2, false, "t"))
		v.Submit(form, "before", "1", "confirm", "t").Want(http.StatusBadRequest, "nothing was deleted", "t-1 (end offset 0)")
		plan := v.Post(form, "before", "2072-01-01").Want(http.StatusOK, "This will delete 2 records", "keep 0 records", "is in the future").Field("plan")
		must(b.Root.Produce(t.Context(), admin.ProduceOptions{Topic: "t", Layout: `%v\n`}, strings.NewReader("c\n")))
		v.Post(form, "before", "2072-01-01", "plan", plan).Want(http.StatusBadRequest, "Type the topic's name")
		wantRecords(t, "t", "[3 0]")
		v.Post(form, "before", "2072-01-01", "plan", plan, "confirm", "t").Follow(v).Want(http.StatusOK, "Deleted 2 records")
		wantRecords(t, "t", "[1 0]")
	})

	t.Run("a shorter retention needs a confirmation", func(t *testing.T) {
		form := harness.FormURL("topic-setting", "topic", "old", "id", b.SeedTopic("old"), "key", "retention.ms")
		must(b.Root.Produce(t.Context(), admin.ProduceOptions{Topic: "old", Layout: `%d %v\n`},
			strings.NewReader(fmt.Sprintln(time.Now().Add(-time.Hour).UnixMilli(), "a"))))
		v.Post(form, "value", "7d").Follow(v).Want(http.StatusOK, `retention.ms is now "604800000"`)
		plan := v.Post(form, "value", "7m").Want(http.StatusOK, "This will let up to 1 record of old expire").Field("plan")
		v.Post(form, "value", "7m", "plan", plan).Follow(v).Want(http.StatusOK, `retention.ms is now "420000"`)
	})

	t.Run("every setting that makes records expire needs a confirmation", func(t *testing.T) {
		id := b.SeedTopic("aged")
		form := func(key string) string {
			return harness.FormURL("topic-setting", "topic", "aged", "id", id, "key", key)
		}
		v.Post(form("retention.ms"), "value", "-1").Want(http.StatusSeeOther)
		must(b.Root.Produce(t.Context(), admin.ProduceOptions{Topic: "aged", Layout: `%d %v\n`},
			strings.NewReader(fmt.Sprintln(time.Now().AddDate(0, 0, -30).UnixMilli(), "a"))))
		v.Post(form("retention.ms"), "unset", "on").Want(http.StatusOK, "This will let up to 1 record of aged expire")

		v.Post(form("retention.bytes"), "value", "1 GB").Want(http.StatusSeeOther)
		plan := v.Post(form("retention.bytes"), "value", "10").Want(http.StatusOK, "This will let up to", "in 1 partition of aged expire").Field("plan")
		v.Post(form("retention.bytes"), "value", "9", "plan", plan).Want(http.StatusOK, "This will let up to")
		v.Post(form("retention.bytes"), "value", "10", "plan", plan).Follow(v).Want(http.StatusOK, `retention.bytes is now "10"`)
		v.Post(form("retention.bytes"), "value", "20").Want(http.StatusSeeOther)
	})

	t.Run("retention applies only with the policy delete", func(t *testing.T) {
		id := b.SeedTopic("table")
		form := func(key string) string {
			return harness.FormURL("topic-setting", "topic", "table", "id", id, "key", key)
		}
		v.Post(form("cleanup.policy"), "value", "compact").Want(http.StatusSeeOther)
		must(b.Root.Produce(t.Context(), admin.ProduceOptions{Topic: "table", Layout: `%d %k %v\n`},
			strings.NewReader(fmt.Sprintln(time.Now().Add(-time.Hour).UnixMilli(), "k a"))))
		v.Post(form("retention.ms"), "value", "1m").Want(http.StatusSeeOther)
		v.Post(form("cleanup.policy"), "value", "compact,delete").Want(http.StatusOK, "This will let up to 1 record of table expire")
	})

	t.Run("a reset does not bring a group back", func(t *testing.T) {
		b.SeedDeadLetters("queue", 1, 1)
		form := harness.FormURL("reset-offsets", "group", "queue")
		plan := v.Post(form, "to", "start").Field("plan")
		must(b.Root.DeleteGroups(t.Context(), "queue"))
		v.Post(form, "to", "start", "plan", plan).Want(http.StatusConflict, "was deleted or created since")
		if _, err := b.Root.GroupState(t.Context(), "queue"); !admin.IsUnknownGroup(err) {
			t.Errorf("the group exists: %v", err)
		}
	})

	t.Run("a group that has moved keeps its offsets", func(t *testing.T) {
		b.SeedTopic("read", "a", "b")
		for _, name := range []string{"reset-offsets", "delete-offsets", "delete-group"} {
			b.SeedGroup("moving", "read", 1)
			form, fields := harness.FormURL(name, "group", "moving"), []string{"to", "start", "topics", "read", "confirm", "moving"}
			plan := v.Post(form, fields...).Field("plan")
			b.SeedGroup("moving", "read", 2)
			v.Post(form, append(fields, "plan", plan)...).Want(http.StatusConflict, "the preview is out of date")
		}
	})

	t.Run("a group with members has no preview", func(t *testing.T) {
		b.SeedTopic("busy", "a")
		must(nil, b.Client(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("busy")).PollFetches(harness.Context(t)).Err())
		v.Post(harness.FormURL("reset-offsets", "group", "busy"), "to", "start", "topics", "busy").Want(http.StatusBadRequest, "the group has members")
	})

	t.Run("a name with a space can be deleted", func(t *testing.T) {
		b.Login("bob")
		b.Login("bob ")
		v.Submit(harness.FormURL("delete-user", "user", "bob "), "confirm", "bob").Want(http.StatusSeeOther)
		if users, err := b.Root.Users(t.Context()); err != nil || len(users) != 1 || users[0].User != "bob" {
			t.Errorf("%v, %v", users, err)
		}
	})

	t.Run("the registry's topic has no buttons", func(t *testing.T) {
		v.Post(harness.FormURL("register-schema"), "subject", "s", "schema", `"int"`).Want(http.StatusSeeOther)
		if page := v.Get("/console/topics/_schemas/partitions").Want(http.StatusOK); strings.Contains(page.HTML, "/forms/") {
			t.Error(page.Links())
		}
	})
}
