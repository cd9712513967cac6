package simtest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/trust"
)

const (
	// InstallTime is how long each change of a machine takes.
	InstallTime = 2 * time.Minute

	stepInstall   = "install"
	stepRollback  = "rollback"
	rebootProgram = "reboot"
	// checkProgram is the start of a health check. The name of the artifact follows.
	checkProgram = "works "
)

// run stands in for the programs of the machine: the steps of bundles, and health checks.
func (b *boot) run(_ context.Context, c process.Command) error {
	if artifact, ok := strings.CutPrefix(c.Argv[len(c.Argv)-1], checkProgram); ok {
		return b.check(artifact)
	}
	env := func(name string) string {
		i := slices.IndexFunc(c.Env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
		return c.Env[i][len(name)+1:]
	}
	switch filepath.Base(c.Argv[0]) {
	case rebootProgram:
		go b.reboot() //nolint:contextcheck // it outlives the agent
		return nil
	case "systemctl":
		return b.systemctl(c)
	case "rpm":
		b.query(c)
		return nil
	case stepInstall:
		return b.install(env("REDFLAG_NAME"), env("REDFLAG_VERSION"))
	case stepRollback:
		return b.undo(env("REDFLAG_NAME"), func(r *Record) { r.Running[env("REDFLAG_NAME")] = env("REDFLAG_PREVIOUS") })
	}
	return fmt.Errorf("a simulated machine has no program %s", c.Argv[0])
}

// query answers the rollback of a patch set, which asks rpm on any machine without dpkg. There are no kernels.
func (b *boot) query(c process.Command) {
	if slices.Contains(c.Argv, "--all") {
		for name, version := range b.Record().Packages {
			fmt.Fprintf(c.Out, "%s.%s %s\n", name, arch, version)
		}
	}
}

// install installs a version of a bundle. A lower one than the machine runs is a rollback.
func (b *boot) install(artifact, version string) error {
	c, running := Change{Release: b.fleet.Release(artifact, version)}, b.Record().Running[artifact]
	c.Fault = c.Release.faultOn(b.Name)
	if order, err := trust.CompareVersions(version, running); err == nil && order < 0 {
		c = Change{Release: b.fleet.Release(artifact, running), Rollback: true}
	}
	return b.change(c, func(r *Record) { r.Running[artifact] = version })
}

// change records a change, lets it take its time, and applies it.
func (b *boot) change(c Change, apply func(*Record)) error {
	var i int
	c.Began = time.Now()
	if err := b.note(func(r *Record) { i, r.Changes = len(r.Changes), append(r.Changes, c) }); err != nil {
		return err
	}
	if !c.Resumed && c.Fault == Kills {
		go func() {
			if b.sleep(InstallTime/2) == nil {
				b.Off()
			}
		}()
	}
	err := b.sleep(InstallTime)
	b.Machine.note(func(r *Record) { r.Changes[i].Ended = time.Now() })
	return errors.Join(err, b.note(func(r *Record) {
		apply(r)
		b.isolate(r, c.Fault == Isolates)
		if c.Rollback && c.Release.Artifact == api.PatchesArtifact { // no health check follows
			r.Changes[i].Worked = time.Now()
		}
	}))
}

// undo restores the version before a failed install.
func (b *boot) undo(artifact string, apply func(*Record)) error {
	return b.note(func(r *Record) {
		if c := r.last(artifact, anyChange); c != nil {
			c.Undone = time.Now()
		}
		apply(r)
		b.isolate(r, false)
	})
}
