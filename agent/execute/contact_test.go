package execute

import (
	"context"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/contact"
	"redflag/agent/host/versions"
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
		e.recordNetworkBeforeReboot(t.Context(), &task{Entry: entry}, &api.Install{ContactWithin: 1})
		require.Equal(t, tc.want, entry.Contact, name)
	}
}

// A crew may restart a ship's machine long before its window. The route of the port must not count then.
func TestWaitingRestartFollowsTheNetwork(t *testing.T) {
	route := contact.Route{Device: "eth0"}
	look := func(context.Context, netip.AddrPort) contact.Route { return route }
	j, err := journal.Open(filepath.Join(t.TempDir(), "journal"))
	require.NoError(t, err)
	defer j.Close()
	e := &Executor{journal: j, network: &contact.Probe{Nodes: silentNodes{}, Route: look}}
	set := versions.Record{Install: &api.Install{ContactWithin: 1}}
	waiting := &task{log: hclog.NewNullLogger(), routeDue: time.Now(), Entry: &journal.Entry{
		Contact: &journal.Contact{Before: contact.Network{Route: route}},
		Install: &install.Progress{New: set},
	}}

	next := e.refreshNetworkRecord(t.Context(), waiting, time.Now().Add(24*time.Hour))
	require.WithinDuration(t, time.Now().Add(routePause), next, time.Minute)
	require.NotNil(t, waiting.Contact)

	route = contact.Route{}
	waiting.routeDue = time.Now()
	e.refreshNetworkRecord(t.Context(), waiting, time.Time{})
	require.Nil(t, waiting.Contact)
}
