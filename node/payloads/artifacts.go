package payloads

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/node/access"
	"redflag/node/metadata"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/p2p"
	"redflag/p2p/infodict"
	"redflag/trust"
)

const (
	// uploadTTL is how long an upload waits for its signed metadata.
	uploadTTL = 24 * time.Hour
	// receivingPrefix marks the file of an unfinished upload, and torrentSuffix the
	// torrent of a finished one.
	receivingPrefix = "receiving-"
	torrentSuffix   = ".torrent.json"
)

func (p *Store) uploadsDir() string { return filepath.Join(p.replica.DataDir, "uploads") }

// Upload receives a payload. Agents cannot fetch it before Publish has received signed
// metadata that names it. Repeating an upload is harmless.
func (p *Store) Upload(r *http.Request) (any, error) {
	want := r.PathValue("sha256")
	if b, err := hex.DecodeString(want); err != nil || len(b) != sha256.Size {
		return nil, api.Errorf(api.CodeInvalid, "%q is not a SHA-256 hash in hex", want)
	}
	limit := p.replica.State().Settings().Bytes(api.SettingPayloadMax)
	tooLarge := api.Errorf(api.CodeTooLarge, "the payload is larger than %s", api.Bytes(limit)).
		WithHint("raise the setting %s", api.SettingPayloadMax)
	switch {
	case r.ContentLength < 0:
		return nil, api.Errorf(api.CodeInvalid, "the upload has no Content-Length header")
	case r.ContentLength == 0:
		return nil, api.Errorf(api.CodeInvalid, "the payload is empty")
	case r.ContentLength > limit:
		return nil, tooLarge
	}
	if access.OperatorOf(r.Context()).Scope != nil {
		if err := p.reserveForScope(r.Context(), r.ContentLength); err != nil {
			return nil, err
		}
		defer p.scoped.release(r.ContentLength)
	}
	if free := p.replica.MakeRoom(r.Context(), r.ContentLength); r.ContentLength > free {
		return nil, api.Errorf(api.CodeTooLarge, "the payload does not fit: node %s has %s of free disk, and %s must stay free", p.replica.ID, api.Bytes(free+replica.MinDiskFree), api.Bytes(replica.MinDiskFree)).
			WithHint("free space on the disk of its data directory, for example with redflag artifacts withdraw, or publish through another node")
	}
	up, err := p.store(r.Context(), io.LimitReader(r.Body, r.ContentLength), r.ContentLength, want)
	if errors.Is(err, syscall.ENOSPC) {
		return nil, api.Errorf(api.CodeTooLarge, "the disk of node %s is full", p.replica.ID).WithHint("free space on the disk of its data directory")
	}
	if err == nil && p.Swarm.Has(up.InfoHash) {
		replica.NoteRepeat(r.Context())
	}
	return up, err
}

// store reads the body once: it writes the file, and computes the SHA-256 and the
// torrent.
func (p *Store) store(ctx context.Context, body io.Reader, length int64, want string) (api.Upload, error) {
	tmp, err := os.CreateTemp(p.uploadsDir(), receivingPrefix+"*")
	if err != nil {
		return api.Upload{}, fmt.Errorf("create upload file: %w", err)
	}
	defer os.Remove(tmp.Name()) //nolint:errcheck // after the rename the file is gone
	defer tmp.Close()
	sum := sha256.New()
	torrent, err := infodict.Make(io.TeeReader(body, io.MultiWriter(tmp, sum)), length)
	if err != nil {
		if ctx.Err() != nil || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, os.ErrDeadlineExceeded) {
			return api.Upload{}, api.Errorf(api.CodeInvalid, "the upload ended early")
		}
		return api.Upload{}, fmt.Errorf("receive upload: %w", err)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != want {
		return api.Upload{}, api.Errorf(api.CodeInvalid, "the uploaded bytes have the SHA-256 %s, not %s", got, want).
			WithHint("the file has changed or was damaged in transit: publish it again")
	}
	if err := tmp.Sync(); err != nil {
		return api.Upload{}, fmt.Errorf("sync upload: %w", err)
	}
	if err := p.keepUpload(tmp.Name(), want, torrent); err != nil {
		return api.Upload{}, fmt.Errorf("keep upload: %w", err)
	}
	return api.Upload{Length: length, SHA256: want, InfoHash: torrent.InfoHash, PieceLength: torrent.PieceLength}, nil
}

