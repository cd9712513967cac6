package drafting

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

// readSources fetches the frozen indexes by their hash and reads what they offer. This way no node or
// machine can put a version, a hash or an address into the set unless the package source has it.
// Sources that do not pass checkSource are moved to the list of skipped sources.
func (a *Approval) readSources(ctx context.Context, set *api.PatchSet) (all []Source, err error) {
	if err := set.Validate(); err != nil {
		return nil, fmt.Errorf("the node sent a malformed draft: %w", err)
	}
	a.prune()
	files := set.IndexFiles()
	for i, c := range files {
		err := a.fetchFile(ctx, c)
		if api.CodeOf(err) == api.CodeNotFound {
			err = api.Errorf(api.CodeUnavailable, "the node does not send %s", c.Origins[0]).
				WithHint("try again")
		}
		if err != nil {
			return nil, err
		}
		a.Progress("package lists", int64(i+1), int64(len(files)))
	}
	packages := set.Packages
	if a.Base == nil {
		all, err = a.checkSources(ctx, set)
	} else { // its sources were checked when it was signed, and have moved on since
		packages = slices.Concat(packages, a.Base.Set.Packages)
	}
	if err != nil {
		return nil, err
	}
	a.offered = newOffered(set.Indexes, a.open)
	names := map[string]bool{}
	for _, p := range packages {
		names[p.Name] = true
	}
	return all, a.offered.load(names)
}

// fetchFile gets a file of a package source from the node that has frozen it, unless the cache
// has it.
func (a *Approval) fetchFile(ctx context.Context, c api.Content) error {
	if r, err := a.open(c); err == nil {
		return r.Close()
	}
	return a.Client.Download(ctx, "/v1/patchsets/files/"+c.SHA256, func(body io.Reader, _ int64) error { return a.receive(c, body) })
}

// receive adds a file from a node to the cache, and returns an error unless it is c.
func (a *Approval) receive(c api.Content, body io.Reader) error {
	got, err := a.save(io.LimitReader(body, c.Size+1))
	if err == nil && (got.Size != c.Size || got.SHA256 != c.SHA256) {
		return api.Errorf(api.CodeInternal, "the node sent another file than the one with SHA-256 %s", c.SHA256).
			WithHint("try another node with --server, and check this one")
	}
	return err
}

// save adds a file to the cache, under its own hash.
func (a *Approval) save(body io.Reader) (c api.Content, err error) {
	if err := os.MkdirAll(a.Cache, 0o700); err != nil {
		return c, fmt.Errorf("create the cache for package lists: %w", err)
	}
	tmp, err := os.CreateTemp(a.Cache, "*.partial")
	if err != nil {
		return c, err
	}
	defer os.Remove(tmp.Name()) //nolint:errcheck // fails once the file has been renamed
	sum := sha256.New()
	c.Size, err = io.Copy(io.MultiWriter(tmp, sum), body)
	if err = errors.Join(err, tmp.Close()); err != nil { // Windows cannot rename an open file
		return c, fmt.Errorf("fetch a package list: %w", err)
	}
	c.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return c, durable.Rename(tmp.Name(), a.path(c))
}

// cacheTime is how long the cache keeps a file. Security updates come with new lists each day.
const cacheTime = 7 * 24 * time.Hour

// prune removes old files from the cache.
func (a *Approval) prune() {
	entries, _ := os.ReadDir(a.Cache) // the cache does not exist before the first approval
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > cacheTime {
			_ = os.Remove(filepath.Join(a.Cache, e.Name()))
		}
	}
}

func (a *Approval) path(c api.Content) string { return filepath.Join(a.Cache, c.SHA256) }

// open opens a file in the cache, after checking its hash: the file may have been corrupted on disk.
func (a *Approval) open(c api.Content) (io.ReadCloser, error) {
	f, err := os.Open(a.path(c))
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	if _, err = io.Copy(sum, f); err == nil && hex.EncodeToString(sum.Sum(nil)) != c.SHA256 {
		err = errors.New("a package list in the cache is damaged")
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}
