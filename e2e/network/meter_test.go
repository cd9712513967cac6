//go:build linux

package network

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// meter counts the IPv4 bytes on the link of a host, in both directions. The counters of the interface would
// add Ethernet headers, ARP and the broadcasts of the test network, which no provider bills.
type meter struct {
	t     *testing.T
	on    *netlab.Host
	began time.Time
}

// newMeter begins to count. It replaces an earlier meter of the host.
func newMeter(t *testing.T, on *netlab.Host) *meter {
	t.Helper()
	m := &meter{t: t, on: on}
	m.nft("add table ip bill", "delete table ip bill")
	m.nft("add table ip bill", "add counter ip bill both",
		"add chain ip bill down { type filter hook prerouting priority 0; }", `add rule ip bill down iifname "eth0" counter name both`,
		"add chain ip bill up { type filter hook postrouting priority 0; }", `add rule ip bill up oifname "eth0" counter name both`,
		"add counter ip bill opened", `add rule ip bill up oifname "eth0" tcp flags == syn counter name opened`)
	m.began = time.Now()
	return m
}

func (m *meter) nft(commands ...string) string {
	m.t.Helper()
	out, err := m.on.Command(m.t.Context(), "nft", strings.Join(commands, "; ")).CombinedOutput()
	require.NoError(m.t, err, "%s", out)
	return string(out)
}

var counted = regexp.MustCompile(`packets (\d+) bytes (\d+)`)

// bytes returns the count so far. A link that has carried nothing fails the test.
func (m *meter) bytes() float64 {
	m.t.Helper()
	_, bytes := m.read("both")
	require.NotZero(m.t, bytes, "the link is silent")
	return bytes
}

// connections returns how many the site has opened so far.
func (m *meter) connections() float64 {
	m.t.Helper()
	packets, _ := m.read("opened")
	return packets
}

func (m *meter) read(counter string) (packets, bytes float64) {
	m.t.Helper()
	out := m.nft("list counter ip bill " + counter)
	found := counted.FindStringSubmatch(out)
	require.NotNil(m.t, found, out)
	return harness.Must(strconv.ParseFloat(found[1], 64)), harness.Must(strconv.ParseFloat(found[2], 64))
}

// monthly scales the count to 30 days.
func (m *meter) monthly() float64 {
	m.t.Helper()
	return m.bytes() * 30 * 24 / time.Since(m.began).Hours()
}
