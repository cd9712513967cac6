// Package publish is the operator's side of a publication: it hashes a payload, splits
// it into pieces, uploads it to a node, and signs it.
//
// It owns the order of these steps. It must never run on a node, because it has access
// to the operator's signing keys.
package publish

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/net/failover"
	"redflag/p2p/infodict"
	"redflag/payload/archive"
	"redflag/trust"
	"redflag/trust/signing"
)

// maxMetadata is the maximum size of a metadata file, in bytes.
const maxMetadata = 4 << 20

// signTries is the number of tries to sign while other operators publish too.
const signTries = 3

// Step is a step of a publication, for progress reports.
type Step string

// The steps, in order.
const (
	StepPack   Step = "pack"
	StepHash   Step = "hash"
	StepFetch  Step = "fetch" // an earlier version, to make a delta from
	StepDelta  Step = "delta"
	StepUpload Step = "upload"
	StepSign   Step = "sign"
)

// Publisher publishes to one cluster with one set of keys.
type Publisher struct {
	Client *api.Client
	Keys   *signing.Repository
	// Dir is the directory of Keys. Metadata that needs more signatures is staged there.
	Dir string
	// Role is the delegated role that signs; empty for targets itself.
	Role string
	// For has the signed constraints on machines; nil for all machines.
	For *api.TargetFor
	// Level is the zstd level for payloads and deltas, 0 to disable compression.
	Level int
	// DeltaFrom lists versions to make deltas from. Deltas is the number of newest
	// earlier versions to use in addition.
	DeltaFrom []string
	Deltas    int
	// Cache is the directory for temporary files; empty for the system's default.
	Cache string
	// Warn reports a problem that does not stop the publication, and the next step, which
	// may be empty. Warn may be nil.
	Warn func(message, next string)
	// Progress is called with the progress of a step, in bytes. It may be nil.
	Progress func(step Step, done, total int64)
	// Installs is told how machines will install the version, with all defaults; nil means as a plain file. Installs may be nil.
	Installs func(how *api.Install)
	// ApprovedFor is that of api.TargetCustom. It is narrowed to the scope of the client's operator.
	ApprovedFor *api.Selector

	scoped bool // the client reads only a scope
}

// InitTrust creates the operator's keys in dir and sends the first root to the cluster.
// After an interruption, call it again. It takes plan.Online from the cluster.
func InitTrust(ctx context.Context, client *api.Client, dir string, plan signing.Plan, opts signing.Options) (*signing.Repository, error) {
	status, err := trustStatus(ctx, client)
	if err != nil {
		return nil, err
	}
	repo, err := signing.Open(dir, opts)
	if err != nil {
		if _, taken := status.Versions["root"]; taken {
			return nil, api.Errorf(api.CodeConflict, "the cluster already has signing keys, and they are not in %s", dir).
				WithHint("pass the directory of its keys with --keys, or get keys of your own with redflag operator join NAME")
		}
		plan.Online = status.OnlineKey
		if repo, err = signing.Init(dir, plan, opts, time.Now()); err != nil {
			return nil, err
		}
	}
	if _, taken := status.Versions["root"]; taken {
		return repo, Sync(ctx, client, repo)
	}
	update := api.TrustUpdate{Root: repo.Root(), Targets: repo.Targets()}
	if err := client.Do(ctx, http.MethodPut, "/v1/trust", update, nil); err != nil {
		return nil, err
	}
	return repo, nil
}

