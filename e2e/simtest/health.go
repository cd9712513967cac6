package simtest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/agent/host/process"
	"redflag/api"
)

// harm returns the change of an artifact that makes the machine show one of some faults now, or nil. A bad package does
// harm for as long as its version is installed.
func (r *Record) harm(artifact string, faults ...Fault) *Change {
	current := r.last(artifact, kept)
	return r.last(artifact, func(c *Change) bool {
		if !slices.Contains(faults, c.Fault) {
			return false
		}
		if c.Fault == Breaks && time.Since(c.Ended) < BreaksAfter {
			return false
		}
		if artifact == api.PatchesArtifact {
			return r.Packages[c.Culprit.Name] == c.Culprit.Version
		}
		return c == current
	})
}

// Unhealthy reports whether a package keeps a service or a health check from working.
func (r *Record) Unhealthy() bool { return r.harm(api.PatchesArtifact, Fails, Breaks, Crashes) != nil }

// noteCheck records that the agent has looked at the result of the last change.
func (r *Record) noteCheck(artifact string) {
	c := r.last(artifact, kept)
	if c == nil {
		return
	}
	c.Checked = time.Now()
	if artifact == api.PatchesArtifact && c.Ended.Sub(c.Began) < InstallTime { // it has changed nothing
		return
	}
	harm := r.harm(artifact, Fails, Breaks, Crashes)
	faulty := harm == c || c.Fault == Fails || c.Fault == Crashes
	if !faulty && c.Worked.IsZero() {
		c.Worked = time.Now()
		c.Unhealthy = harm != nil
	}
}

// noteServicesCheck records the first look at the services after a patch set and its reboot. That is the health check of a
// set that names no other.
func (r *Record) noteServicesCheck() {
	c := r.last(api.PatchesArtifact, kept)
	if c != nil && !c.Ended.IsZero() && c.Checked.IsZero() && (!c.Reboots || r.Starts[len(r.Starts)-1].After(c.Ended)) {
		r.noteCheck(api.PatchesArtifact)
	}
}

// check is the health check of an artifact.
func (b *boot) check(artifact string) (problem error) {
	err := b.note(func(r *Record) {
		r.noteCheck(artifact)
		if c := r.harm(artifact, Fails, Breaks); c != nil {
			problem = fmt.Errorf("%s does not work", c.Release)
		}
	})
	return errors.Join(err, problem)
}

// systemctl knows a service for each package. A check of any unit is the health check of patch sets.
func (b *boot) systemctl(c process.Command) error {
	if slices.Contains(c.Argv, "is-active") {
		return b.check(api.PatchesArtifact)
	}
	if slices.Contains(c.Argv, "--property=InvocationID") { // no install restarts the unit of that check
		fmt.Fprintln(c.Out, "1")
		return nil
	}
	if slices.Contains(c.Argv, "start") || slices.Contains(c.Argv, "restart") {
		return b.note(func(r *Record) { r.Crashed = "" })
	}
	if slices.Contains(c.Argv, "*.service") {
		if err := b.note((*Record).noteServicesCheck); err != nil {
			return err
		}
	}
	r := b.Record()
	for name, version := range r.Packages {
		state := "active"
		crashed := func(c *Change) bool { return c.Fault == Crashes && c.Culprit == Package{name, version} }
		if r.last(api.PatchesArtifact, crashed) != nil || r.Crashed == name {
			state = "failed"
		}
		switch {
		case slices.Contains(c.Argv, "*.service"):
			fmt.Fprintf(c.Out, "Id=%s.service\nActiveState=%s\nWantedBy=multi-user.target\n\n", name, state)
		case slices.Contains(c.Argv, "--state="+state):
			fmt.Fprintf(c.Out, "%s.service\n", name)
		}
	}
	return nil
}
