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
	processed batch.Offset // The group has committed exactly the records below it that are now in the log.
	reset     batch.Offset // likewise for the share group
}

func (m *rewindModel) end() batch.Offset { return m.ends[len(m.ends)-1] }

// consume commits the next records. The consumer's position never leads its commit, because the broker cannot know that.
func (m *rewindModel) consume() {
	next := max(m.position, min(m.position+batch.Offset(m.random.IntN(50)), m.end()))
	err := m.commitAt(next, batch.NoEpoch)
	switch {
	case errors.Is(err, ErrUnknownMember):
		m.dropGeneration()
	case err == nil:
		if next > m.position && m.position > m.processed {
			m.Fatalf("a commit of %d skips the records from %d to %d", next, m.processed, m.position)
		}
		if next > m.position {
			m.position, m.processed = next, next
		}
		if m.request.Generation < 0 { // It rejoins after its last commit.
			m.rejoin()
		}
	}
}

func (m *rewindModel) rejoin() {
	m.status, m.log.appendErr = LeaderResponded, nil
	m.join()
	m.want(m.processed)
	m.position = m.processed
}

func (m *rewindModel) step() {
	healthy := m.status == LeaderResponded && m.log.appendErr == nil
	switch m.random.IntN(14) {
	case 0:
		m.elect(m.end(), m.end()+20)
	case 1:
		surviving := max(m.end()-batch.Offset(m.random.IntN(100)), 1)
		m.elect(surviving, surviving+batch.Offset(m.random.IntN(150)))
		m.processed, m.reset = min(m.processed, surviving), min(m.reset, surviving)
	case 2: // A restart and a move both load the log into a new Coordinator.
		m.restart()
	case 3:
		time.Sleep(time.Minute)
	case 4:
		m.status = []LeaderStatus{LeaderResponded, LeaderResponded, LeaderUnreachable}[m.random.IntN(3)]
	case 5:
		m.log.appendErr = []error{nil, nil, ErrNotAvailable}[m.random.IntN(3)]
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
	default:
		m.consume()
	}
}

func TestRewindModel(t *testing.T) {
	seeds := map[string]func(*rewindTest){}
	for seed := range uint64(200) {
		seeds[fmt.Sprint(seed)] = func(x *rewindTest) {
			m := rewindModel{x, rand.New(rand.NewPCG(seed, 0)), 100, 100, 100}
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
