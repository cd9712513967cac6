// Package packaging contains the systemd units and init scripts, and the configuration of the Debian,
// RPM and MSI packages, and the scripts that build, sign and install a release.
//
// It owns the hardening of the units. It must never contain a path that exists on one
// machine only.
package packaging

import (
	"embed"
	"fmt"
	"strings"
)

//go:embed *.service *.timer *.conf *.openrc *.init
var files embed.FS

// The units, and the drop-in that lets the agent change the whole system.
const (
	AgentUnit    = "redflag-agent.service"
	NodeUnit     = "redflag-node.service"
	BackupUnit   = "redflag-backup.service"
	BackupTimer  = "redflag-backup.timer"
	NotifyUnit   = "redflag-notify.service"
	StandbyUnit  = "redflag-standby.service"
	PatchesUnit  = "redflag-patches.service"
	PatchesTimer = "redflag-patches.timer"
	UsersUnit    = "redflag-users.service"
	AgentSystem  = "redflag-agent-system.conf"

	// The scripts for machines without systemd.
	AgentOpenRC = "redflag-agent.openrc"
	AgentInit   = "redflag-agent.init"

	// ServicePath is the environment in which systemd starts a service, as far as it matters for a program's work.
	ServicePath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

	packagedBinary = "/usr/bin/redflag"
)

// Unit returns a unit that runs the binary at path.
func Unit(name, binary string) (string, error) {
	b, err := files.ReadFile(name)
	if err != nil {
		return "", fmt.Errorf("read unit: %w", err)
	}
	return strings.ReplaceAll(string(b), packagedBinary, binary), nil
}
