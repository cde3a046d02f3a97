package decisions

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

var first = Partition{Topic: meta.UUID{1}}

// surveyed returns the rules with a survey of the partition.
func (c *cluster) surveyed(logs map[int32]Log, awaited ...int32) Policy {
	r := c.policy
	r.Survey.Awaited = map[int32]bool{}
	for _, id := range awaited {
		r.Survey.Awaited[id] = true
	}
	for id, l := range logs {
		r.Survey.Add(LeadershipOf(first, c.at()), id, l)
	}
	return r
}

func TestElectionsCompareLogs(t *testing.T) {
	type ids = []int32
	type logs = map[int32]Log
	whole, short := Log{End: 100}, Log{End: 90}
	torn, tornShort, knowing := Log{End: 100, Suspect: true}, Log{End: 90, Suspect: true}, Log{End: 100, Committed: 100}
	crashed := Log{End: 90, LostHeld: true}
	earlier := func(ends ...EpochEnd) (all [EarlierEpochs]EpochEnd) {
		copy(all[:], ends)
		return all
	}
	for _, x := range []struct {
		name        string
		before      ids // fenced first, which leaves them ineligible
		up, awaited ids
		logs        logs
		unclean     bool
		want        string
	}{
		{name: "equal logs go by assignment order", up: ids{3, 2, 1}, logs: logs{1: whole, 2: whole, 3: whole}, want: "leader 1"},
		{name: "the longest log leads", up: ids{1, 2, 3}, logs: logs{1: short, 2: short, 3: whole}, want: "leader 3"},
		{name: "a later epoch beats a longer log", up: ids{1, 2}, logs: logs{1: whole, 2: {LastEpoch: 1, End: 95}}, want: "leader 2"},
		{name: "a log that retention has emptied goes by its end", up: ids{1, 2},
			logs: logs{1: short, 2: {LastEpoch: batch.NoEpoch, Start: 100, End: 100}}, want: "leader 2"},
		{name: "an intact log beats an equal corrupt one", up: ids{1, 2}, logs: logs{1: {End: 100, Partial: true}, 2: whole}, want: "leader 2"},
		{name: "one trusted replica does not wait for stopped ones", up: ids{2}, logs: logs{2: whole}, want: "leader 2"},
		{name: "but for one that is starting", up: ids{1}, awaited: ids{2}, logs: logs{1: short}, want: "leader -1"},
		{name: "two replicas do not wait for a third", up: ids{1, 2}, awaited: ids{3}, logs: logs{1: short, 2: whole}, want: "leader 2"},
		{name: "a longer log is awaited until it is unfenced", up: ids{1}, awaited: ids{2}, logs: logs{1: short, 2: whole}, want: "leader -1"},
		{name: "an equal one is not", up: ids{2}, awaited: ids{1}, logs: logs{1: whole, 2: whole}, want: "leader 2"},
		{name: "one suspect replica waits for stopped ones", up: ids{1}, logs: logs{1: torn}, want: "may have lost records that brokers [2 3]"},
		{name: "two suspect replicas do not", up: ids{1, 2}, logs: logs{1: tornShort, 2: torn}, want: "leader 2"},
		{name: "nor does one, if the others cannot be opened", up: ids{1, 2, 3},
			logs: logs{1: {Offline: true}, 2: torn, 3: {Offline: true}}, want: "leader 2"},
		{name: "an ineligible replica is no witness", before: ids{1}, up: ids{1, 2}, logs: logs{1: short, 2: tornShort}, want: "brokers [3]"},
		{name: "a replica that lacks committed records waits for an eligible one", before: ids{1}, up: ids{1, 2},
			logs: logs{1: knowing, 2: short}, want: "brokers [3]"},
		{name: "without one, the replica that has them leads", before: ids{1}, up: ids{1, 2, 3},
			logs: logs{1: knowing, 2: short, 3: short}, want: "leader 1, epoch 3, ISR [1], eligible []"},
		{name: "an ineligible log that extends the only eligible one leads", before: ids{1}, up: ids{1, 2},
			logs: logs{1: whole, 2: short}, want: "leader 1"},
		{name: "one of a later epoch does not", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: 1, End: 100}, 2: short}, want: "leader 2"},
		{name: "nor one that has deleted records", before: ids{1}, up: ids{1, 2},
			logs: logs{1: whole, 2: {Start: 5, End: 90}}, want: "leader 2"},
		{name: "a replica that has lost what it held does not lead alone", up: ids{1}, logs: logs{1: crashed}, want: "brokers [2 3] have flushed"},
		{name: "the better of two such replicas leads", up: ids{1, 2}, logs: logs{1: crashed, 2: {End: 100, LostHeld: true}}, want: "leader 2"},
		{name: "an ineligible log leads if it continues a rolled-back one and such a replica", before: ids{1}, up: ids{1, 2, 3},
			logs: logs{1: whole, 2: {End: 50}, 3: crashed}, want: "leader 1"},
		{name: "so those two wait for a third that is starting", before: ids{1}, up: ids{2, 3}, awaited: ids{1},
			logs: logs{2: {End: 50}, 3: crashed}, want: "leader -1"},
		{name: "but not for a stopped one", before: ids{1}, up: ids{2, 3}, logs: logs{2: {End: 50}, 3: crashed}, want: "leader 3"},
		{name: "a shorter ineligible log shows that it lacks nothing", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {End: 50}, 2: crashed}, want: "leader 2"},
		{name: "an empty one does not", before: ids{1}, up: ids{1, 2}, logs: logs{1: {LastEpoch: batch.NoEpoch}, 2: crashed}, want: "have flushed"},
		{name: "unless it has been in the ISR", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: batch.NoEpoch, LostHeld: true}, 2: crashed}, want: "leader 2"},
		{name: "one empty log does not stand for all others", before: ids{1}, up: ids{1, 2, 3},
			logs: logs{1: {LastEpoch: batch.NoEpoch}, 2: crashed, 3: {Offline: true}}, want: "have flushed"},
		{name: "one that is starting over does not", before: ids{1}, up: ids{1, 2}, logs: logs{1: {End: 50, Short: true}, 2: crashed}, want: "have flushed"},
		{name: "an ineligible log that continues it in later epochs leads", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: 2, End: 100, Earlier: earlier(EpochEnd{1, 97}, EpochEnd{0, 90})}, 2: crashed}, want: "leader 1"},
		{name: "so does one that knows the lost records to be committed", before: ids{1}, up: ids{1, 2},
			logs: logs{1: knowing, 2: crashed}, want: "leader 1"},
		{name: "one that diverges from it does not", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: 2, End: 100, Earlier: earlier(EpochEnd{1, 97}, EpochEnd{0, 89})}, 2: crashed}, want: "leader 2"},
		{name: "one with too many later epochs tells nothing", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: 4, End: 100, Earlier: earlier(EpochEnd{3, 99}, EpochEnd{2, 98}, EpochEnd{1, 97})}, 2: crashed}, want: "have flushed"},
		{name: "nor does one with records that it has deleted", before: ids{1}, up: ids{1, 2},
			logs: logs{1: whole, 2: {Start: 5, End: 90, LostHeld: true}}, want: "have flushed"},
		{name: "any log continues an empty one", before: ids{1}, up: ids{1, 2},
			logs: logs{1: {LastEpoch: 1, End: 3}, 2: {LastEpoch: batch.NoEpoch, LostHeld: true}}, want: "leader 1"},
		{name: "a replica that is starting over does not lead", up: ids{1, 2, 3},
			logs: logs{1: {End: 5, Short: true}, 2: {Offline: true}, 3: {Offline: true}}, want: "brokers [1] lack committed records"},
		{name: "nor is it a witness", up: ids{1, 2}, logs: logs{1: {End: 5, Short: true}, 2: torn}, want: "brokers [3]"},
		{name: "nor does its later epoch count", up: ids{1, 2}, logs: logs{1: {LastEpoch: 1, End: 5, Short: true}, 2: whole},
			want: "leader 2, epoch 2, ISR [2], eligible [3]"},
		{name: "but it leads after an unclean election", up: ids{1}, logs: logs{1: {End: 5, Short: true}}, unclean: true,
			want: "leader 1, epoch 100000"},
		{name: "ineligible replicas alone do not lead", before: ids{1}, up: ids{1}, logs: logs{1: knowing}, want: "none of the eligible"},
		{name: "an unclean election accepts a suspect replica, and is recorded", up: ids{1}, logs: logs{1: torn}, unclean: true,
			want: "leader 1, epoch 100000"},
		{name: "a clean one is not", up: ids{1}, logs: logs{1: whole}, unclean: true, want: "leader 1, epoch 2,"},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.policy.Unclean = func(*meta.Topic) bool { return x.unclean }
			c.fence(x.before...)
			c.do(c.policy.Fence(c.image, 1, 2, 3), nil)
			for _, id := range x.up {
				c.ready(id)
			}
			if c.at().Leader != meta.NoBroker || len(c.policy.Leaderless(c.image, meta.NoBroker)) != 3 {
				t.Fatalf("without a survey: %s", c.describe())
			}
			r, blocked := c.surveyed(x.logs, x.awaited...), ""
			r.Blocked = func(_ string, _ int32, obstacle string) { blocked = obstacle }
			c.do(r.Reconcile(c.image), nil)
			if got := c.describe() + "; " + blocked; !strings.Contains(got, x.want) || blocked != "" && c.at().Leader != meta.NoBroker {
				t.Errorf("got %s, want %s", got, x.want)
			}
		})
	}
}

