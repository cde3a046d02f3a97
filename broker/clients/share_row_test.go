//go:build clients

package clients

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareCells are the clients that support share groups.
var shareCells = []cell{
	{"share-java", "KafkaShareConsumer accepts 300 records of three partitions, releases one and gets it again, and rejects one, " +
		"which reaches the dead-letter topic; no lag remains", []int16{76, 78, 79}},
	{"share-franz-go", "the same", []int16{76, 78, 79}},
	{"share-librdkafka", "the same", []int16{76, 78, 79}},
	{"kafka-console-share-consumer", "prints a queue's records", []int16{76, 78, 79}},
	{"kafka-share-groups", "--describe, --reset-offsets, --delete-offsets", []int16{77, 90, 91, 92}},
}

// jobs are the records of a queue. A share consumer releases retry once, rejects reject, and accepts the others. It
// prints VALUE#DELIVERY_COUNT for each delivery, and exits when it has finished as many records as it was told.
var jobs = slices.Concat(numbered(0, 100), []string{"retry", "reject"}, numbered(100, 300))

// queues implements the row of share groups.
type queues struct{ franz }

func runShares(r *run) error {
	jars, err := require("kafka-4")
	if err != nil {
		return err
	}
	python, err := require("python")
	if err != nil {
		return err
	}
	c, err := r.client()
	if err != nil {
		return err
	}
	defer c.Close()
	r.version = "as above"
	q, tool := queues{franz{r, kadm.NewClient(c)}}, cli{r, jars}
	q.work(c, "share-franz-go", q.withFranz)
	q.work(c, "share-librdkafka", q.withProgram(filepath.Join(python, "bin", "python"), "-B", filepath.Join("python", "share.py")))
	classes, err := compileJava(r.ctx, jars, "Share.java")
	if err != nil {
		return err
	}
	args := jvm(jars, "Share")
	args[1] += ":" + classes
	q.work(c, "share-java", q.withProgram("java", args...))

	name := r.prefix + "console"
	r.try("kafka-console-share-consumer", func() error {
		if err := q.fill(c, name); err != nil {
			return err
		}
		return tool.expect("value-299", "", "kafka-console-share-consumer", "--topic", name, "--group", name,
			"--max-messages", fmt.Sprint(len(jobs)), "--timeout-ms", "60000")
	})
	r.try("kafka-share-groups", func() error {
		return errors.Join(
			tool.expect("NEW-OFFSET", "", "kafka-share-groups", "--reset-offsets", "--group", name, "--topic", name, "--to-earliest", "--execute"),
			tool.expect(" 101", "", "kafka-share-groups", "--describe", "--group", name), // the lag
			tool.expect("Successful", "", "kafka-share-groups", "--delete-offsets", "--group", name, "--topic", name))
	})
	return nil
}

// fill creates a topic with the jobs, and a share group of the same name with a dead-letter topic.
func (q queues) fill(c *kgo.Client, name string) error {
	_, err := q.adm.CreateTopic(q.ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq."+name)
	if err = errors.Join(err, q.create(name, 3), q.send(name, 3, jobs)); err != nil {
		return err
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "errors.deadletterqueue.topic.name", Value: new("dlq." + name)},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		}}}
	resp, err := req.RequestWith(q.ctx, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// work runs the cell of one share consumer, which returns its deliveries.
func (q queues) work(c *kgo.Client, cell string, consume func(name string) ([]string, error)) {
	name := q.prefix + cell
	q.try(cell, func() error {
		if err := q.fill(c, name); err != nil {
			return err
		}
		got, err := consume(name)
		if err != nil {
			return err
		}
		want := []string{"retry#2"}
		for _, job := range jobs {
			want = append(want, job+"#1")
		}
		slices.Sort(want)
		if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			return fmt.Errorf("%d deliveries, want %d: %.300s", len(got), len(want), fmt.Sprint(got))
		}
		if letters, err := q.read("dlq."+name, 1); err != nil || string(letters[0].Value) != "reject" {
			return fmt.Errorf("the dead letters are %v: %v", letters, err)
		}
		for ; ; time.Sleep(20 * time.Millisecond) { // the rejected record is finished after its dead letter is written
			all, err := q.adm.DescribeShareGroupOffsets(q.ctx, name)
			offsets := all[name].Offsets.Sorted()
			if err != nil || len(offsets) == 3 && !slices.ContainsFunc(offsets, func(o kadm.ShareOffset) bool { return o.Lag != 0 }) {
				return err
			}
		}
	})
}

func (q queues) withProgram(program string, args ...string) func(string) ([]string, error) {
	return func(name string) ([]string, error) {
		cmd := exec.CommandContext(q.ctx, program, append(args, q.peer.addr, name, fmt.Sprint(len(jobs)))...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		var errs bytes.Buffer
		cmd.Stderr = &errs
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("%w: %.600s", err, strings.Join(strings.Fields(errs.String()), " "))
		}
		return strings.Fields(string(out)), nil
	}
}

func (q queues) withFranz(name string) (deliveries []string, err error) {
	c, err := q.client(kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for left := len(jobs); left > 0 && err == nil; {
		fetches := c.PollFetches(q.ctx)
		for _, r := range fetches.Records() {
			deliveries = append(deliveries, fmt.Sprintf("%s#%d", r.Value, r.DeliveryCount()))
			switch value := string(r.Value); {
			case value == "retry" && r.DeliveryCount() == 1:
				r.Ack(kgo.AckRelease)
				continue
			case value == "reject":
				r.Ack(kgo.AckReject)
			default:
				r.Ack(kgo.AckAccept)
			}
			left--
		}
		err = errors.Join(fetches.Err(), c.FlushAcks(q.ctx))
	}
	return deliveries, err
}
