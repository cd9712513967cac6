package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"redflag/api"
)

// signedTargets is what the state machine reads from the targets metadata of an operator.
type signedTargets struct {
	Signed struct {
		Version int64                   `json:"version"`
		Targets map[string]signedTarget `json:"targets"`
	} `json:"signed"`
}

type signedTarget struct {
	Length int64             `json:"length"`
	Hashes map[string]string `json:"hashes"`
	Custom *api.TargetCustom `json:"custom"`
}

// SignedArtifact reads an artifact version and its deltas from file, the targets metadata that an operator has
// signed. It also returns the file with the file's version number. It does not verify the signatures.
func SignedArtifact(file []byte, name, version string) (api.Artifact, Metadata, error) {
	var all signedTargets
	if err := json.Unmarshal(file, &all); err != nil {
		return api.Artifact{}, Metadata{}, fmt.Errorf("decode targets: %w", err)
	}
	t, ok := all.Signed.Targets[api.TargetPath(name, version)]
	if !ok || t.Custom == nil {
		return api.Artifact{}, Metadata{}, errors.New("the targets do not name it")
	}
	a := api.Artifact{
		Name: name, Version: version, Length: t.Length, SHA256: t.Hashes["sha256"],
		InfoHash: t.Custom.InfoHash, PieceLength: t.Custom.PieceLength, Coding: t.Custom.Coding,
	}
	length, sha256 := a.Content()
	for _, d := range all.Signed.Targets {
		if d.Custom == nil || d.Custom.Name != name || d.Custom.Version != version {
			continue
		}
		c := d.Custom.Coding
		if c == nil || c.Method != api.CodingDelta || c.From == nil || c.Length != length || c.SHA256 != sha256 {
			continue
		}
		a.Deltas = append(a.Deltas, api.Delta{
			FromVersion: c.From.Version, FromSHA256: c.From.SHA256, Length: d.Length, SHA256: d.Hashes["sha256"],
			InfoHash: d.Custom.InfoHash, PieceLength: d.Custom.PieceLength, Compact: d.Custom.Compact,
		})
	}
	slices.SortFunc(a.Deltas, func(x, y api.Delta) int { return cmp.Compare(x.FromSHA256, y.FromSHA256) })
	a.Deltas = a.Deltas[:min(len(a.Deltas), api.MaxDeltas)]
	return a, Metadata{Version: all.Signed.Version, Bytes: file}, nil
}

// SignedVersions returns the artifact versions in a stored targets metadata file, unordered and without
// deltas.
func SignedVersions(file []byte) (versions []api.TargetCustom) {
	var all signedTargets
	_ = json.Unmarshal(file, &all) // a signing role that has no metadata file yet lists no versions
	for path, t := range all.Signed.Targets {
		if t.Custom != nil && path == api.TargetPath(t.Custom.Name, t.Custom.Version) {
			versions = append(versions, *t.Custom)
		}
	}
	return versions
}

// parseMetadata returns a signed metadata file with the version number that is written in it, or nil for an empty
// file. The stored number must match the file, or the operator's next file would be refused.
func parseMetadata(file []byte) *Metadata {
	if len(file) == 0 {
		return nil
	}
	var of struct {
		Signed struct {
			Version int64 `json:"version"`
		} `json:"signed"`
	}
	_ = json.Unmarshal(file, &of) // a parse error leaves version 0, which is refused when the entry is applied
	return &Metadata{Version: of.Signed.Version, Bytes: file}
}
