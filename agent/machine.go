package agent

import (
	"path/filepath"
	"runtime"

	"redflag/agent/fetch"
	"redflag/agent/fetch/swarm"
	"redflag/agent/host/selinux"
	"redflag/internal/base/telemetry"
)

// ProgramDirs returns the directories in which an installed program can have a name. It may be a hard link to its
// download, and a file has only one SELinux label, so these directories must have the same one.
func ProgramDirs(dataDir string) []string {
	return []string{filepath.Join(dataDir, dirArtifacts), filepath.Join(dataDir, swarm.Dir), filepath.Join(dataDir, fetch.DirContents)}
}

// adaptToMachine lets the machine start the installed programs, and logs what stands in the way.
func (a *Agent) adaptToMachine() {
	for _, dir := range ProgramDirs(a.cfg.DataDir) {
		if err := selinux.LabelPrograms(a.cfg.Machine.System, dir); err != nil {
			a.log.Warn("SELinux may keep systemd from starting installed programs", telemetry.KeyError, err, "next", "run: sudo chcon -R -t bin_t "+dir)
		}
	}
	if arch := a.cfg.Machine.Arch(); arch != runtime.GOARCH {
		a.log.Warn("this 64-bit agent runs on a 32-bit system, which lacks the libraries of 64-bit programs",
			"next", "give this machine the label arch="+arch+", and roll out the agent for "+arch+" to it")
	}
}
