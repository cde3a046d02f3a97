package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/wire/client"
)

// surveyTimeout limits how long plan waits for the cluster; the plan is printed regardless.
const surveyTimeout = 5 * time.Second

// survey prints which of the plan's topics and groups are already in use on the cluster.
func survey(ctx context.Context, w io.Writer, l *loaded, security client.Security) error {
	limited, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	notes, err := runner.Survey(limited, l.plan, runner.Options{Brokers: l.brokers, Security: security, Prepare: surveyTimeout})
	at := strings.Join(l.brokers, ",")
	switch {
	case err != nil:
		notes = []string{fmt.Sprintf("could not check which topics and groups are in use: %v", err)}
	case len(notes) == 0:
		notes = []string{"none of the plan's topics and groups is in use"}
	}

	// The survey also succeeds if only the bootstrap address answers, but a run does not.
	opts := kclient.Config{Brokers: l.brokers, Security: security}.Opts("plan")
	if err == nil || errors.Is(err, kclient.ErrUnreachable) || client.ConnectionFailed(err) {
		if wrong, ok := errors.AsType[*client.AdvertisedError](client.CheckAdvertised(ctx, l.brokers, opts...)); ok {
			notes = append(notes, wrong.Error())
		}
	}
	_, err = io.WriteString(w, output.WrapLines("\non "+at+"\n  "+strings.Join(notes, "\n  ")+"\n", columns.Of(w)))
	return err
}
