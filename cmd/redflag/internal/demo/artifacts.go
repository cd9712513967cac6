package demo

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/publish"
)

// publish signs and uploads a version, with a delta from the one before, and waits until every region has it.
func (m *Mesh) publish(ctx context.Context, path, name, version string, how *api.Install) (api.Artifact, error) {
	p := &publish.Publisher{Client: m.client, Keys: m.repo, Deltas: 1}
	a, err := p.File(ctx, path, name, version, how)
	if err != nil {
		return a, err
	}
	missing, err := publish.WaitSeeded(ctx, m.client, a, nil)
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("the demo has stopped because the published file has not reached these nodes: %s", strings.Join(missing, ", "))
	}
	return a, err
}

// allAtOnce is the plan of the chapters that show how machines download. The last chapter shows the default plan.
var allAtOnce = api.Plan{Waves: []api.Wave{{Percent: 100}}, NoSiteLimit: true}

// startInstall starts the rollout of a version.
func (m *Mesh) startInstall(ctx context.Context, id string, a api.Artifact, to api.Selector, plan api.Plan) (api.Rollout, error) {
	return m.client.CreateRollout(ctx, api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: a.Name, Version: a.Version, Selector: to, Plan: plan})
}

// awaitRollout returns a rollout once it no longer runs.
func (m *Mesh) awaitRollout(ctx context.Context, id string) (r api.Rollout, err error) {
	err = waitFor(ctx, "rollout "+id, func() (bool, error) {
		r = api.Rollout{}
		err := m.client.Do(ctx, http.MethodGet, "/v1/rollouts/"+id, nil, &r)
		return err == nil && r.State != api.RolloutRunning, err
	})
	return r, err
}

// countInstalled returns the number of agents whose installed file has exactly the published bytes.
func (m *Mesh) countInstalled(a api.Artifact) (n int) {
	for _, p := range m.agents {
		if p.has(a) {
			n++
		}
	}
	return n
}

// has reports whether an agent's installed file has exactly the published bytes.
func (p *process) has(a api.Artifact) bool {
	sum, err := hashInstalled(p, a.Name)
	return err == nil && sum == a.SHA256
}

// installedDir returns the directory of an artifact's installed version, relative to an agent's data directory.
func installedDir(artifact string) string { return filepath.Join("artifacts", artifact, "current") }

// hashInstalled returns the SHA-256 of the only installed file of an artifact, in hex, apart from
// the hidden files that the agent keeps there.
func hashInstalled(agent *process, artifact string) (string, error) {
	dir := filepath.Join(agent.dir, installedDir(artifact))
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), ".") })
	if len(entries) != 1 {
		return "", fmt.Errorf("expected one installed file, but found %d", len(entries))
	}
	return versions.HashFile(filepath.Join(dir, entries[0].Name()))
}
