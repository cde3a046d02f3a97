package assign

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func topic(n int) ID { return ID{byte(n)} }

// drawGroup draws a random group with current assignments.
func drawGroup(t *rapid.T) (members []Member, partitions map[ID]int32) {
	partitions = map[ID]int32{}
	for i := range rapid.IntRange(0, 5).Draw(t, "topics") {
		partitions[topic(i)] = rapid.Int32Range(0, 7).Draw(t, "partitions")
	}
	same := rapid.Bool().Draw(t, "same")
	for i := range rapid.IntRange(0, 8).Draw(t, "members") {
		m := Member{ID: fmt.Sprint("m", i)}
		if rapid.IntRange(0, 3).Draw(t, "static") == 0 {
			m.Instance = fmt.Sprint("i", 9-i)
		}
		for n := range len(partitions) {
			if same || rapid.Bool().Draw(t, "reads") {
				m.Topics = append(m.Topics, topic(n))
			}
		}
		for range rapid.IntRange(0, 6).Draw(t, "has") { // some are invalid
			m.Current = append(m.Current, TopicPartition{topic(rapid.IntRange(0, 5).Draw(t, "t")), rapid.Int32Range(-1, 7).Draw(t, "p")})
		}
		members = append(members, m)
	}
	return members, partitions
}

// checkComplete checks A1.
func checkComplete(t *rapid.T, members []Member, partitions map[ID]int32, got map[string][]TopicPartition) {
	owner := map[TopicPartition]string{}
	for _, m := range members {
		if !slices.IsSortedFunc(got[m.ID], Compare) {
			t.Fatalf("%q has %v, out of order", m.ID, got[m.ID])
		}
		for _, tp := range got[m.ID] {
			if owner[tp] != "" || !slices.Contains(m.Topics, tp.Topic) || tp.Partition < 0 || tp.Partition >= partitions[tp.Topic] {
				t.Fatalf("A1: %v of %q: owner %q", tp, m.ID, owner[tp])
			}
			owner[tp] = m.ID
		}
	}
	want := 0
	for id, n := range partitions {
		if slices.ContainsFunc(members, func(m Member) bool { return slices.Contains(m.Topics, id) }) {
			want += int(n)
		}
	}
	if len(owner) != want {
		t.Fatalf("A1: %d of %d partitions are assigned", len(owner), want)
	}
}

func TestUniform(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		members, partitions := drawGroup(t)
		got := checkUniform(t, members, partitions)
		for i := range members {
			members[i].Current = got[members[i].ID]
		}
		slices.Reverse(members)
		if again := Uniform(members, partitions); !reflect.DeepEqual(again, got) {
			t.Fatalf("A3: %v became %v", got, again)
		}
	})
}

// TestUniformUnderChurn feeds each assignment into the next while members join, leave and change subscriptions.
func TestUniformUnderChurn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		partitions := map[ID]int32{}
		for i := range rapid.IntRange(1, 6).Draw(t, "topics") {
			partitions[topic(i)] = rapid.Int32Range(0, 12).Draw(t, "partitions")
		}
		reads := func() (all []ID) {
			for n := range len(partitions) {
				if rapid.Bool().Draw(t, "reads") {
					all = append(all, topic(n))
				}
			}
			return all
		}
		var members []Member
		for n := range 12 {
			at := rapid.IntRange(0, len(members)).Draw(t, "at")
			switch what := rapid.IntRange(0, 3).Draw(t, "what"); {
			case what == 0 && at < len(members):
				members = slices.Delete(members, at, at+1)
			case what == 1 && at < len(members):
				members[at].Topics = reads()
			case what == 2 && at < len(partitions):
				partitions[topic(at)] += rapid.Int32Range(0, 5).Draw(t, "more")
			default:
				members = append(members, Member{ID: fmt.Sprintf("m%d-%d", 9-n%10, n), Topics: reads()})
			}
			got := checkUniform(t, members, partitions)
			for i := range members {
				members[i].Current = got[members[i].ID]
			}
			if again := Uniform(members, partitions); !reflect.DeepEqual(again, got) {
				t.Fatalf("A3: %v became %v", got, again)
			}
		}
	})
}

// checkUniform runs Uniform and checks A1, A2 and A4.
func checkUniform(t *rapid.T, members []Member, partitions map[ID]int32) map[string][]TopicPartition {
	got := Uniform(members, partitions)
	checkComplete(t, members, partitions, got)
	for _, m := range members {
		for _, other := range members {
			for _, tp := range got[m.ID] {
				if slices.Contains(other.Topics, tp.Topic) && len(got[other.ID])+1 < len(got[m.ID]) {
					t.Fatalf("A2: %v would be better with %q, which has %d, than with %q, which has %d", tp, other.ID,
						len(got[other.ID]), m.ID, len(got[m.ID]))
				}
			}
		}
	}
	checkSticky(t, members, partitions, got)
	return got
}

// checkSticky checks A4. If two members claim a partition, the first by ID owns it.
func checkSticky(t *rapid.T, members []Member, partitions map[ID]int32, got map[string][]TopicPartition) {
	had := map[TopicPartition]string{}
	for _, m := range slices.SortedFunc(slices.Values(members), func(a, b Member) int { return strings.Compare(a.ID, b.ID) }) {
		for _, tp := range m.Current {
			if had[tp] == "" && slices.Contains(m.Topics, tp.Topic) && tp.Partition >= 0 && tp.Partition < partitions[tp.Topic] {
				had[tp] = m.ID
			}
		}
	}
	for id, all := range got {
		for _, tp := range all {
			if old := had[tp]; old != "" && old != id && len(got[old]) < len(all) {
				t.Fatalf("A4: %v went from %q, which has %d now, to %q, which has %d", tp, old, len(got[old]), id, len(all))
			}
		}
	}
}

