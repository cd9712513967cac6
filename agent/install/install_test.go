package install_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/process"
	"redflag/agent/install"
	"redflag/agent/install/checks"
	"redflag/agent/install/enginetest"
	"redflag/agent/install/installtest"
	"redflag/api"
)

func TestDebUpgradesAndGoesBack(t *testing.T) {
	b := enginetest.New(t)
	b.NeedDpkg(t)
	old, next := installtest.Deb(t, "1.0"), installtest.Deb(t, "2.0")
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "1.0", old), old))
	require.Equal(t, "1.0", b.DpkgVersion(t))
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "2.0", next), next))
	require.Equal(t, "2.0", b.DpkgVersion(t))

	store := b.Engine(t).Store
	cur, err := store.Current("app")
	require.NoError(t, err)
	prev, err := store.Previous("app")
	require.NoError(t, err)
	b.Begin(t, install.Progress{New: *prev, Old: cur, IsRollback: true})
	require.NoError(t, b.Work(t, nil, nil))
	require.Equal(t, "1.0", b.DpkgVersion(t), "a rollback by command")

	broken := []byte("not a package")
	require.Error(t, b.Install(t, enginetest.RecordFor(api.InstallDeb, "3.0", broken), broken))
	require.Equal(t, "1.0", b.DpkgVersion(t))
}

func TestDebFirstInstallGoesBackToNothing(t *testing.T) {
	b := enginetest.New(t)
	b.NeedDpkg(t)
	payload := installtest.Deb(t, "1.0")
	r := enginetest.RecordFor(api.InstallDeb, "1.0", payload)
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "false"}}, api.Duration(50*time.Millisecond)
	err := b.Install(t, r, payload)
	var back *install.RolledBackError
	require.ErrorAs(t, err, &back)
	require.Equal(t, api.ErrorHealth, back.Class())
	require.Equal(t, "none", b.DpkgVersion(t))
}

// TestGateWaitsForAService passes once a service that is slow has come up.
func TestGateWaitsForAService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := enginetest.New(t)
		r := enginetest.RecordFor(api.InstallFile, "1.0", []byte("x"))
		r.Install.CheckWithin = api.Duration(20 * time.Second)
		r.Install.Checks = []api.HealthCheck{{Kind: api.CheckCommand, Target: "cd " + b.Dir + " && { test -e second || { test -e first && : > second; : > first; exit 1; }; }"}}
		require.NoError(t, b.Install(t, r, []byte("x")))
		require.FileExists(t, b.Path("second"))
	})
}

// The last round of the checks begins as the gate ends, and has no time to print anything.
func TestGateReportsTheLastWholeRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 4 { // the order of two timers of the same instant is random
			r := enginetest.RecordFor(api.InstallFile, "1.0", []byte("x"))
			r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckCommand, Target: "echo no; echo licence; exit 1"}}, api.Duration(4*time.Second)
			var back *install.RolledBackError
			require.ErrorAs(t, enginetest.New(t).Install(t, r, []byte("x")), &back)
			require.Regexp(t, `no\slicence`, back.Cause.Message)
		}
	})
}

func TestFileFirstInstallGoesBackToNothing(t *testing.T) {
	b := enginetest.New(t)
	r := enginetest.RecordFor(api.InstallFile, "1.0", []byte("x"))
	r.Install.Checks, r.Install.CheckWithin = []api.HealthCheck{{Kind: api.CheckTCP, Target: "127.0.0.1:1"}}, api.Duration(50*time.Millisecond)
	var back *install.RolledBackError
	require.ErrorAs(t, b.Install(t, r, []byte("x")), &back)
	_, err := os.Lstat(b.Path("artifacts", "app", "current"))
	require.ErrorIs(t, err, os.ErrNotExist)
}

func TestBundleThatRefusesChangesNothing(t *testing.T) {
	b := enginetest.New(t)
	payload := installtest.Bundle(t, map[string]string{"pre": "#!/bin/sh\necho no room; exit 3\n", "install": "#!/bin/sh\n: > ../../../../touched\n"})
	err := b.Install(t, enginetest.RecordFor(api.InstallExec, "1.0", payload), payload)
	require.ErrorContains(t, err, "no room")
	var back *install.RolledBackError
	require.Regexp(t, "no room$", err.Error(), "no word of a rollback follows")
	require.NotErrorAs(t, err, &back)
	require.NoFileExists(t, b.Path("touched"))
}

// TestScriptsDoNotSeeTheAgentsSecrets keeps the token out of what others run.
func TestScriptsDoNotSeeTheAgentsSecrets(t *testing.T) {
	t.Setenv("REDFLAG_TOKEN", "secret")
	var out process.Tail
	require.NoError(t, checks.Run(t.Context(), []api.HealthCheck{{Kind: api.CheckCommand, Target: "env"}}, &out))
	require.NotContains(t, out.String(), "secret")
}

func TestSelfThatDoesNotPollChangesNothing(t *testing.T) {
	b := enginetest.New(t)
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("0.9"), 0o755))
	require.NoError(t, b.Install(t, enginetest.RecordFor(api.InstallSelf, "1.0", []byte("1.0")), []byte("1.0")))
	next, err := install.UpdatedBinary(b.Path("artifacts"), b.Path("base"))
	require.NoError(t, err)
	require.Equal(t, "1.0", installtest.Read(t, next))
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("a package upgrade"), 0o755))
	next, err = install.UpdatedBinary(b.Path("artifacts"), b.Path("base"))
	require.NoError(t, err)
	require.Empty(t, next, "what the package brings wins")
}

// TestSelfUnderAnotherName publishes the agent under a second name. The one that was installed
// last runs, and after a failed install the one before it.
func TestSelfUnderAnotherName(t *testing.T) {
	b := enginetest.New(t)
	require.NoError(t, os.WriteFile(b.Path("base"), []byte("0.9"), 0o755))
	installVersion := func(name, version string, checks ...api.HealthCheck) error {
		r := enginetest.RecordFor(api.InstallSelf, version, []byte(version))
		r.Name, r.Install.Checks, r.Install.CheckWithin = name, checks, api.Duration(1)
		return b.Install(t, r, []byte(version))
	}
	runs := func() string {
		path, err := install.UpdatedBinary(b.Path("artifacts"), b.Path("base"))
		require.NoError(t, err)
		return installtest.Read(t, path)
	}
	require.NoError(t, installVersion("agent", "1.0"))
	require.NoError(t, installVersion("redflag", "2.0"))
	require.Equal(t, "2.0", runs())
	require.NoError(t, installVersion("agent", "3.0"))
	require.Equal(t, "3.0", runs())
	enginetest.RequireRolledBack(t, installVersion("redflag", "4.0", api.HealthCheck{Kind: api.CheckCommand, Target: "false"}))
	require.Equal(t, "3.0", runs())
}
