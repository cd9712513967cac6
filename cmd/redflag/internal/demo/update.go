package demo

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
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
func (m *Mesh) update(ctx context.Context, s *Summary) error {
	artifact, err := m.publishNextVersion(ctx)
	if err != nil {
		return err
	}
	m.Say("published %s %s, %s, of which one percent is new", Artifact, NextVersion, api.Bytes(artifact.Length))
	r, err := m.startInstall(ctx, updateID, artifact, api.Selector{Labels: meteredLabels}, allAtOnce)
	if err != nil {
		return err
	}
	m.Say("started the rollout to the %d agents of site %s, which pays for its data", r.Agents, MeteredSite)
	if r, err = m.awaitRollout(ctx, updateID); err != nil {
		return err
	}
	u := &Update{
		Version: NextVersion, Site: MeteredSite, Installed: m.countInstalled(artifact),
		PayloadBytes: artifact.Length, FetchedBytes: artifact.Length - r.Transfer.Saved/agentsPerRegion,
	}
	if u.Installed != agentsPerRegion {
		return fmt.Errorf("the update failed: %d of %d agents have installed version %s", u.Installed, agentsPerRegion, NextVersion)
	}
	if u.FetchedBytes < u.PayloadBytes {
		m.Say("%d agents have the published bytes; each downloaded only the changes (a delta), %s", u.Installed, api.Bytes(u.FetchedBytes))
	} else {
		m.Say("%d agents have the published bytes; they downloaded the whole file, because it is too small for a delta", u.Installed)
	}
	s.Update = u
	return nil
}

// publishNextVersion lifts the nodes' rate limit meanwhile, because they copy each version to each other in full.
func (m *Mesh) publishNextVersion(ctx context.Context) (api.Artifact, error) {
	path := filepath.Join(m.Dir, Artifact+"-"+NextVersion)
	if err := durable.WriteSynced(path, 0o600, m.writeNextVersion); err != nil {
		return api.Artifact{}, fmt.Errorf("make version %s: %w", NextVersion, err)
	}
	if err := m.set(ctx, api.SettingsLayer{}, settings{api.SettingNodeUpload: ""}); err != nil {
		return api.Artifact{}, err
	}
	artifact, err := m.publish(ctx, path, Artifact, NextVersion, nil)
	if err != nil {
		return artifact, err
	}
	return artifact, m.set(ctx, api.SettingsLayer{}, settings{api.SettingNodeUpload: m.Limit})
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