// File publishes the file at path as version of name. how says how agents install it; nil
// means as a plain file. Unless the version is irreversible or a patch set, it gets the contact check.
// The unpacked size of an archive is measured here, and signed. If it
// makes downloads smaller, the payload is compressed, and deltas are published too. If the node is lost
// meanwhile, File goes on at another server of the client.
func (p *Publisher) File(ctx context.Context, path, name, version string, how *api.Install) (api.Artifact, error) {
	if err := checkNames(name, version); err != nil {
		return api.Artifact{}, err
	}
	p = new(*p) // the checks narrow For to the platform of this file, which must not apply to the caller's next file
	p.scoped = p.scoped || readsScope(ctx, p.Client)
	if err := p.sync(ctx); err != nil {
		return api.Artifact{}, err
	}
	how, err := p.measured(path, p.confined(how))
	if err != nil {
		return api.Artifact{}, err
	}
	if how, err = p.withDefaults(ctx, name, version, how); err != nil {
		return api.Artifact{}, err
	}
	if err := p.check(ctx, path, name, version, how); err != nil {
		return api.Artifact{}, err
	}
	if p.Installs != nil {
		p.Installs(how)
	}
	work, err := os.MkdirTemp(p.Cache, "redflag-publish-*")
	if err != nil {
		return api.Artifact{}, fmt.Errorf("create a temporary directory: %w", err)
	}
	defer os.RemoveAll(work) //nolint:errcheck // the system cleans up its temporary directory
	parts, err := p.parts(ctx, work, path, name, version, how)
	if err != nil {
		return api.Artifact{}, err
	}
	var a api.Artifact
	err = failover.Do(ctx, p.Client, func() (err error) {
		a, err = p.publishParts(ctx, parts)
		return err
	})
	return a, err
}

// publishParts uploads the parts to one node, and publishes them there.
func (p *Publisher) publishParts(ctx context.Context, parts []part) (api.Artifact, error) {
	for _, part := range parts {
		if err := p.uploadPart(ctx, part); err != nil {
			return api.Artifact{}, err
		}
	}
	return p.sign(ctx, targetsOf(parts))
}

func (p *Publisher) role() string { return cmp.Or(p.Role, trust.RoleTargets) }

// sync updates the local metadata, as far as the publisher may read that of the cluster.
func (p *Publisher) sync(ctx context.Context) error {
	if p.scoped {
		return p.syncInScope(ctx)
	}
	if err := Sync(ctx, p.Client, p.Keys); err != nil {
		if api.CodeOf(err) == api.CodeNotFound {
			return api.Errorf(api.CodeConflict, "the cluster has no signing keys yet").WithHint("create your signing keys first: redflag keys init")
		}
		return err
	}
	return p.syncRole(ctx)
}

// syncRole makes this machine and the cluster agree on the keys of the role. Those of delegated roles are in the
// targets metadata. The targets role needs the newest file too: a colleague may have revoked the key of the local one.
func (p *Publisher) syncRole(ctx context.Context) error {
	if _, err := catchUp(ctx, p.Client, p.Keys, p.role()); err != nil {
		return err
	}
	return SyncTargets(ctx, p.Client, p.Keys)
}

// confined returns how with the mark that a role needs which signs only patch sets. Validate then refuses all else.
func (p *Publisher) confined(how *api.Install) *api.Install {
	roles, _ := trust.Delegations(p.Keys.Targets()) // signing reports a damaged file
	if !slices.ContainsFunc(roles, func(d trust.Delegation) bool { return d.Role == p.Role && d.PatchSetsOnly }) {
		return how
	}
	out := *cmp.Or(how, &api.Install{})
	out.Confined = true
	return &out
}

// measured completes how with the unpacked size of the archive at path.
func (p *Publisher) measured(path string, how *api.Install) (*api.Install, error) {
	if how == nil {
		return nil, nil //nolint:nilnil // documented: a plain file
	}
	out := *how
	if k := how.Kind(); k == api.InstallArchive || k == api.InstallExec || out.UnpackedFiles > 0 {
		size, err := archive.Measure(path, how.Preserve)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "%s: %v", path, err).
				WithHint("use a tar, tar.gz, tar.zst or zip with files, directories, and links that do not lead out of it")
		}
		out.UnpackedSize, out.UnpackedFiles = max(size.Bytes, 1), size.Files
		if k != api.InstallModule { // a module gets the files one by one, without their modes
			p.warnDropped(path, size)
		}
	}
	return &out, out.Validate()
}

