package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const debianIndex = "http://deb.example.org/dists/stable/InRelease"

// setWith returns a person's patch set that passes no block. Each package is a name and a version: "openssl 2".
func setWith(packages ...string) api.PatchSet {
	s := api.PatchSet{Frozen: epoch, Passes: []string{}, Indexes: []api.FrozenIndex{{Content: api.Content{Origins: []string{debianIndex}}}}}
	for _, p := range packages {
		name, version, _ := strings.Cut(p, " ")
		s.Packages = append(s.Packages, api.PatchPackage{Name: name, Arch: "amd64", Version: version})
	}
	return s
}

// publishesSet publishes a set, and returns its description.
func (r *rig) publishesSet(name string, s api.PatchSet) DescribeSet {
	r.Helper()
	payload, err := s.Encode()
	require.NoError(r, err)
	e := artifact(api.PatchesArtifact, name, r.TrustVersions()[RoleSnapshot]+1)
	e.Artifact.Length = int64(len(payload))
	e.Artifact.SHA256 = hexDigest(string(payload))
	e.Targets = Metadata{r.TrustVersions()[RoleTargets] + 1, fmt.Appendf(nil, `{"signed":{"targets":{"patches/%s":{"custom":{"install":{}}}}}}`, name)}
	r.must(e)
	description, err := NewDescribeSet(name, payload)
	require.NoError(r, err)
	return description
}

func setRollout(id, name string, s api.Selector) CreateRollout {
	e := rollout(id, s)
	e.Artifact, e.Version = api.PatchesArtifact, name
	e.Plan = &api.Plan{MaxFailurePercent: 10}
	return e
}

// rollsOutSet approves a set, and rolls it out to all machines under its name.
func (r *rig) rollsOutSet(name string, s api.PatchSet) {
	r.Helper()
	r.must(r.publishesSet(name, s), setRollout(name, name, everybody))
}

// installsSet carries out the command of agent i. result may be nil.
func (r *rig) installsSet(rolloutID string, i int, s api.State, result *api.PatchResult) {
	r.Helper()
	id := api.CommandID(rolloutID, agentName(i))
	r.must(lease(agentName(i), id))
	r.endsSet(rolloutID, i, s, result)
}

func (r *rig) endsSet(rolloutID string, i int, s api.State, result *api.PatchResult) {
	r.Helper()
	said := says("end", api.CommandID(rolloutID, agentName(i)), s)
	said.Log = &api.ExecutionLog{Patches: result}
	if s.Failed() {
		said.Failure = &api.Failure{Class: api.ErrorHealth, Message: "shop.service has failed"}
	}
	r.must(report(agentName(i), said))
}

// changing returns the result of a machine that has installed the packages at some positions.
func changing(positions ...int) *api.PatchResult {
	result := &api.PatchResult{Installed: len(positions), Tried: new(true), Versions: &api.PatchVersions{}}
	for _, i := range positions {
		result.Versions.Changed.Add(i)
	}
	return result
}

func (r *rig) waitCode(rolloutID string, i int) api.WaitCode {
	r.Helper()
	id := api.CommandID(rolloutID, agentName(i))
	require.False(r, r.state(id).Terminal(), id)
	return r.Verdict(id, nil).Code
}

// blockedVersions returns the versions of all blocks, in the form of setWith.
func (r *rig) blockedVersions() (all []string) {
	for _, b := range r.Blocks(nil) {
		for _, v := range b.Versions {
			all = append(all, v.Name+" "+v.Version)
		}
	}
	return all
}

// lackedSets returns the sets that agent i lacks although it reports none, each with whether a follow-up is due.
func (r *rig) lackedSets(i int) map[string]bool {
	sets := map[string]bool{}
	for _, d := range r.DesiredVersions(agentName(i), nil, true) {
		sets[d.Version] = d.Due
	}
	return sets
}

// fromSnapshot returns a machine that continues from a snapshot of r.
func fromSnapshot(t *testing.T, r *rig) *rig {
	t.Helper()
	next := newRig(t)
	require.NoError(t, next.Restore(bytes.NewReader(r.snapshot())))
	next.index = r.index
	next.now = r.now
	require.Equal(t, r.Blocks(nil), next.Blocks(nil))
	require.Equal(t, r.PatchDays(), next.PatchDays())
	return next
}

// scansOpenSSL reports a scan in which agent i lacks a security update of openssl.
func (r *rig) scansOpenSSL(i int, installed, candidate string) {
	r.Helper()
	update := api.PackageUpdate{Name: "openssl", Arch: "amd64", Installed: installed, Candidate: candidate, Security: true}
	r.must(scheduled(agentName(i), api.Inventory{At: r.now, Manager: "apt", Updates: []api.PackageUpdate{update}}))
}
