package descriptors

import "testing"

func TestConnectionsLeaveFilesToTheLogs(t *testing.T) {
	for _, c := range []struct {
		limit             uint64
		open, conns, want int
	}{
		{1 << 20, 100, 0, 786357}, // a quarter is left
		{200, 20, 0, 116},         // but at least minFreeFiles
		{200, 120, 100, 116},      // open connections do not count as other files
		{200, 199, 10, 1},         // always one, for the operator
		{1<<64 - 1, 20, 0, 805306353},
	} {
		if got := allowedConnections(c.limit, c.open, c.conns); got != c.want {
			t.Errorf("limit %d, %d open, %d of them connections: %d allowed, want %d", c.limit, c.open, c.conns, got, c.want)
		}
	}
}