// describe hashes the file and creates its torrent in one pass.
func (p *Publisher) describe(path, name, version string) (trust.Target, error) {
	f, length, err := open(path)
	if err != nil {
		return trust.Target{}, err
	}
	defer f.Close()
	sum := sha256.New()
	t, err := infodict.Make(io.TeeReader(p.watch(StepHash, f, length), sum), length)
	if err != nil {
		return trust.Target{}, fmt.Errorf("hash %s: %w", path, err)
	}
	return trust.Target{
		Path: api.TargetPath(name, version), Length: length, SHA256: hex.EncodeToString(sum.Sum(nil)),
		Custom: api.TargetCustom{Name: name, Version: version, InfoHash: t.InfoHash, PieceLength: t.PieceLength},
	}, nil
}

func open(path string) (*os.File, int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, api.Errorf(api.CodeInvalid, "cannot read the payload: %v", err).WithHint("check the path and its permissions")
	}
	info, err := f.Stat()
	switch {
	case err != nil:
	case !info.Mode().IsRegular():
		err = api.Errorf(api.CodeInvalid, "%s is not a file", path).WithHint("pack a directory into an archive first")
	case info.Size() == 0:
		err = api.Errorf(api.CodeInvalid, "%s is empty", path)
	}
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// uploadPart uploads the one or two files of a part.
func (p *Publisher) uploadPart(ctx context.Context, x part) error {
	if err := p.upload(ctx, x.path, x.target); err != nil || x.compact == "" {
		return err
	}
	compact, _ := x.target.Compact()
	return p.upload(ctx, x.compact, compact)
}

func (p *Publisher) upload(ctx context.Context, path string, t trust.Target) error {
	f, length, err := open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if length != t.Length {
		return api.Errorf(api.CodeConflict, "%s changed during the publication", path).WithHint("publish it again")
	}
	return p.send(ctx, p.watch(StepUpload, f, length), t)
}

// send uploads the payload of a target.
func (p *Publisher) send(ctx context.Context, r io.Reader, t trust.Target) error {
	var up api.Upload
	if err := failover.Upload(ctx, p.Client, api.PathUploads+t.SHA256, r, t.Length, &up); err != nil {
		return err
	}
	if up.InfoHash != t.Custom.InfoHash || up.PieceLength != t.Custom.PieceLength {
		return api.Errorf(api.CodeConflict, "the node splits the payload into different pieces than this binary").
			WithHint("use the same version of redflag as the node")
	}
	return nil
}

// sign adds the targets to the current metadata and publishes it. The first target is the
// payload itself. The local copy of the metadata changes only after the cluster has
// acknowledged the publication.
func (p *Publisher) sign(ctx context.Context, ts []trust.Target) (api.Artifact, error) {
	for try := 1; ; try++ {
		p.progress(StepSign, 0, 1)
		current, err := p.current(ctx)
		if err != nil {
			return api.Artifact{}, err
		}
		targets, err := p.signed(current, ts)
		if try == 1 && (err == nil || errors.Is(err, signing.ErrIncomplete)) {
			if crowded := trust.CheckRoom(p.role(), len(targets)); crowded != nil {
				p.warn(crowded.Message, crowded.Hint)
			}
		}
		if errors.Is(err, signing.ErrIncomplete) {
			return api.Artifact{}, p.stage(targets, ts, err)
		}
		if err != nil {
			return api.Artifact{}, err
		}
		var a api.Artifact
		err = p.Client.Do(ctx, http.MethodPost, "/v1/artifacts", publishRequest(p.role(), ts[0], targets), &a)
		if api.CodeOf(err) == api.CodeConflict && try < signTries {
			continue
		}
		if err != nil {
			return a, err
		}
		p.progress(StepSign, 1, 1)
		return a, p.Keys.CommitRole(p.role(), targets)
	}
}

