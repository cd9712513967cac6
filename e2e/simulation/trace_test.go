package simulation

import (
	"flag"
	"fmt"
	"strings"
	"time"

	"redflag/api"
)

var tracing = flag.Bool("steps", false, "print each step with its output")

const traceTime = "Jan 2 15:04:05"

func (s *story) trace(what, output string) {
	if *tracing {
		fmt.Printf("%s > %s\n%s", time.Now().UTC().Format(traceTime), what, output)
	}
}

// account describes where a story stands, for whoever has to explain a breach.
func (s *story) account() string {
	var out strings.Builder
	j := s.newJudge()
	for _, o := range j.orders {
		r := j.rollout(o)
		fmt.Fprintf(&out, "%s rollout %s %v: %s in wave %d of %d %s", o.at.UTC().Format(traceTime), o.id, o.release.Packages, r.State, r.Wave, r.Waves, r.Reason)
		for _, stop := range o.stops {
			fmt.Fprintf(&out, "; %s at %s", stop.kind, stop.From.UTC().Format(traceTime))
		}
		fmt.Fprintln(&out)
	}
	for _, m := range j.machines {
		for _, c := range m.changes {
			fmt.Fprintf(&out, "%s %s began %s %v %s, success: %t\n", c.Began.UTC().Format(traceTime), m.Name, describe(c.Change), c.Packages, c.Fault, c.Succeeded())
		}
	}
	for _, c := range j.commands {
		if c.State != api.StateSucceeded && !c.Kind.OnlyReads() {
			fmt.Fprintf(&out, "command %s is %s: %s %v\n", c.ID, c.State, c.Waiting, c.Failure)
		}
	}
	for _, e := range s.openEvents() {
		fmt.Fprintf(&out, "event %s: %s; %s\n", e.Kind, e.Summary, e.Advice)
	}
	return out.String()
}
