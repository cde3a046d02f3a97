package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

func verifyReplicasCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "verify [TOPIC...]", Short: "Check that the replicas of each partition have the same contents",
		Long: `Check that the replicas of each partition have the same contents, for the named topics or for all, including the
internal ones. Each in-sync replica reads its whole log and returns a digest. A compacted topic counts by the last committed
value of each key, so it does not matter when each replica compacts. The brokers also do this in the background
(replica.verification.interval.ms), and before a reassignment deletes a replica.

  agree       all replicas have the same contents
  differ      at least two do not
  corrupt     one has corrupt records, which its broker repairs from the others
  incomplete  one could not be compared; the detail says why
  single      the partition has only one replica

A replica that a majority outvotes is set aside and copied again, unless the ISR would fall below min.insync.replicas,
its disk has no room for a second copy, or it was replaced within the last day. Its broker then logs the reason.
Without a majority nothing is deleted. Compare the copies with streambus log dump. Then stop the broker with the wrong one,
move the partition's directory out of its data directory, and start it again.

The command needs Alter and DescribeConfigs on the cluster. Exit codes: 0 every partition is agree or single, 1 otherwise.`,
		Example: "  streambus cluster verify\n  streambus cluster verify orders __consumer_offsets --format json",
		RunE: r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, topics []string) error {
			all, err := a.VerifyReplicas(ctx, verifyProgress(c.ErrOrStderr()), topics...)
			if err != nil {
				return err
			}
			if r.format.json {
				err = printRows(c, r.format, all)
			} else {
				err = printRows(c, r.format, verifyRows(all))
			}
			summary, ok := verifySummary(all)
			if !ok {
				return errors.Join(err, errors.New(summary))
			}
			fmt.Fprintln(messages(c), summary)
			return err
		}),
	}
}

// verifyProgress prints a line every few seconds.
func verifyProgress(w io.Writer) func(admin.VerifyProgress) {
	last := time.Now()
	return func(p admin.VerifyProgress) {
		if p.Done < p.Partitions && time.Since(last) >= 2*time.Second {
			fmt.Fprintf(w, "%d of %d partitions are compared, %s of %s\n", p.Done, p.Partitions, humanize.Bytes(p.DoneBytes), humanize.Bytes(p.Bytes))
			last = time.Now()
		}
	}
}

// verifyRow is the partitions of a topic that have the same result.
type verifyRow struct {
	Topic      string `json:"topic"`
	Partitions string `json:"partitions"`
	Result     string `json:"result"`
	Detail     string `json:"detail"`
}

// verifyRows groups sorted results, and puts the problems first.
func verifyRows(all []admin.ReplicaVerification) (rows []verifyRow) {
	partitions := map[verifyRow][]int32{}
	for _, p := range all {
		row := verifyRow{Topic: p.Topic, Result: p.Result, Detail: p.Detail}
		if partitions[row] == nil {
			rows = append(rows, row)
		}
		partitions[row] = append(partitions[row], p.Partition)
	}
	var failed, passed []verifyRow
	for _, row := range rows {
		row.Partitions = formatRuns(partitions[row])
		if row.Result == admin.ReplicasAgree || row.Result == admin.ReplicaSingle {
			passed = append(passed, row)
		} else {
			failed = append(failed, row)
		}
	}
	return append(failed, passed...)
}

// formatRuns formats ascending numbers as in "0-3,5".
func formatRuns(numbers []int32) string {
	var runs []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[n-1]+1 {
			n++
		}
		run := fmt.Sprint(numbers[0])
		if n > 1 {
			run += fmt.Sprint("-", numbers[n-1])
		}
		runs, numbers = append(runs, run), numbers[n:]
	}
	return strings.Join(runs, ",")
}

// verifySummary counts the results. ok is false if any is a problem.
func verifySummary(all []admin.ReplicaVerification) (summary string, ok bool) {
	counts := map[string]int{}
	for _, p := range all {
		counts[p.Result]++
	}
	order := []string{admin.ReplicasDiffer, admin.ReplicasCorrupt, admin.ReplicasIncomplete, admin.ReplicasAgree, admin.ReplicaSingle}
	var parts []string
	for _, result := range slices.DeleteFunc(order, func(result string) bool { return counts[result] == 0 }) {
		parts = append(parts, fmt.Sprint(counts[result], " ", result))
	}
	summary = strings.TrimSuffix(text.Plural(len(all), "partition")+": "+strings.Join(parts, ", "), ": ")
	return summary, counts[admin.ReplicasAgree]+counts[admin.ReplicaSingle] == len(all)
}
