package policy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/policy/drafting"
	"redflag/trust"
)

// rig is a run of the policy "daily" with a node that gives fixed answers. Any other request fails the test.
type rig struct {
	*run

	answers  map[string]any // by path
	today    string         // the name of a signed set with curl and sudo
	packages []api.PatchPackage
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{answers: map[string]any{"/v1/patchsets/blocks": []api.PatchBlock{}, "/v1/exclusions": []api.Exclusion{}}}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		answer, ok := r.answers[req.URL.Path]
		if !ok {
			t.Errorf("unexpected request %s %s", req.Method, req.URL)
			http.NotFound(w, req)
			return
		}
		body, _ := json.Marshal(answer)
		w.Write(body)
	}))
	t.Cleanup(node.Close)
	client := &api.Client{HTTP: node.Client(), Servers: []string{node.URL}}
	approval := &drafting.Approval{Client: client, Machines: api.Selector{All: true}}
	r.run = &run{Runner: &Runner{Client: client}, Policy: &Policy{Name: "daily", Approval: approval}}
	r.today = r.setOf(time.Now().Format(time.DateOnly))
	r.packages = []api.PatchPackage{{Name: "curl", Arch: "all", Version: "2"}, {Name: "sudo", Arch: "all", Version: "2"}}

	index := api.FrozenIndex{Content: api.Content{SHA256: strings.Repeat("a", 64), Size: 1, Origins: []string{"http://deb/InRelease"}}}
	set := api.PatchSet{Policy: r.Name, Indexes: []api.FrozenIndex{index}, Packages: r.packages}
	payload, err := json.Marshal(set)
	require.NoError(t, err)
	target := trust.Target{Length: int64(len(payload)), SHA256: fmt.Sprintf("%x", sha256.Sum256(payload))}
	r.signed.Targets = map[string]trust.Target{api.TargetPath(api.PatchesArtifact, r.today): target}
	r.answers["/v1/payloads/"+target.SHA256] = set
	return r
}

// signRemainder blocks sudo, and returns the name of a remainder that is signed, and has no rollout.
func (r *rig) signRemainder(age time.Duration) string {
	r.answers["/v1/patchsets/blocks"] = []api.PatchBlock{{Set: r.today, Versions: []api.PackageVersion{r.packages[1].PackageVersion()}}}
	rest := r.extraSetOf(r.today, "rest", "[{curl all 2}] []")
	r.signed.Targets[api.TargetPath(api.PatchesArtifact, rest)] = trust.Target{}
	r.answers["/v1/patchsets"] = []api.PatchSetStatus{{Version: rest, Approved: time.Now().Add(-age)}}
	return rest
}

func TestRemainderIsNotRepeatedOnceItsRolloutIsForgotten(t *testing.T) {
	r := newRig(t)
	r.signRemainder(31 * day)
	require.NoError(t, r.sendRemainder(t.Context()))
	require.Empty(t, r.out.Remainder)
}

func TestKeptBackPackageDoesNotRepeatARunningSet(t *testing.T) {
	r := newRig(t)
	repeated := func(state api.RolloutState, version string) string {
		r.rollouts = []api.Rollout{{ID: r.today, Version: r.today, Selector: r.Approval.Machines, State: state, Counts: map[api.State]int{api.StateKeptBack: 1}}}
		d := &drafting.Draft{}
		d.Set.Packages = []api.PatchPackage{{Name: "curl", Arch: "all", Version: version}}
		d.Pending = []api.PatchPending{{Agents: 1}}
		rollout, err := r.repeated(t.Context(), d)
		require.NoError(t, err)
		return rollout
	}
	require.Equal(t, r.today, repeated(api.RolloutRunning, "2"))
	require.Empty(t, repeated(api.RolloutRunning, "3"))
	require.Empty(t, repeated(api.RolloutDone, "2"))
	r.answers["/v1/patchsets/blocks"] = []api.PatchBlock{{Waiting: []string{r.today}}}
	require.Empty(t, repeated(api.RolloutRunning, "2"))
}

