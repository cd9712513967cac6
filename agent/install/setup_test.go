package install

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/versions"
	"redflag/agent/host/workloads"
	"redflag/agent/install/setup"
	"redflag/api"
)

// windows is the list of apps of a machine, with one product. e2e/platforms runs real installers.
type windows struct {
	installed  []string
	downgrades bool // an older installer replaces a newer version
	uninstalls int
}

type app struct {
	*windows

	version string
}

func (a app) State() (setup.State, error) {
	switch {
	case a.Verify() == nil:
		return setup.Installed, nil
	case len(a.installed) > 0:
		return setup.Other, nil
	}
	return setup.Absent, nil
}

func (a app) Verify() error {
	if !slices.Contains(a.installed, a.version) {
		return errors.New("not installed")
	}
	return nil
}

func (a app) Install(context.Context) (bool, error) {
	if len(a.installed) > 0 && a.installed[0] > a.version && !a.downgrades {
		return false, errors.New("a newer version is installed")
	}
	a.installed = []string{a.version}
	return false, nil
}

func (a app) Remove(context.Context) (bool, error) {
	a.installed = nil
	a.uninstalls++
	return false, nil
}

func TestOnlyAnOperatorUninstallsWhatWasThereBefore(t *testing.T) {
	for name, c := range map[string]struct {
		kind       api.InstallType
		downgrades bool
		want       string // the version after a failed update
	}{
		"a package":                       {api.InstallMSI, true, "2"},
		"a setup program":                 {api.InstallEXE, true, "1"},
		"one that refuses to be replaced": {api.InstallEXE, false, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, pc := t.Context(), &windows{downgrades: c.downgrades}
			store, err := versions.Open(t.TempDir())
			require.NoError(t, err)
			s := &setupInstaller{FileInstaller: FileInstaller{store}, product: func(r *versions.Record) setupProgram { return app{pc, r.Version} }}
			apply := func(p Progress) (*Job, error) {
				job := &Job{Progress: p, Log: hclog.NewNullLogger(), Fill: func(io.Writer) error { return nil }, Save: func(*Progress) error { return nil }}
				require.NoError(t, s.FileInstaller.Stage(ctx, job))
				job.Found, _ = s.program(job, &job.New).State()
				_, err := s.Apply(ctx, job)
				return job, err
			}
			install := func(version string, old *versions.Record) *Job {
				job, err := apply(Progress{New: versions.Record{Name: "till", Version: version, FileName: "setup", Install: &api.Install{Type: c.kind}}, Old: old})
				require.NoError(t, err)
				return job
			}
			require.NoError(t, s.Revert(ctx, install("1", nil)))
			require.Empty(t, pc.installed, "a failed first install is removed")
			pc.uninstalls = 0

			first := install("1", nil)
			second := install("2", &first.New)
			err = s.Revert(ctx, second)
			require.Equal(t, c.want == "2", errors.Is(err, ErrNoRollback), err)
			current, err := store.Current("till")
			require.NoError(t, err)
			require.Equal(t, []string{c.want, c.want}, append(pc.installed, current.Version))

			second = install("2", &first.New)
			require.Equal(t, c.kind == api.InstallMSI, s.checkUndo(ctx, second) != nil)
			_, _ = apply(Progress{New: first.New, Old: &second.New, IsRollback: true, Victims: &workloads.Record{}})
			require.Equal(t, []string{c.want}, pc.installed, "after a repair")
			require.Zero(t, pc.uninstalls)

			_, err = apply(Progress{New: first.New, Old: &second.New, IsRollback: true})
			require.NoError(t, err)
			require.Equal(t, []string{"1"}, pc.installed)
			require.Equal(t, 1, pc.uninstalls)
		})
	}
}
