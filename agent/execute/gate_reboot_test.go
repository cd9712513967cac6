package execute

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/comeback"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/wire/failures"
	"redflag/internal/wire/waits"
)

// newEncrypted returns a machine whose disk asks for a passphrase.
func newEncrypted(t *testing.T) *kernel {
	t.Helper()
	k := newKernel(t)
	for name, content := range map[string]string{"proc/cmdline": "ro", "etc/crypttab": "root UUID=1 none luks"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(k.system.Path(name)), 0o700))
		require.NoError(t, os.WriteFile(k.system.Path(name), []byte(content), 0o600))
	}
	return k
}

func TestDeferredRebootIsInTheScanWhileItIsTrue(t *testing.T) {
	k := newEncrypted(t)
	k.order(api.KindReboot, "")
	require.True(t, failures.StaysUp(k.work().Failure))
	require.Zero(t, k.timesAsked())
	need := func() string { return k.scanMachine(t.Context(), k.log).Reboot }
	k.comesUp("one")
	require.Contains(t, failures.WhyDeferred(need()), "passphrase")
	require.True(t, k.scanMachine(t.Context(), k.log).StaysUp)
	require.NoError(t, os.Remove(k.system.Path("etc/crypttab")))
	require.False(t, k.scanMachine(t.Context(), k.log).StaysUp)
	require.Equal(t, "an operator has asked for it", need())
	k.comesUp("two")
	require.Empty(t, need())
}

func TestDeferralIsOverruled(t *testing.T) {
	k := newEncrypted(t)
	k.rebootDespite = []comeback.Kind{comeback.Passphrase}
	k.order(api.KindReboot, "")
	k.goDown()

	k = newEncrypted(t)
	forced := command(1)
	forced.Kind, forced.Terms = api.KindReboot, &api.Terms{Force: true, End: time.Now().Add(time.Hour)}
	accept(t, k.journal, forced)
	k.goDown()
}

func TestWhatADeferralDoesToAnInstall(t *testing.T) {
	k := newEncrypted(t)
	k.order(api.KindInstall, "1.0")
	decide := func(payload api.InstallType, p install.Progress) (*task, error) {
		job := k.addTask(t.Context(), next(t, k.journal))
		job.payload, job.Install, job.pause = payload, &p, job.cancel
		job.terms.Force = true // which only a reboot can have
		return job, k.decideReboot(t.Context(), job)
	}
	_, err := decide(api.InstallPatches, install.Progress{Stage: install.StageRebooting, Restart: install.RestartSystem})
	require.ErrorAs(t, err, new(install.StayUpError))

	image, err := decide(api.InstallRAUC, install.Progress{Stage: install.StageRebooting, Restart: install.RestartSystem})
	require.ErrorIs(t, err, errPostponed)
	require.Equal(t, waits.Hold, image.rest.Code)

	_, err = decide(api.InstallModule, install.Progress{Stage: install.StageRebooting, Restart: install.RestartModule})
	require.NoError(t, err)
}