func TestRange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		members, partitions := drawGroup(t)
		got := Range(members, partitions)
		checkComplete(t, members, partitions, got)
		checkRanges(t, members, partitions, got)
		for i := range members {
			members[i].Current = got[members[i].ID]
		}
		slices.Reverse(members)
		if again := Range(members, partitions); !reflect.DeepEqual(again, got) {
			t.Fatalf("A5: the result depends on member order or current assignment: %v, %v", got, again)
		}
		was := map[string]string{}
		for i, m := range members { // static members rejoin with new IDs in another order
			if m.Instance != "" {
				members[i].ID = fmt.Sprint("again", i)
			}
			was[members[i].ID] = m.ID
		}
		for id, old := range was {
			if again := Range(members, partitions)[id]; !slices.Equal(got[old], again) {
				t.Fatalf("%q had %v, and has %v as %q", old, got[old], again, id)
			}
		}
	})
	members := []Member{{ID: "a", Topics: []ID{topic(1), topic(2)}}, {ID: "z", Instance: "first", Topics: []ID{topic(1), topic(2)}}}
	got := Range(members, map[ID]int32{topic(1): 3, topic(2): 3})
	want := map[string][]TopicPartition{
		"z": {{topic(1), 0}, {topic(1), 1}, {topic(2), 0}, {topic(2), 1}}, "a": {{topic(1), 2}, {topic(2), 2}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// checkRanges checks A5.
func checkRanges(t *rapid.T, members []Member, partitions map[ID]int32, got map[string][]TopicPartition) {
	numbersOf := func(id string, topic ID) (all []int32) {
		for _, tp := range got[id] {
			if tp.Topic == topic {
				all = append(all, tp.Partition)
			}
		}
		return all
	}
	for a, n := range partitions {
		var of []string
		for _, m := range members {
			if slices.Contains(m.Topics, a) {
				of = append(of, m.ID)
			}
		}
		for _, id := range of {
			has := numbersOf(id, a)
			if share := int(n) / len(of); len(has) < share || len(has) > share+1 || len(has) > share && int(n)%len(of) == 0 {
				t.Fatalf("A5: %q has %d of the %d partitions of %v, which %d share", id, len(has), n, a[0], len(of))
			}
			if len(has) > 0 && int(has[len(has)-1]-has[0]) != len(has)-1 { // they are sorted
				t.Fatalf("A5: %v of topic %v is not contiguous", has, a[0])
			}
		}
		for b, m := range partitions {
			same := !slices.ContainsFunc(members,
				func(m Member) bool { return slices.Contains(m.Topics, a) != slices.Contains(m.Topics, b) })
			for _, id := range of {
				if same && n == m && !slices.Equal(numbersOf(id, a), numbersOf(id, b)) {
					t.Fatalf("A5: %q has %v of topic %v and %v of topic %v", id, numbersOf(id, a), a[0], numbersOf(id, b), b[0])
				}
			}
		}
	}
}

// TestUniformMinimalMovement checks A4: a member that joins a balanced group takes only its share, and only its
// partitions move when it leaves.
func TestUniformMinimalMovement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		partitions, total := map[ID]int32{}, 0
		var topics []ID
		for i := range rapid.IntRange(1, 4).Draw(t, "topics") {
			n := rapid.Int32Range(0, 20).Draw(t, "partitions")
			partitions[topic(i)], topics, total = n, append(topics, topic(i)), total+int(n)
		}
		var old []Member
		for i := range rapid.IntRange(1, 8).Draw(t, "members") {
			m := Member{ID: fmt.Sprint("m", i), Topics: topics}
			for range rapid.IntRange(0, 6).Draw(t, "has") { // vary the balanced starting point
				tp := TopicPartition{rapid.SampledFrom(topics).Draw(t, "t"), rapid.Int32Range(0, 19).Draw(t, "p")}
				if !slices.Contains(m.Current, tp) {
					m.Current = append(m.Current, tp)
				}
			}
			old = append(old, m)
		}
		give := func(all map[string][]TopicPartition) {
			for i := range old {
				old[i].Current = all[old[i].ID]
			}
		}
		before := Uniform(old, partitions)
		give(before)
		id := rapid.SampledFrom([]string{"a", "m35", "z"}).Draw(t, "new member") // sorts first, in the middle or last
		with := Uniform(append(slices.Clone(old), Member{ID: id, Topics: topics}), partitions)
		for _, m := range old {
			for _, tp := range with[m.ID] {
				if !slices.Contains(before[m.ID], tp) {
					t.Fatalf("A4: %v moved to %q when another member joined", tp, m.ID)
				}
			}
		}
		if share := total / (len(old) + 1); len(with[id]) != share {
			t.Fatalf("A4: the new member has %d partitions, want %d", len(with[id]), share)
		}
		give(with)
		without := Uniform(old, partitions)
		for _, m := range old {
			for _, tp := range with[m.ID] {
				if !slices.Contains(without[m.ID], tp) {
					t.Fatalf("A4: %q lost %v when another member left", m.ID, tp)
				}
			}
		}
	})
}

func TestByName(t *testing.T) {
	if ByName(Default) == nil || ByName("range") == nil || ByName("cooperative-sticky") != nil {
		t.Error("the assignor names differ from Kafka's")
	}
}
