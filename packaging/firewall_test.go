package packaging

import (
	"encoding/xml"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/wire/copies"
)

func TestFirewallProfilesHaveTheAgentsPorts(t *testing.T) {
	want := fmt.Sprintf("%d/tcp|%d/udp", copies.SwarmPort, copies.DiscoveryPort)
	ufw, err := os.ReadFile("redflag.ufw")
	require.NoError(t, err)
	require.Contains(t, string(ufw), "\nports="+want+"\n")

	firewalld, err := os.ReadFile("redflag-agent.xml")
	require.NoError(t, err)
	var service struct {
		Ports []struct {
			Number   string `xml:"port,attr"`
			Protocol string `xml:"protocol,attr"`
		} `xml:"port"`
	}
	require.NoError(t, xml.Unmarshal(firewalld, &service))
	var ports []string
	for _, p := range service.Ports {
		ports = append(ports, p.Number+"/"+p.Protocol)
	}
	require.Equal(t, want, strings.Join(ports, "|"))
}
