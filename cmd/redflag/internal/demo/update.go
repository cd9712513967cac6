package demo

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
)

// Update is what the demo measured of the second version.
type Update struct {
	Version      string `json:"version"`
	Site         string `json:"site"`
	Installed    int    `json:"installed"` // published bytes on disk
	PayloadBytes int64  `json:"payload_bytes"`
	// FetchedBytes is what each machine downloaded: the delta, unless the payload is too small to have one.
	FetchedBytes int64 `json:"fetched_bytes"`
}

// update installs a second version at MeteredSite.
func (m *Mesh) update(ctx context.Context) (*Update, error) {
	path := filepath.Join(m.Dir, Artifact+"-"+NextVersion)
	if err := durable.WriteSynced(path, 0o600, m.writeNextVersion); err != nil {
		return nil, fmt.Errorf("make version %s: %w", NextVersion, err)
	}
	artifact, err := m.publish(ctx, path, NextVersion)
	if err != nil {
		return nil, err
	}
	r, err := m.client.CreateRollout(ctx, api.CreateRolloutRequest{
		ID: updateID, Kind: api.KindInstall, Artifact: Artifact, Version: NextVersion, Selector: api.Selector{Labels: meteredLabels},
	})
	if err != nil {
		return nil, err
	}
	m.Say("started the rollout of version %s to the %d agents of site %s", NextVersion, r.Agents, MeteredSite)
	err = waitFor(ctx, "the rollout of "+NextVersion, func() (bool, error) {
		err := m.client.Do(ctx, http.MethodGet, "/v1/rollouts/"+updateID, nil, &r)
		return r.State != api.RolloutRunning, err
	})
	if err != nil {
		return nil, err
	}
	u := &Update{Version: NextVersion, Site: MeteredSite, PayloadBytes: artifact.Length, FetchedBytes: artifact.Length - r.Transfer.Saved/agentsPerRegion}
	for _, p := range m.agents {
		if sum, err := hashInstalled(p); err == nil && sum == artifact.SHA256 {
			u.Installed++
		}
	}
	if u.Installed != agentsPerRegion {
		return nil, fmt.Errorf("the update failed: %d of %d agents have installed version %s", u.Installed, agentsPerRegion, NextVersion)
	}
	return u, nil
}

// writeNextVersion writes the payload, and one percent of new bytes.
func (m *Mesh) writeNextVersion(w io.Writer) error {
	f, err := os.Open(m.Payload)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := io.Copy(w, f)
	if err == nil {
		_, err = io.CopyN(w, rand.Reader, size/100+1)
	}
	return err
}