// signed returns targets metadata that contains ts: the current one if it already does, or
// a new one.
func (p *Publisher) signed(current []byte, ts []trust.Target) ([]byte, error) {
	var published trust.Target
	if current != nil {
		if in, err := p.Keys.Check(p.role(), current, time.Now()); err == nil {
			if !slices.ContainsFunc(ts, func(t trust.Target) bool { return !repeats(t, in.Targets[t.Path]) }) {
				return current, nil
			}
			published = in.Targets[ts[0].Path]
		}
	}
	targets, err := p.Keys.AddTargets(p.role(), current, ts, time.Now())
	if errors.Is(err, signing.ErrTargetExists) {
		return nil, alreadyPublished(published, ts[0])
	}
	return targets, err
}

// stage writes metadata that needs more signatures to the staged directory. The payload is
// already uploaded, so any signer can finish with Push. stage does not replace other
// staged metadata, because that can have signatures already.
func (p *Publisher) stage(targets []byte, ts []trust.Target, incomplete error) error {
	dir := signing.StagedDir(p.Dir)
	staged := signing.Staged{Targets: targets}
	waiting, err := signing.ReadStaged(dir)
	if err != nil {
		return err
	}
	have := waiting.Targets
	if waiting.Root != nil {
		staged, err := trust.Parse[metadata.RootType](waiting.Root)
		if err != nil {
			return fmt.Errorf("staged %w", err)
		}
		inForce, err := trust.Parse[metadata.RootType](p.Keys.Root())
		if err != nil {
			return err
		}
		if staged.Signed.Version <= inForce.Signed.Version { // another signer has pushed a copy of it
			waiting.Root = nil
		}
	}
	if p.Role == "" {
		waiting.Targets = nil
	} else {
		staged = signing.Staged{Roles: map[string][]byte{p.Role: targets}}
		have = waiting.Roles[p.Role]
		delete(waiting.Roles, p.Role)
	}
	incomplete = fmt.Errorf("%s is uploaded and staged in %s: %w", ts[0].Path, dir, incomplete)
	same, stale, err := compareStaged(have, targets, ts)
	switch {
	case err != nil:
		return err
	case same:
		return incomplete // keep the staged file and its signatures
	case !waiting.Empty() || !stale:
		return api.Errorf(api.CodeConflict, "other metadata is staged in %s and needs more signatures", dir).
			WithHint("finish it first with redflag keys sign and redflag keys push, or delete the directory to discard it")
	}
	if err := staged.Write(dir); err != nil {
		return err
	}
	return incomplete
}

// compareStaged reports whether a staged file has the same targets as the file that would
// replace it, and whether it is stale: of an older version, which can no longer be pushed.
// A missing staged file is stale.
func compareStaged(have, next []byte, ts []trust.Target) (same, stale bool, err error) {
	if have == nil {
		return false, true, nil
	}
	a, err := trust.Parse[metadata.TargetsType](have)
	if err != nil {
		return false, false, fmt.Errorf("staged %w", err)
	}
	b, err := trust.Parse[metadata.TargetsType](next)
	if err != nil {
		return false, false, err
	}
	if a.Signed.Version != b.Signed.Version {
		return false, a.Signed.Version < b.Signed.Version, nil
	}
	same = !slices.ContainsFunc(ts, func(t trust.Target) bool {
		x, y := a.Signed.Targets[t.Path], b.Signed.Targets[t.Path]
		return x == nil || y == nil || !x.Equal(*y) || (x.Custom == nil) != (y.Custom == nil) || x.Custom != nil && !bytes.Equal(*x.Custom, *y.Custom)
	})
	return same, false, nil
}

func (p *Publisher) progress(step Step, done, total int64) {
	if p.Progress != nil {
		p.Progress(step, done, total)
	}
}

func (p *Publisher) watch(step Step, r io.Reader, total int64) io.Reader {
	return &watched{r: r, tell: func(done int64) { p.progress(step, done, total) }}
}

// watched reports the number of bytes read.
type watched struct {
	r    io.Reader
	done int64
	tell func(done int64)
}

// Read implements io.Reader.
func (w *watched) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	if n > 0 {
		w.done += int64(n)
		w.tell(w.done)
	}
	return n, err
}
