package group

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine/batch"
)

// rewindModel runs the Coordinator with a member that notices losses, but commits without a leader epoch. A share group is
// reset, and its leader never saves.
type rewindModel struct {
	*rewindTest
	random *rand.Rand

	position  batch.Offset // of the member
	committed batch.Offset // what it has last committed
	processed batch.Offset // The group has committed exactly the records below it that are now in the log.
	reset     batch.Offset // likewise for the share group
}

func (m *rewindModel) end() batch.Offset { return m.ends[len(m.ends)-1] }

func (m *rewindModel) step() {
	healthy := m.status == LeaderResponded && m.log.appendErr == nil
	switch m.random.IntN(12) {
	case 0:
		m.elect(m.end(), m.end()+20)
	case 1:
		surviving := max(m.end()-batch.Offset(m.random.IntN(100)), 1)
		m.electLossy(surviving, surviving+batch.Offset(m.random.IntN(150)))
		m.position, m.processed, m.reset = min(m.position, surviving), min(m.processed, surviving), min(m.reset, surviving)
	case 2: // A restart and a move both load the log into a new Coordinator.
		m.restart()
	case 3:
		m.status = []LeaderStatus{LeaderResponded, LeaderResponded, LeaderUnreachable}[m.random.IntN(3)]
	case 4:
		m.log.failAppends([]error{nil, nil, ErrNotAvailable}[m.random.IntN(3)])
	case 5:
		m.c.VerifyOffsets(m.Context())
	case 6:
		if healthy {
			m.want(m.processed)
			m.wantShare(int64(m.reset))
			m.is(m.heartbeat(), nil)
		}
	case 7:
		if healthy {
			m.reset = m.end()
			m.resetShare(int64(m.reset))
		}
	default:
		// The coordinator takes an unchanged offset for that of an idle member.
		m.position = min(m.position+batch.Offset(m.random.IntN(50)), m.end())
		if m.position != m.committed && m.commitAt(m.position, batch.NoEpoch) == nil {
			m.committed, m.processed = m.position, m.position
		}
	}
}

func TestRewindModel(t *testing.T) {
	seeds := map[string]func(*rewindTest){}
	count := uint64(200)
	if testing.Short() {
		count = 10
	}
	for seed := range count {
		seeds[fmt.Sprint(seed)] = func(x *rewindTest) {
			m := rewindModel{rewindTest: x, random: rand.New(rand.NewPCG(seed, 0)),
				position: 100, committed: 100, processed: 100, reset: 100}
			m.join()
			m.commit(100)
			m.resetShare(100)
			for range 150 {
				synctest.Wait()
				m.step()
			}
		}
	}
	runRewindTests(t, seeds)
}