func TestLiveISRNeedsNoSurvey(t *testing.T) {
	c := newCluster(t, 3)
	c.fence(1)
	if c.describe() != "leader 2, epoch 1, ISR [2 3], eligible []" {
		t.Error(c.describe())
	}
}

func TestSurveyExpires(t *testing.T) {
	c := newCluster(t, 3)
	c.do(c.policy.Fence(c.image, 1, 2, 3), nil)
	r := c.surveyed(map[int32]Log{1: {End: 100}})
	c.register(1, 9)
	c.do(r.Ready(c.image, 1, c.image.Registered[1].Epoch))
	if c.at().Leader != meta.NoBroker {
		t.Errorf("the report of an earlier incarnation counts: %s", c.describe())
	}
}

func TestDepose(t *testing.T) {
	for _, x := range []struct {
		name      string
		minISR    int
		isr       []int32
		committed batch.Offset // by the leader
		want      string
	}{
		{"an in-sync follower leads", 2, []int32{1, 2, 3}, 50, "leader 3, epoch 1, ISR [2 3], eligible []"},
		{"another in-sync replica comes first", 2, []int32{1, 2}, 50, "leader 2, epoch 1, ISR [2], eligible []"},
		{"eligible replicas are surveyed", 2, []int32{1}, 50, "leader -1, epoch 1, ISR [], eligible [2 3]"},
		{"without any, the follower is eligible", 1, []int32{1}, 50, "leader -1, epoch 1, ISR [], eligible [3]"},
		{"a leader that has committed other records stays", 1, []int32{1}, 51, "leader 1, epoch 0, ISR [1], eligible []"},
	} {
		c := newCluster(t, 3)
		c.policy.MinISR = func(*meta.Topic) int { return x.minISR }
		if err := c.propose(x.isr...); err != nil {
			t.Fatal(err)
		}
		all := []Objection{{Leadership{Partition: first}, 50}}
		if changes, _, _ := c.policy.Depose(c.image, 3, c.image.Registered[3].Epoch, all); len(changes) > 0 || len(Disputed(c.image, all)[1]) != 1 {
			t.Errorf("%s: the leader is not surveyed first", x.name)
		}
		changes, conflicts, err := c.surveyed(map[int32]Log{1: {End: 60, Committed: x.committed}}).Depose(c.image, 3, c.image.Registered[3].Epoch, all)
		c.do(changes, err)
		if c.describe() != x.want || (len(conflicts) > 0) != (x.committed > 50) {
			t.Errorf("%s: %s with conflicts %v, want %s", x.name, c.describe(), conflicts, x.want)
		}
	}
}

func TestUncleanEpochs(t *testing.T) {
	for _, current := range []batch.Epoch{0, 7, uncleanEpochs - 1, uncleanEpochs, lastUncleanEpoch - 1, lastUncleanEpoch + 5} {
		next := uncleanEpoch(current)
		if next <= current || LastUnclean(next) <= current || LastUnclean(next+1) <= current || LastUnclean(current) > current {
			t.Errorf("an unclean election in epoch %d gives %d, which does not record it", current, next)
		}
	}
}