// keepUpload moves a finished upload to the place where Publish looks for it. The
// torrent is written first, so that a payload never lacks one.
func (p *Store) keepUpload(tmp, sum string, t infodict.Torrent) error {
	b, err := json.Marshal(t)
	if err != nil {
		return err
	}
	path := filepath.Join(p.uploadsDir(), sum)
	if err := durable.WriteFile(path+torrentSuffix, b, 0o600); err != nil {
		return err
	}
	return durable.Rename(tmp, path)
}

// OpenUpload opens a finished upload. The caller closes it.
func (p *Store) OpenUpload(sum string) (*os.File, error) { return os.OpenInRoot(p.uploadsDir(), sum) }

// removePartialUploads removes the files of uploads that a crash has interrupted.
func (p *Store) removePartialUploads() error {
	partial, err := filepath.Glob(filepath.Join(p.uploadsDir(), receivingPrefix+"*"))
	if err != nil {
		return err
	}
	for _, path := range partial {
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("remove partial upload: %w", err)
		}
	}
	return nil
}

// SweepUploads removes uploads that were not published within uploadTTL.
func (p *Store) SweepUploads(now time.Time) {
	entries, err := os.ReadDir(p.uploadsDir())
	if err != nil {
		return
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && now.Sub(info.ModTime()) > uploadTTL {
			_ = os.Remove(filepath.Join(p.uploadsDir(), e.Name()))
		}
	}
}

// List returns a page of the published artifacts, sorted by name and version.
func (p *Store) List(r *http.Request, limit int) (any, error) {
	after := r.URL.Query().Get("after")
	name, version, ok := strings.Cut(after, "/")
	if after != "" && (!ok || !api.ValidID(name) || !api.ValidID(version)) {
		return nil, web.NotACursor(after)
	}
	var items []api.Artifact
	for visible := p.metadata.Visible(r.Context()); len(items) < limit; {
		page := p.replica.State().ArtifactsAfter(name, version, limit-len(items))
		if len(page) == 0 {
			break
		}
		for _, a := range page {
			if name, version = a.Name, a.Version; visible(a.Name, a.Version) {
				a.Deltas = slices.DeleteFunc(a.Deltas, func(d api.Delta) bool { return !visible(a.Name, d.FromVersion) })
				items = append(items, a)
			}
		}
	}
	return web.NewPage(items, limit, func(a api.Artifact) string { return a.Name + "/" + a.Version }), nil
}

// Publish makes an uploaded payload an artifact. It verifies the targets metadata that
// names the payload against the root, signs a new snapshot and timestamp, and
// replicates all of it in one log entry.
func (p *Store) Publish(r *http.Request, req api.PublishRequest) (any, error) {
	if err := errors.Join(api.CheckID("artifact", req.Name), api.CheckID("version", req.Version)); err != nil {
		return nil, err
	}
	p.publishing.RLock()
	defer p.publishing.RUnlock()
	if err := p.checkScope(r.Context(), &req); err != nil {
		return nil, err
	}
	if p.replica.State().IsWithdrawn(req.Name, req.Version) {
		return nil, state.WithdrawnVersionError(req.Name, req.Version)
	}
	summary, named, err := p.checkTargets(req.Role, req.Targets)
	if err != nil {
		return nil, err
	}
	target, ok := summary.Targets[api.TargetPath(req.Name, req.Version)]
	if !ok {
		return nil, api.Errorf(api.CodeInvalid, "the signed targets do not name %s %s", req.Name, req.Version)
	}
	known, exists := p.replica.State().Artifact(req.Name, req.Version)
	if exists && known.SHA256 != target.SHA256 {
		return nil, api.Errorf(api.CodeConflict, "%s %s is already published with other content", req.Name, req.Version).
			WithHint("publish it under a new version")
	}
	entry, err := state.NewPublication(req, access.OperatorID(r), p.replica.ID, time.Now().UTC())
	if err != nil {
		return nil, err
	}
	artifact := entry.Artifact
	uploads := []trust.Target{target}
	for _, d := range artifact.Deltas {
		delta := summary.Targets[api.DeltaPath(req.Name, req.Version, d.FromSHA256)]
		uploads = append(uploads, delta)
		if compact, ok := delta.Compact(); ok {
			uploads = append(uploads, compact)
		}
	}
	for _, t := range uploads {
		if err := t.Validate(); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "node %s refuses %v", p.replica.ID, err)
		}
		// A publisher cannot always make a lost delta again, and machines do without it.
		lost := func(d api.Delta) bool { return t.Path == api.DeltaPath(req.Name, req.Version, d.FromSHA256) }
		if err := p.seedUpload(t); err != nil && (api.CodeOf(err) != api.CodeNotFound || !slices.ContainsFunc(known.Deltas, lost)) {
			return nil, err
		}
	}
	if exists && !addsDeltas(known, artifact) { // a repeated request; this node may have lost the payload since the first one
		replica.NoteRepeat(r.Context())
		return known, nil
	}
	err = p.metadata.SignAndPropose(r.Context(), named, func(m metadata.SignedMetadata) (state.EntryType, any) {
		entry.Snapshot, entry.Timestamp = m.Snapshot, m.Timestamp
		return state.TypePublishArtifact, entry
	})
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), p.log).Info("artifact published", "artifact", req.Name, "version", req.Version,
		"length", target.Length, "sha256", target.SHA256, "info_hash", target.Custom.InfoHash, "role", req.Role)
	return artifact, nil
}

