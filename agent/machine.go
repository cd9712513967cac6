package agent

import (
	"runtime"

	"redflag/agent/host/selinux"
	"redflag/internal/base/telemetry"
)

// adaptToMachine lets the machine start the programs that are installed in dir, and logs what stands in the way.
func (a *Agent) adaptToMachine(dir string) {
	if err := selinux.LabelPrograms(a.cfg.Machine.System, dir); err != nil {
		a.log.Warn("SELinux may keep systemd from starting installed programs", telemetry.KeyError, err, "next", "run: sudo chcon -R -t bin_t "+dir)
	}
	if arch := a.cfg.Machine.Arch(); arch != runtime.GOARCH {
		a.log.Warn("this 64-bit agent runs on a 32-bit system, which lacks the libraries of 64-bit programs",
			"next", "give this machine the label arch="+arch+", and roll out the agent for "+arch+" to it")
	}
}
