// Package local gets files from the agent of this machine, for programs that fetch files
// for a package manager.
//
// It must never make a package manager wait for an agent that does not respond: the package
// manager can fetch everything by itself.
package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/deltas/pkgbase"
	"redflag/p2p/contentstore"
)

const (
	// CommandSocket is the file name of the socket for the agent's own commands, beside that for people. Requests to it wait
	// while the link is lost.
	CommandSocket = "own"
	// PathLimit is the local route of the machine's download limit, an api.Rate.
	PathLimit = "/v1/limit"
	// PathDeltas is the local route that says whether the machine would rebuild a package from a delta, a bool.
	PathDeltas = "/v1/deltas"
	// patience is how long the agent may not respond. Normally it responds every second.
	patience = 10 * time.Second
	// firstAnswer is how long the agent may take to tell its limit. An agent that hangs
	// costs a package manager this time, once.
	firstAnswer = 3 * time.Second
	// maxTransfers is the number of files that are copied from the agent at the same time;
	// the number of requests is up to the caller.
	maxTransfers = 4
	// partSuffix names a file that is not complete, beside the file that the caller wants.
	partSuffix = ".redflag"
)

// Agent is the agent of this machine. It is safe for concurrent use.
type Agent struct {
	client *api.Client
	slots  chan struct{}
	own    bool        // the caller works for a command
	silent atomic.Bool // it does not respond
}

// New returns the agent that listens on a socket. It does not connect.
func New(socket string) *Agent {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}
	return &Agent{
		own:   filepath.Base(socket) == CommandSocket,
		slots: make(chan struct{}, maxTransfers),
		client: api.MemberClient(&http.Client{Transport: &http.Transport{
			DialContext: dial, DisableCompression: true, MaxIdleConnsPerHost: maxTransfers,
		}}, "http://agent"),
	}
}

// Silent reports whether the agent is stopped or has not responded for some time. The caller
// should then use it no longer.
func (a *Agent) Silent() bool { return a.silent.Load() }

// Limit returns the download limit of the machine. A caller should request it first: after an
// error the agent counts as silent.
func (a *Agent) Limit(ctx context.Context) (limit api.Rate, err error) {
	ctx, cancel := context.WithTimeout(ctx, firstAnswer)
	defer cancel()
	if err := a.client.Do(ctx, http.MethodGet, PathLimit, nil, &limit); err != nil {
		a.silent.Store(true)
		return 0, err
	}
	return limit, nil
}

// Slow lowers the download limit of the machine until ctx or this process ends.
func (a *Agent) Slow(ctx context.Context, to api.Rate) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, a.client.Servers[0]+PathLimit+"?bits="+strconv.FormatInt(int64(to), 10), nil)
	if err != nil {
		return err
	}
	resp, err := a.client.HTTP.Do(req) // the limit applies while the request is open
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = resp.Body.Close() })
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the agent answers %s", resp.Status)
	}
	return nil
}

// Request is content that a package manager needs.
type Request struct {
	api.Content
	// Installed is the version of the package that the content replaces, if any.
	Installed *pkgbase.Installed `json:"installed,omitempty"`
	// InstalledFile is the file of that version, if a source still offers it.
	InstalledFile api.Content `json:"installed_file,omitzero"`
	// List is set if the content is an unpacked list of packages. The agent then fetches at most a delta.
	List *List `json:"list,omitempty"`
	// Direct says that the origin needs no proxy or login of the package manager, so that the agent can go there for a command.
	Direct bool `json:"direct,omitempty"`
}

// UsesDeltas reports whether Request.InstalledFile is worth looking up.
func (a *Agent) UsesDeltas(ctx context.Context) (uses bool) {
	ctx, cancel := context.WithTimeout(ctx, firstAnswer)
	defer cancel()
	err := a.client.Do(ctx, http.MethodGet, PathDeltas, nil, &uses)
	return err == nil && uses
}

// Get copies content to a world-readable file. While it waits, it calls progress with the number
// of bytes that have reached this machine. The file at path does not change until the content is
// complete, and then gets the modification time of the file at the origin.
func (a *Agent) Get(ctx context.Context, c api.Content, path string, progress func(done int64)) error {
	return a.GetUpdate(ctx, Request{Content: c}, path, progress)
}

// GetUpdate is Get for a package or a list that the agent may rebuild from a delta.
func (a *Agent) GetUpdate(ctx context.Context, r Request, path string, progress func(done int64)) error {
	state, err := a.await(ctx, r, progress)
	if err != nil {
		return err
	}
	return a.download(ctx, r.Content, path, state.Modified)
}

// await waits until the agent has the content.
func (a *Agent) await(ctx context.Context, r Request, progress func(done int64)) (api.ContentState, error) {
	state, err := contentstore.Await(ctx, a.client, r, patience, func(done int64) {
		if done > 0 {
			progress(min(done, r.Size-1))
		}
	})
	if is(err, contentstore.ErrNoRoom) || api.ReasonOf(err) == api.ReasonNoRoom { // the agent has no room, or its node
		return state, api.Failf(api.ErrorDisk, "%w", err)
	}
	if errors.Is(err, contentstore.ErrStalled) {
		a.silent.Store(true)
	}
	return state, err
}

// download copies content that the agent has to a file.
func (a *Agent) download(ctx context.Context, c api.Content, path string, modified time.Time) error {
	select {
	case a.slots <- struct{}{}:
		defer func() { <-a.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := time.AfterFunc(patience, func() { a.silent.Store(true); cancel() })
	defer watch.Stop()
	return a.client.Download(ctx, contentstore.PathContents+"/"+c.SHA256, func(body io.Reader, size int64) error {
		if size != c.Size {
			return fmt.Errorf("the agent sends %d bytes of %d", size, c.Size)
		}
		if err := save(path, body, size, func(int64) { watch.Reset(patience) }); err != nil {
			return err
		}
		return setModified(path, modified)
	})
}

// save writes exactly size bytes to a file that replaces the one at path once it is complete. It
// follows no links, and needs only the rights of the directory's owner.
func save(path string, from io.Reader, size int64, progress func(done int64)) error {
	dir, part := filepath.Dir(path), path+partSuffix
	var f *os.File
	err := asOwner(dir, func() (err error) {
		if err := os.Remove(part); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		// The file is world-readable, because apt checks signatures as another user. With O_EXCL, a
		// symlink is an error.
		f, err = os.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		return err
	})
	if err != nil {
		return err
	}
	if err := write(f, from, size, progress); err != nil {
		return errors.Join(err, asOwner(dir, func() error { return os.Remove(part) }))
	}
	return asOwner(dir, func() error { return os.Rename(part, path) })
}

// write writes exactly size bytes to f, and closes it.
func write(f *os.File, from io.Reader, size int64, progress func(done int64)) error {
	defer f.Close()
	b := make([]byte, 256<<10)
	for done := int64(0); done < size; {
		n, err := from.Read(b[:min(int64(len(b)), size-done)])
		if n > 0 {
			if _, err := f.Write(b[:n]); err != nil {
				return err
			}
			done += int64(n)
			progress(done)
		}
		if err != nil && done < size {
			return fmt.Errorf("the agent sent %d of %d bytes: %w", done, size, err)
		}
	}
	return f.Close()
}
