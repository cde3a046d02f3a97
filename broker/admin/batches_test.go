package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A call for many names reports the requests that succeeded before one timed out, and blames no unreachable cluster.
func TestBulkCallsReportProgress(t *testing.T) {
	t.Parallel()
	var names []string
	for i := range 100 {
		names = append(names, fmt.Sprintf("n%02d", i))
	}
	length := func(rows []Result, err error) (int, error) { return len(rows), err }
	for key, change := range map[kmsg.Key]func(*Client) (int, error){
		kmsg.DeleteTopics:     func(c *Client) (int, error) { return length(c.DeleteTopics(t.Context(), false, names...)) },
		kmsg.CreatePartitions: func(c *Client) (int, error) { return length(c.AddPartitions(t.Context(), 2, false, names...)) },
		kmsg.CreateTopics: func(c *Client) (int, error) {
			rows, err := c.CreateTopics(t.Context(), NewTopic{Partitions: 1, Replication: 1}, names...)
			return len(rows), err
		},
	} {
		t.Run(key.Name(), func(t *testing.T) {
			t.Parallel()
			options := []kfake.Opt{kfake.NumBrokers(1)}
			if key != kmsg.CreateTopics {
				options = append(options, kfake.SeedTopics(1, names...))
			}
			cluster := kfake.MustCluster(options...)
			defer cluster.Close()
			requests := 0
			cluster.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				requests++
				return nil, nil, requests > 1 // no response
			})
			n, err := change(connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: 3 * time.Second}))
			text := fmt.Sprint(err)
			if n != firstBatch || !strings.Contains(text, "the request for n08") || !strings.Contains(text, "timed out") ||
				strings.Contains(text, ErrUnreachable.Error()) {
				t.Errorf("got %d rows, and %v", n, err)
			}
		})
	}
}
