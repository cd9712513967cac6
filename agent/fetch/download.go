package fetch

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// File describes a package, a list of packages or a part of an image, with what is known besides its hash and size.
type File struct {
	api.Content
	// Origin is where a command gets the file if no node delivers it. It may be nil.
	Origin *Origin
	// Token lets nodes read a private image from its registry. It is empty for other files.
	Token string

	base    *base       // the earlier version for a delta; nil without one
	list    *local.List // nil unless the file is an unpacked list
	secret  bool        // neither neighbours nor other regions must be asked
	isDelta bool        // the file is itself a delta; it is secret if its result is a layer

	offeredBy string // the address of the node that has just offered this delta
}

// WithBase returns the file, a layer of a container image, with an earlier layer as the base for a delta. If earlier is zero, the
// statistics count the file as having no base. images has the layers of each known image of the repository.
func (file File) WithBase(earlier api.Content, images [][]api.Content) File {
	file.base = &base{file: earlier, images: images}
	return file
}

// requestedFile converts the request of a package manager to a File, with the installed version as the base for a delta.
func requestedFile(r local.Request) File {
	file := File{Content: r.Content, list: r.List}
	if r.Installed != nil {
		file.list = nil
		file.base = &base{file: r.InstalledFile, installed: r.Installed}
	}
	return file
}

// purpose returns whether the file's bytes count as packages or as images.
func (file File) purpose() meter.Purpose { return meter.OfContent(file.secret || file.Restricted()) }

// download is one caller's request for one file. It says who the caller is: a command waits for a lost link, while a
// person or a neighbour gets an error at once. It is safe for concurrent use.
type download struct {
	job     *Job // nil unless the file is a payload; see Job.owns
	purpose meter.Purpose
	token   string // File.Token
	// renewedToken replaces token once the registry has issued a later one.
	renewedToken atomic.Pointer[string]
	// A command also sets these two when it joins the download of another caller.
	forCommand atomic.Bool
	origin     atomic.Pointer[Origin] // nil if the agent cannot go there

	progress atomic.Pointer[contentstore.Progress] // of the file, or of its delta while that is fetched
	waiting  atomic.Int32                          // the number of steps that wait for the link
}

// commandDownload returns a download on behalf of the commands that need packages or images, as purpose says.
func commandDownload(purpose meter.Purpose, file File) *download {
	d := &download{purpose: purpose, token: file.Token}
	d.forCommand.Store(true)
	d.origin.Store(file.Origin)
	return d
}

// turnsToOrigin reports whether the download goes on with the file's origin after an error from the nodes, even if no command
// needs the file. Each machine would otherwise download a copy of its own.
func (d *download) turnsToOrigin(err error) bool {
	return nodesLackRoom(err) && d.origin.Load() != nil
}

// done returns how many bytes have arrived.
func (d *download) done() int64 {
	if p := d.progress.Load(); p != nil {
		return p.Done()
	}
	return 0
}

// gaveUpEarlyError is the failure of a download that no command was waiting for. A download for a command would have waited for
// the link and tried the origin, instead of failing.
type gaveUpEarlyError struct{ error }

func (e gaveUpEarlyError) Unwrap() error { return e.error }

// startOrJoin starts the download of a file into the cache, or joins a download that is already running. It returns as soon as
// the file is ready. After answerWait it returns anyway, with the progress so far.
func (f *Fetcher) startOrJoin(ctx context.Context, d *download, file File) (api.ContentState, error) {
	c := file.Content
	mayWaitForLink := f.jobs.mayWaitForLink(d)
	if mayWaitForLink {
		f.downloads.joinAsCommand(d, c)
	} else if f.downloads.of(c).waiting.Load() > 0 {
		return api.ContentState{}, f.reach.errNoNode()
	}
	state, err := f.cache.fetches.ObtainWith(ctx, c, answerWait, func(ctx context.Context, _ api.Content, p *contentstore.Progress) (string, error) {
		from, err := f.getIntoCache(ctx, d, file, p)
		return from.String(), err
	})
	if _, early := errors.AsType[gaveUpEarlyError](err); early && (mayWaitForLink || d.turnsToOrigin(err)) {
		f.cache.fetches.Forget(c.SHA256)
		err = nil // the caller asks again, which starts a download of its own
	}
	if contentstore.IsNoLink(err) { // the link can return at any moment
		f.cache.fetches.Forget(c.SHA256)
	}
	if err == nil && !state.Ready {
		state.Progress = time.Now().UnixNano() // the fetcher watches the progress itself
	}
	return state, err
}
