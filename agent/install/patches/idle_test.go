package patches

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
)

func TestOnlyAnIdleSSHServerIsTried(t *testing.T) {
	idle := func(name, socket string) workloads.Workload {
		return workloads.Workload{Service: system.Service{Name: name, Enabled: true, OnDemand: true, NetworkSocket: socket}}
	}
	ssh := idle("ssh.service", "ssh.socket")
	now := workloads.Snapshot{All: map[string]workloads.Workload{
		"ssh.service": ssh, "sshd.service": ssh, "libvirtd.service": idle("libvirtd.service", "libvirtd-tls.socket"),
	}}
	require.Equal(t, []workloads.Workload{ssh}, idleServices(now))

	now.All["ssh.service"] = idle("ssh.service", "")
	require.Empty(t, idleServices(now), "somebody has stopped its socket")
}
