package main

import (
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/admin"
)

func TestVerifyOutput(t *testing.T) {
	var all []admin.ReplicaVerification
	for n := range int32(6) {
		all = append(all, admin.ReplicaVerification{Topic: "t", Partition: n, Result: admin.ReplicasAgree})
	}
	all[3].Result, all[3].Detail = admin.ReplicasIncomplete, "it has no leader"
	want := []verifyRow{{"t", "3", "incomplete", "it has no leader"}, {"t", "0-2,4-5", "agree", ""}}
	if got := verifyRows(all); !slices.Equal(got, want) {
		t.Errorf("the rows are %v", got)
	}
	if summary, ok := verifySummary(all); ok || summary != "6 partitions: 1 incomplete, 5 agree" {
		t.Errorf("the summary is %q, %v", summary, ok)
	}
}