func TestPreviewNamesExtraSetsAndChangesNothing(t *testing.T) {
	r := newRig(t)
	r.dry = true
	r.Scan = true
	r.Warn = func(message, _ string) { t.Error(message) }
	rest := r.signRemainder(time.Hour)
	late := r.extraSetOf(r.today, "late", r.today+"[spare]")
	r.signed.Targets[api.TargetPath(api.PatchesArtifact, late)] = trust.Target{}
	r.answers["/v1/patchsets/days"] = []api.PatchDay{{Set: r.today, Rollout: r.today, Late: []string{"spare"}, Unscanned: []string{"laptop"}}}
	r.previewExtras(t.Context(), &drafting.Draft{})
	require.Equal(t, Outcome{Remainder: rest, CatchUp: late}, r.out)

	shown := 0
	r.Show = func(*drafting.Draft, *drafting.DryRun) { shown++ }
	require.NoError(t, r.sign(t.Context(), r.Approval, &drafting.Draft{}, late), "it needs no key")
	require.Equal(t, 1, shown)
}

func TestHaltFailsARunWithoutStoppingIt(t *testing.T) {
	r := newRig(t)
	r.rollouts = []api.Rollout{{ID: r.today, State: api.RolloutHalted}}
	require.NoError(t, r.checkStops())
	require.Equal(t, api.CodeConflict, api.CodeOf(r.firstOf(nil, r.checkHalts())))

	var warned string
	r.Warn = func(message, _ string) { warned = message }
	require.ErrorIs(t, r.firstOf(trust.ErrHash, r.checkHalts()), trust.ErrHash)
	require.Contains(t, warned, "is halted")
}

func TestHaltForLackOfProofBlamesNoPackage(t *testing.T) {
	r := newRig(t)
	r.rollouts = []api.Rollout{{ID: r.today, State: api.RolloutHalted, Cause: api.RolloutUnproved}}
	_, next := warning(r.checkHalts())
	require.Contains(t, next, "other canaries")
}

func TestUpdateAheadOfTheNodesIsReportedButNotPrintedAgain(t *testing.T) {
	r := newRig(t)
	r.Warn = func(message, _ string) { t.Error(message) }
	d := &drafting.Draft{}
	r.noteAheadOfNodes(d)
	require.Empty(t, r.warnings)
	d.AheadOfNodes = []string{"redflag 2.1.0-1"}
	r.noteAheadOfNodes(d)
	require.Len(t, r.warnings, 1)
	require.Contains(t, r.warnings[0].Message, "redflag 2.1.0-1")
}

func TestMissingFileIsReportedOnceMachinesKeepUpdatesBack(t *testing.T) {
	r := newRig(t)
	r.rollouts = []api.Rollout{{Version: r.today}}
	r.answers["/v1/patchsets"] = []api.PatchSetStatus{{Version: r.today, Regions: []api.PatchRegionStatus{{}, {Problem: "curl.deb is wrong"}}}}
	require.Zero(t, r.missingFile(t.Context(), r.today), "machines may get the file from its source")
	r.rollouts[0].Counts = map[api.State]int{api.StateKeptBack: 1}
	require.Contains(t, r.missingFile(t.Context(), r.today).Message, "curl.deb is wrong")
}

func TestExtraSetInheritsAPointOfNoReturn(t *testing.T) {
	r := newRig(t)
	r.Install = &api.Install{CheckServices: true}
	base := &drafting.Base{Name: r.today}
	require.Equal(t, r.Install, r.installFrom(base))
	r.signed.Targets[api.TargetPath(api.PatchesArtifact, r.today)] = trust.Target{Custom: api.TargetCustom{Install: &api.Install{Irreversible: true}}}
	require.True(t, r.installFrom(base).Irreversible)
	require.Equal(t, r.Install, r.installFrom(nil))
}
