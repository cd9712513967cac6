package daemon

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
)

func layOut(t *testing.T, s *system.System, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(s.Path(path)), 0o700))
	require.NoError(t, os.WriteFile(s.Path(path), []byte(content), 0o700))
}

func TestEnrolmentSaysWhatTheFilesAllow(t *testing.T) {
	s := &system.System{Root: t.TempDir()}
	for _, step := range []struct{ path, content, want string }{
		{"etc/redflag/agent.yaml", "region: eu", "but not reboot"},
		{"etc/systemd/system/multi-user.target.wants/redflag-agent.service", "", "is not allowed to install"},
		{"etc/redflag/agent.yaml", "allow-reboot: true", "is not allowed to install"},
		{"etc/systemd/system/redflag-agent.service.d/any.conf", "[Service]\nProtectSystem=no\n", "patches and reboot"},
	} {
		layOut(t, s, step.path, step.content)
		got, err := describePermissions(s)
		require.NoError(t, err)
		require.Contains(t, got, step.want)
	}
}

func TestSwitchingOffAptIsChecked(t *testing.T) {
	m := packages.Of(&system.System{Root: t.TempDir()})
	layOut(t, m.System, "usr/bin/apt-get", "")
	require.NoError(t, switchOffAutoUpdates(t.Context(), m))
	require.FileExists(t, m.Path(aptOffFile))

	layOut(t, m.System, "usr/bin/unattended-upgrade", "")
	layOut(t, m.System, "usr/bin/apt-config", "#!/bin/sh\necho \"DAYS='1'\"")
	require.ErrorContains(t, switchOffAutoUpdates(t.Context(), m), "still on")
}

func TestEachUpdateTimerIsSwitchedOff(t *testing.T) {
	const wants = "etc/systemd/system/timers.target.wants/"
	s := &system.System{Root: t.TempDir()}
	m := packages.With(s, packages.Zypper(s))
	for _, path := range []string{"usr/bin/zypper", "usr/bin/rpm", wants + "os-update.timer", wants + "transactional-update.timer"} {
		layOut(t, s, path, "")
	}
	layOut(t, s, "usr/bin/systemctl", "#!/bin/sh\ncd "+s.Path(wants)+"; case $1 in disable) rm $2;; enable) touch $2;; esac")
	require.Contains(t, describeAutoUpdates(t.Context(), m), "are on")
	require.NoError(t, switchOffAutoUpdates(t.Context(), m))
	require.Contains(t, describeAutoUpdates(t.Context(), m), "are off")

	layOut(t, s, "usr/lib/systemd/system/transactional-update.timer", "") // the package of the other one is gone
	require.NoError(t, switchOffAutoUpdates(t.Context(), m), "a second enrolment finds nothing to disable")
	require.NoError(t, restoreAutoUpdates(t.Context(), m))
	require.Equal(t, []string{s.Path(wants, "transactional-update.timer")}, matching(s, wants+"*"))
}

func TestMaskedTimerDoesNotStopTheRemoval(t *testing.T) {
	m := packages.Of(&system.System{Root: t.TempDir()})
	layOut(t, m.System, disabledTimers, "os-update.timer")
	layOut(t, m.System, "usr/lib/systemd/system/os-update.timer", "")
	layOut(t, m.System, "usr/bin/systemctl", "#!/bin/sh\nexit 1")
	require.Error(t, restoreAutoUpdates(t.Context(), m))

	require.NoError(t, os.MkdirAll(m.Path("etc/systemd/system"), 0o755))
	require.NoError(t, os.Symlink(os.DevNull, m.Path("etc/systemd/system/os-update.timer")))
	require.NoError(t, restoreAutoUpdates(t.Context(), m))
}

func TestNobodyIsToldToRemoveTheRunningKernel(t *testing.T) {
	require.Contains(t, unprovenKernel("6.1.0-31", "6.1.0-30").Hint, "remove that kernel's package")
	require.Contains(t, unprovenKernel("6.1.0-30", "6.1.0-30").Hint, "Do not remove that kernel")
}

func TestAgentStaysUntilAnotherMarksTheSlot(t *testing.T) {
	s := &system.System{Root: t.TempDir()}
	u := &uninstall{patching: patching{machine: packages.Of(s), dataDir: s.Path("data")}}
	require.NoError(t, u.checkSlots(), "the machine has no slots")
	layOut(t, s, "data/slots.json", `{"foreign":true}`)
	require.NoError(t, u.checkSlots())
	layOut(t, s, "data/slots.json", `{"boot":"1"}`)
	require.ErrorContains(t, u.checkSlots(), "would stop booting")
	layOut(t, s, "etc/systemd/system/multi-user.target.wants/rauc-mark-good.service", "")
	require.NoError(t, u.checkSlots())
}

func TestEditedFileOfAptIsNotDeleted(t *testing.T) {
	m := packages.Of(&system.System{Root: t.TempDir()})
	layOut(t, m.System, aptOffFile, aptOff+`Acquire::http::Proxy "http://proxy:3128";`)
	require.NoError(t, restoreAutoUpdates(t.Context(), m))
	require.FileExists(t, m.Path(aptOffFile))
}

func TestProgramStaysForANode(t *testing.T) {
	s := &system.System{Root: t.TempDir()}
	layOut(t, s, "usr/local/bin/redflag", "")
	layOut(t, s, "etc/redflag/node.yaml", "")
	require.NoError(t, os.Mkdir(s.Path("usr/bin"), 0o700))
	require.NoError(t, os.Symlink("/usr/local/bin/redflag", s.Path(sudoLink)))
	u := &uninstall{patching: patching{out: io.Discard, machine: packages.Of(s)}}
	require.NoError(t, u.removeProgram(t.Context()))
	require.FileExists(t, s.Path("usr/local/bin/redflag"))

	require.NoError(t, os.Remove(s.Path("etc/redflag/node.yaml")))
	require.NoError(t, u.removeProgram(t.Context()))
	require.Empty(t, matching(s, "usr/local/bin/*", "usr/bin/*", "etc/*"))
}

func TestEnrolmentNamesWhatStillUpdatesByItself(t *testing.T) {
	const wants = "etc/systemd/system/timers.target.wants/"
	s := &system.System{Root: t.TempDir()}
	m := packages.With(s, packages.Dnf(s))
	for _, path := range []string{"usr/bin/dnf", "usr/bin/rpm", wants + "dnf5-automatic.timer"} {
		layOut(t, s, path, "")
	}
	layOut(t, s, "usr/bin/systemctl", "#!/bin/sh\nrm "+s.Path(wants)+"/$2")
	require.Empty(t, m.Updaters(t.Context()), "the timer only downloads")
	layOut(t, s, "etc/dnf/dnf5-plugins/automatic.conf", "[commands]\napply_updates = yes\n")
	layOut(t, s, "usr/bin/snap", "")
	layOut(t, s, "var/lib/snapd/snaps/lxd_31333.snap", "")
	require.Contains(t, describeAutoUpdates(t.Context(), m), "are on (dnf5-automatic.timer)")
	require.NoError(t, switchOffAutoUpdates(t.Context(), m))
	require.Equal(t, []string{"snapd"}, m.Updaters(t.Context()))
	require.Contains(t, describeAutoUpdates(t.Context(), m), "snap refresh --hold")
}
