// Package kinds lists the kinds of flow, so that the runner needs to name none.
package kinds

import (
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/flow/consume"
	"github.com/streambus/streambus/loadscript/internal/flow/produce"
	"github.com/streambus/streambus/loadscript/internal/flow/replies"
	"github.com/streambus/streambus/loadscript/internal/flow/watch"
)

// All lists the kinds in the order in which they open, get ready and close. Producers precede their readers, who
// wait for the probes and must see every outcome. The wait for replies has no idle timeout, so it comes last.
var All = []flow.Kind{watch.New, produce.New, consume.New, replies.New}
