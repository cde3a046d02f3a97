package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// rewindModel runs the Coordinator with a consumer that validates no leader epochs, and that commits its position without a
// generation when it is refused. A share group is reset, and its leader never saves.
type rewindModel struct {
	*rewindTest
	random *rand.Rand

	position  batch.Offset // of the consumer
	committed batch.Offset // what it has last committed or fetched
	seen      batch.Offset // It has read all records below it that are now in the log.
	excused   bool         // A loss or a session timeout since its join may remove it.
	processed batch.Offset // The group has committed exactly the records below it that are now in the log.
	reset     batch.Offset // likewise for the share group
}

func (m *rewindModel) end() batch.Offset { return m.ends[len(m.ends)-1] }

// read advances the consumer without a commit. It reads nothing between its refusal and its rejoin.
func (m *rewindModel) read() {
	if m.request.Generation < 0 {
		return
	}
	next := max(m.position, min(m.position+batch.Offset(m.random.IntN(50)), m.end()))
	if m.position == m.seen {
		m.seen = next
	}
	m.position = next
}

func (m *rewindModel) commitPosition() {
	err := m.commitAt(m.position, batch.NoEpoch)
	switch {
	case errors.Is(err, ErrUnknownMember):
		m.dropGeneration()
	case err == nil:
		if m.position > m.committed {
			if m.position > m.seen {
				m.Fatalf("a commit of %d skips the records from %d", m.position, m.seen)
			}
			m.committed, m.processed = m.position, m.position
		}
		if m.request.Generation < 0 { // It rejoins after its last commit.
			m.rejoin()
		}
	}
}

func (m *rewindModel) rejoin() {
	m.status = LeaderResponded
	m.log.failAppends(nil)
	m.join()
	m.want(m.processed)
	m.position, m.committed, m.seen, m.excused = m.processed, m.processed, m.processed, false
}

func (m *rewindModel) step() {
	healthy := m.status == LeaderResponded && m.log.appendErr == nil
	switch m.random.IntN(17) {
	case 0:
		m.elect(m.end(), m.end()+20)
	case 1:
		surviving := max(m.end()-batch.Offset(m.random.IntN(100)), 1)
		m.electLossy(surviving, surviving+batch.Offset(m.random.IntN(150)))
		m.processed, m.reset = min(m.processed, surviving), min(m.reset, surviving)
		m.seen, m.excused = min(m.seen, surviving), true
	case 2: // A restart and a move both load the log into a new Coordinator.
		m.restart()
	case 3:
		time.Sleep(time.Minute)
		m.excused = true
	case 4:
		m.status = []LeaderStatus{LeaderResponded, LeaderResponded, LeaderUnreachable}[m.random.IntN(3)]
	case 5:
		m.log.failAppends([]error{nil, nil, ErrNotAvailable}[m.random.IntN(3)])
	case 6:
		m.c.VerifyOffsets(m.Context())
	case 7:
		if m.request.Generation >= 0 && errors.Is(m.heartbeat(), ErrUnknownMember) {
			m.dropGeneration()
		}
	case 8:
		if m.request.Generation < 0 {
			m.rejoin()
		}
	case 9:
		if healthy {
			m.want(m.processed)
			m.wantShare(int64(m.reset))
		}
	case 10:
		if healthy {
			m.reset = m.end()
			m.resetShare(int64(m.reset))
		}
	case 11, 12, 13:
		m.read()
	default:
		m.commitPosition()
	}
	if m.request.Generation < 0 && !m.excused {
		m.Fatal("the member was removed without a loss")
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
				position: 100, committed: 100, seen: 100, processed: 100, reset: 100}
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
