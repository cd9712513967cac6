package patches

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/policy/drafting"
)

func TestPreviewSaysWhereThereIsNoSafetyNet(t *testing.T) {
	p := preview{Draft: &drafting.Draft{}}
	p.NoSafetyNet = map[string][]string{"GRUB is on LVM": {"till-7", "till-9"}}
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	p.printNotes(cmd)
	require.Contains(t, out.String(), "no safety net on till-7, till-9: GRUB is on LVM\n")
	require.Contains(t, out.String(), "repair it on site")
}

func TestPolicysPreviewDoesNotPromiseUncheckedUpdates(t *testing.T) {
	answer := func(id string) drafting.Answer {
		return drafting.Answer{PatchGroup: api.PatchGroup{Agents: 1, Members: []string{id}}, Result: &api.PatchResult{}}
	}
	for ofPolicy, want := range map[bool]string{
		true:  `(?s)1 of 2 machines would install all.* 1 are not known.*keeps these updates back on till-7 .*: shop 2\n`,
		false: "2 of 2 machines would install all",
	} {
		p := preview{Draft: &drafting.Draft{}, DryRun: &drafting.DryRun{Answers: []drafting.Answer{answer("till-7"), answer("till-9")}}, ofPolicy: ofPolicy}
		p.Set.Packages = []api.PatchPackage{{Name: "openssl", Version: "2"}, {Name: "shop", Version: "2"}}
		p.Pending = []api.PatchPending{{}, {Unchecked: []string{"till-7"}}}
		var out strings.Builder
		cmd := &cobra.Command{}
		cmd.SetErr(&out)
		p.printNotes(cmd)
		require.Regexp(t, want, out.String())
	}
}

func TestPreviewNamesMachinesThatMayNotPatch(t *testing.T) {
	fits := drafting.Answer{PatchGroup: api.PatchGroup{Agents: 1}, Result: &api.PatchResult{}}
	p := preview{Draft: &drafting.Draft{}, DryRun: &drafting.DryRun{Answers: []drafting.Answer{fits}}}
	p.MayNotPatch = []string{"till-2"}
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	p.printNotes(cmd)
	require.Regexp(t, "1 of 2 machines would install .* 0 would keep .* 1 may not patch", out.String())
	require.Regexp(t, "(?s)will fail on till-2.*--system", out.String())
}
