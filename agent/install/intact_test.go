package install_test

import (
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
	"redflag/payload/archive"
)

// TestInstalledFilesAreCompared changes what is installed, installs the same version
// again, and rolls that back to what was there.
func TestInstalledFilesAreCompared(t *testing.T) {
	b := enginetest.New(t)
	payload := []byte("good")
	r := enginetest.RecordFor(api.InstallFile, "1.0", payload)
	require.NoError(t, b.Install(t, r, payload))
	engine, file := b.Engine(t), b.Path("artifacts", "app", "current", "app.bin")
	holds := func() error {
		cur, err := engine.Store.Current("app")
		require.NoError(t, err)
		return engine.CheckInstalled(t.Context(), *cur, hclog.NewNullLogger())
	}
	require.NoError(t, holds())
	for _, damage := range []func() error{
		func() error { return os.Remove(file) },
		func() error { return os.WriteFile(file, []byte("evil"), 0o600) },
		func() error { return os.Chmod(file, 0o777) },
		func() error { return os.Chmod(file, 0o600) },
	} {
		require.NoError(t, damage())
		require.ErrorIs(t, holds(), archive.ErrChanged)
		require.NoError(t, b.Install(t, r, payload))
		require.NoError(t, holds())
	}

	require.NoError(t, os.WriteFile(file, []byte("hotfix"), 0o600))
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(1)
	var back *install.RolledBackError
	require.ErrorAs(t, b.Install(t, r, payload), &back)
	require.Equal(t, "hotfix", installtest.Read(t, file))
}

// TestChangedScriptsDoNotRun changes the scripts of a version that is kept for a rollback,
// and those of an install that a crash has interrupted.
func TestChangedScriptsDoNotRun(t *testing.T) {
	b := enginetest.New(t)
	one, two := installtest.Scripts(t, "1.0"), installtest.Scripts(t, "2.0")
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallExec, "1.0", one), one))
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallExec, "2.0", two), two))
	store := b.Engine(t).Store
	cur, err := store.Current("app")
	require.NoError(t, err)
	prev, err := store.Previous("app")
	require.NoError(t, err)
	evil := []byte("#!/bin/sh\n: > ../../../../evil\n")
	require.NoError(t, os.WriteFile(store.Files(prev, "install"), evil, 0o755))
	b.Begin(t, install.Progress{New: *prev, Old: cur, IsRollback: true})
	require.NoError(t, b.Work(t, one, nil))
	require.Equal(t, "1.0", installtest.Read(t, b.Path("live")))

	b.Begin(t, install.Progress{Stage: install.StageApplying, New: *cur, Old: prev})
	require.NoError(t, os.WriteFile(store.Files(cur, "rollback"), evil, 0o755))
	var back *install.RolledBackError
	require.ErrorAs(t, b.Work(t, two, nil), &back)
	require.Equal(t, "1.0", installtest.Read(t, b.Path("live")))
	require.NoFileExists(t, b.Path("evil"))
}
