package execute

import (
	"context"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/contact"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
)

type silentNodes struct{}

func (silentNodes) Reach(context.Context) bool { return false }

func (silentNodes) FirstHop() string { return "" }

func TestRestartThatHasWaitedWhileNoNodeAnswers(t *testing.T) {
	through := func(device string) *journal.Contact {
		return &journal.Contact{Before: contact.Network{Route: contact.Route{Device: device}}}
	}
	for name, tc := range map[string]struct {
		device  string
		repeats int
		want    *journal.Contact
	}{
		"the machine has a network":     {device: "wlan0", want: through("wlan0")},
		"it has none":                   {},
		"its first trial has broken it": {repeats: 1, want: through("eth0")},
	} {
		route := func(context.Context, netip.AddrPort) contact.Route { return contact.Route{Device: tc.device} }
		e := &Executor{network: &contact.Probe{Nodes: silentNodes{}, Route: route}}
		entry := &journal.Entry{Contact: through("eth0"), Install: &install.Progress{Trial: install.Trial{Repeats: tc.repeats}}}
		e.noteNetworkAgain(t.Context(), &task{Entry: entry}, &api.Install{ContactWithin: 1})
		require.Equal(t, tc.want, entry.Contact, name)
	}
}