// checkScope refuses a publication that reaches beyond the operator's scope. Without the role's key, the answer tells
// nothing about roles or versions.
func (p *Store) checkScope(ctx context.Context, req *api.PublishRequest) error {
	scope := access.OperatorOf(ctx).Scope
	if scope == nil {
		return nil
	}
	if _, _, err := p.checkTargets(req.Role, req.Targets); err != nil {
		return api.Errorf(api.CodeDenied, "an operator with a scope publishes only what a delegated key may sign").
			WithHint("ask an admin which keys and names the role has: redflag keys status")
	}
	if err := p.replica.State().CheckPublication(req, scope); err != nil {
		return err
	}
	return nil
}

// addsDeltas reports whether next has a delta that known does not have.
func addsDeltas(known, next api.Artifact) bool {
	return slices.ContainsFunc(next.Deltas, func(d api.Delta) bool {
		return !slices.ContainsFunc(known.Deltas, func(k api.Delta) bool { return k.FromSHA256 == d.FromSHA256 && k.SHA256 == d.SHA256 })
	})
}

// checkTargets verifies targets metadata from an operator. role is empty for the
// top-level targets, or else names the delegated role that has signed the file. named
// is the metadata that the next snapshot must list.
func (p *Store) checkTargets(role string, file []byte) (summary trust.TargetsSummary, named metadata.Offline, err error) {
	root, ok := p.metadata.Current(state.RoleRoot)
	if !ok {
		return summary, named, metadata.NoRoot()
	}
	if role == "" {
		named.Targets = file
		summary, err = trust.CheckTargets(root, file, time.Now())
	} else {
		named.Targets, _ = p.metadata.Current(state.RoleTargets)
		named.Roles = map[string][]byte{role: file}
		summary, err = trust.CheckDelegated(named.Targets, role, file, time.Now())
	}
	if err != nil {
		return summary, named, api.Errorf(api.CodeInvalid, "the targets metadata is refused: %v", err).
			WithHint("see which keys may sign what: redflag keys status")
	}
	return summary, named, nil
}

// seedUpload moves the uploaded payload of a signed target into the swarm. The info
// hash that Upload has computed must be the signed one.
func (p *Store) seedUpload(t trust.Target) error {
	if p.Swarm.Has(t.Custom.InfoHash) {
		return nil
	}
	path := filepath.Join(p.uploadsDir(), t.SHA256)
	b, err := os.ReadFile(path + torrentSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeNotFound, "node %s has no upload with SHA-256 %s", p.replica.ID, t.SHA256).
			WithHint("upload the payload to this node, then publish it there")
	}
	if err != nil {
		return fmt.Errorf("open upload: %w", err)
	}
	var torrent infodict.Torrent
	if err := json.Unmarshal(b, &torrent); err != nil {
		return fmt.Errorf("read torrent of upload: %w", err)
	}
	if torrent.InfoHash != t.Custom.InfoHash || torrent.PieceLength != t.Custom.PieceLength || torrent.Length != t.Length {
		return api.Errorf(api.CodeInvalid, "the signed info hash %s is not that of the payload, %s", t.Custom.InfoHash, torrent.InfoHash)
	}
	if err := p.seed(torrent, path); err != nil {
		return err
	}
	_ = os.Remove(path + torrentSuffix)
	return nil
}

// seed moves a complete payload into the swarm.
func (p *Store) seed(torrent infodict.Torrent, path string) error {
	err := p.Swarm.Import(torrent, path)
	if errors.Is(err, p2p.ErrBusy) { // this node is already fetching the payload from others
		if err = p.Swarm.Remove(torrent.InfoHash); err == nil {
			err = p.Swarm.Import(torrent, path)
		}
	}
	if err != nil {
		return fmt.Errorf("seed upload: %w", err)
	}
	return p.Swarm.Seed(torrent.InfoHash, p.announce)
}
