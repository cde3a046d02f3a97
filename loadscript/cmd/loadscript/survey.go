package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/drive"
	"github.com/streambus/streambus/loadscript/internal/kclient"
)

// surveyLimit is how long plan waits for a cluster: the plan is there without it.
const surveyLimit = 5 * time.Second

// survey prints what a run would meet on the cluster.
func survey(ctx context.Context, w io.Writer, l *loaded, security kclient.Security) error {
	ctx, cancel := context.WithTimeout(ctx, surveyLimit)
	defer cancel()
	notes, err := drive.Survey(ctx, l.plan, drive.Options{Brokers: l.brokers, Security: security, Prepare: surveyLimit})
	at := strings.Join(l.brokers, ",")
	switch {
	case err != nil:
		notes = []string{fmt.Sprintf("could not be asked who uses its topics and groups: %v", err)}
	case len(notes) == 0:
		notes = []string{"nobody else uses the topics and groups of this plan"}
	}
	_, err = fmt.Fprintf(w, "\non %s\n  %s\n", at, strings.Join(notes, "\n  "))
	return err
}
