package patches

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func TestHintRepeatsTheSelection(t *testing.T) {
	for want, to := range map[string][]string{
		"--to all":                            {"all"},
		"--to region:eu --to label:role=till": {"region:eu", "label:role=till"},
		"--to agent:till-1":                   {"agent:till-1"},
	} {
		require.Equal(t, "redflag rollout create 2026-12 "+want, (&approval{to: to}).rolloutHint("2026-12"))
	}
}

func TestApprovalRepairsUnlessThereIsNoWayBack(t *testing.T) {
	const contact = api.Duration(10 * time.Minute)
	for flags, want := range map[string]api.Install{
		"":                   {CheckServices: true, ContactWithin: contact},
		"--check services":   {CheckServices: true, ContactWithin: contact},
		"--contact-within 0": {CheckServices: true},
		"--release trixie":   {ContactWithin: contact},
		"--no-rollback":      {Irreversible: true},
	} {
		a := &approval{}
		require.NoError(t, a.command().ParseFlags(strings.Fields(flags)))
		how, err := a.install()
		require.NoError(t, err)
		want.Type, want.Reboot = api.InstallPatches, api.RebootIfNeeded
		require.Equal(t, want, *how, flags)
	}
}

func TestPoliciesAndFixesHaveTheDefaultsOfAnApproval(t *testing.T) {
	fix, err := defaultPolicy(nil, cli.NewBar(io.Discard))
	require.NoError(t, err)
	for _, text := range []string{"", "reboot-for-services: true\ncheck: [services]\ndownload-early: true"} {
		p, err := readSaved(t, "when: daily UTC\n"+text)
		require.NoError(t, err)
		require.Equal(t, fix.Install, p.Install)
		require.True(t, p.Install.CheckServices && p.Approval.RebootForServices && fix.Approval.RebootForServices)
		require.False(t, p.Plan.HasWaves() || p.Plan.NoEarlyDownload)
	}
	p, err := readSaved(t, "when: daily UTC\nno-rollback: true")
	require.NoError(t, err, "the timer's key may sign it")
	require.True(t, p.Install.Irreversible)
}
