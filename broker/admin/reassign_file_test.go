package admin

import (
	"fmt"
	"strings"
	"testing"
)

const reassignmentEntry = `{"topic":"a","partition":1,"replicas":[2,1]`

var reassignmentFiles = map[string]string{
	`{"version":1,"partitions":[` + reassignmentEntry + `,"log_dirs":["any","any"]}]}`:              "map[{a 1}:[2 1]] false",
	`{"partitions":[` + reassignmentEntry + `,"log_dirs":["any","/data"],"other":1}]}`:              "map[{a 1}:[2 1]] true",
	`{"partitions":[` + reassignmentEntry + `,"log_dirs":["any"]}]}`:                                "one entry of log_dirs for each replica",
	`{"partitions":[` + reassignmentEntry + `},` + reassignmentEntry + `}]}`:                        "a-1 is listed twice",
	`{"version":2,"partitions":[` + reassignmentEntry + `}]}`:                                       "version 2 is not supported",
	`{"partitions":[{"topic":"a","replicas":[1]}]}`:                                                 "entry 1 of partitions needs",
	`{"partitions":[{"topic":"a","partition":0,"replicas":[]}]}`:                                    "entry 1 of partitions needs",
	`{"partitions":[{"topic":"a","partition":0,"replicas":[null]}]}`:                                "entry 1 of partitions needs",
	`{"version":1,"topics":[{"topic":"a"}]}`:                                                        "lists no partitions",
	`{"partitions":[` + reassignmentEntry + `}]} {}`:                                                "must have the form",
	"Current partition replica assignment\n{}\n\nProposed partition reassignment configuration\n{}": "output of --generate",
}

func TestReassignmentFiles(t *testing.T) {
	for text, want := range reassignmentFiles {
		f, err := parseReassignments([]byte(text))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(f.replicas, f.namesDirs)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzReassignmentFile(f *testing.F) {
	for text := range reassignmentFiles {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if file, err := parseReassignments(b); err == nil && (len(file.order) == 0 || len(file.order) != len(file.replicas)) {
			t.Errorf("%d entries for %d partitions", len(file.order), len(file.replicas))
		}
	})
}
