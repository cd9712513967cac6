package system

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// unitsOf parses units whose properties are separated by semicolons.
func unitsOf(units ...string) map[string]Service {
	return parseServices(strings.ReplaceAll(strings.Join(units, "\n\n"), "; ", "\n"))
}

func TestServiceBehindASocket(t *testing.T) {
	const (
		socket  = "Id=ssh.socket; Triggers=ssh.service; WantedBy=sockets.target; Listen=[::]:22 (Stream); Listen=/run/ssh (Stream); "
		service = "Id=ssh.service; TriggeredBy=ssh.socket; "
	)
	all := unitsOf(socket+"ActiveState=active", service+"ActiveState=inactive")
	require.Equal(t, Service{Name: "ssh.service", Enabled: true, BySocket: true, OnDemand: true, NetworkSocket: "ssh.socket"}, all["ssh.service"])
	require.True(t, all["ssh.service"].Daemon() && all["ssh.service"].Idle() && !all["ssh.service"].Down())
	require.True(t, all["ssh.socket"].Daemon() && all["ssh.socket"].Running)

	require.True(t, unitsOf(socket+"ActiveState=active", service+"ActiveState=failed")["ssh.service"].Down())
	require.True(t, unitsOf(socket+"ActiveState=failed", service+"ActiveState=active")["ssh.socket"].Down())
	require.True(t, unitsOf(socket+"ActiveState=inactive", service+"ActiveState=inactive")["ssh.socket"].Down())
	require.True(t, unitsOf("Id=ssh.socket; LoadState=not-found", "Id=ssh.service; ActiveState=inactive")["ssh.service"].Down())

	all = unitsOf("Id=ssh.socket; Triggers=ssh.service; ActiveState=inactive", service+"ActiveState=active; WantedBy=multi-user.target")
	require.False(t, all["ssh.socket"].Down(), "the service has taken its place")
	require.False(t, all["ssh.service"].BySocket)
}

func TestSocketsThatAreNotWatched(t *testing.T) {
	all := unitsOf(
		"Id=rfkill.socket; ActiveState=active; WantedBy=sys-devices-rfkill.device", "Id=rfkill.service; TriggeredBy=rfkill.socket",
		"Id=cups.socket; ActiveState=active; WantedBy=sockets.target; Listen=127.0.0.1:631 (Stream)", "Id=cups.service; TriggeredBy=cups.socket",
		"Id=sshd.socket; ActiveState=active; WantedBy=sockets.target; Accept=yes", "Id=sshd@3-192.0.2.1:22-192.0.2.9:4711.service; ActiveState=failed",
	)
	for name, s := range all {
		require.Equal(t, strings.HasPrefix(name, "cups.") || name == "sshd.socket", s.Daemon(), name)
		require.Empty(t, s.NetworkSocket, name)
	}
}

func TestContainerNamesItsUnit(t *testing.T) {
	all := map[string]Container{}
	parseContainers(all, "podman", "a 0 web running 0 restart= 0  unit=web.service\nb 0 db running 0 restart= 0 shop unit=db.service\n")
	require.Equal(t, []string{"", "web.service", "shop", "db.service"}, []string{all["a"].Artifact, all["a"].Unit, all["b"].Artifact, all["b"].Unit})
}
