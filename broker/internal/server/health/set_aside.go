package health

import (
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

// pendingGrace is how long a pending copy is no problem. After a reassignment the broker deletes it within seconds.
const pendingGrace = time.Minute

// noticeBytes is the size up to which unconfirmed copies need no operator. A crash usually leaves kilobytes.
const noticeBytes = 1 << 30

// setAsideProblems describes what set-aside/ holds.
func setAsideProblems(copies []engine.Copy, now time.Time) (all []problem.Problem) {
	names, bytes := map[engine.CopyState][]string{}, int64(0)
	for _, c := range copies {
		bytes += c.Bytes
		if !c.State.Unresolved() || now.Sub(c.Since).Abs() >= pendingGrace {
			names[c.State] = append(names[c.State], path.Base(c.Dir))
		}
	}
	if last := names[engine.LastCopy]; len(last) > 0 {
		all = append(all, problem.Problem{Code: problem.RecordsSetAside, Message: "set-aside/ has the last copy of committed records " +
			"that the replicas lack, in " + text.Abridge(last, 5, ", ") + "; save them with `streambus log dump --values` before you delete it"})
	}
	others := len(names[engine.PendingCopy]) + len(names[engine.TieredCopy]) + len(names[engine.KeptCopy])
	if others+len(names[engine.UnconfirmedCopy]) == 0 {
		return all
	}
	parts := []string{fmt.Sprintf("set-aside/ in the data directory takes %s", humanize.Bytes(bytes))}
	if pending := names[engine.PendingCopy]; len(pending) > 0 {
		parts = append(parts, "the broker deletes "+text.Abridge(pending, 5, ", ")+" once the other replicas are in sync and verified")
	}
	if tiered := names[engine.TieredCopy]; len(tiered) > 0 {
		parts = append(parts, "the broker deletes "+text.Abridge(tiered, 5, ", ")+" once it has confirmed the records in the bucket")
	}
	if kept := names[engine.KeptCopy]; len(kept) > 0 {
		parts = append(parts, "delete "+text.Abridge(kept, 5, ", ")+" when you no longer need the old records")
	}
	if unconfirmed := names[engine.UnconfirmedCopy]; len(unconfirmed) > 0 {
		parts = append(parts, "the broker keeps the unconfirmed records in "+text.Abridge(unconfirmed, 5, ", ")+
			" as long as their topics' retention would")
	}
	parts = append(parts, "see `streambus cluster set-aside`")
	return append(all, problem.Problem{Code: problem.SetAside, Message: strings.Join(parts, "; "),
		Notice: others == 0 && bytes < noticeBytes})
}
