package fetch

import (
	"context"
	"errors"
	"slices"
	"sync"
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

// done returns how many bytes have arrived.
func (d *download) done() int64 {
	if p := d.progress.Load(); p != nil {
		return p.Done()
	}
	return 0
}

// mayWaitForLink reports whether the download of a package or layer should wait for a lost link instead of failing. That is so if
// the download is for a command that may wait.
func (js *jobs) mayWaitForLink(d *download) bool {
	return d.forCommand.Load() && js.waitsForLink(d.purpose)
}

// pause is a download that stands still, with the reason.
type pause struct {
	download *download
	reason   api.WaitCode
}

// beginPause makes Job.Status report that a download waits, until the caller calls end.
func (js *jobs) beginPause(d *download, reason api.WaitCode) (end func()) {
	p := &pause{d, reason}
	js.pauses.Store(p, true)
	return func() { js.pauses.Delete(p) }
}

// downloads knows which files are on their way into the cache, and lets the large ones take turns on the link. It is safe for
// concurrent use. Its maps are by SHA-256 and need no lock, and each queue has its own.
type downloads struct {
	running    sync.Map // the runningDownload of each file
	fromNodes  sync.Map // the meter.Purpose of each file that is being fetched from a node
	unfinished sync.Map // the api.Transfer of each interrupted download, which counts once the file is here

	inSwarm    queue        // of the large files that come from a swarm
	direct     queue        // of the large files that bypass the swarm
	linkTrials atomic.Int64 // how many packages have asked to measure the link
}

// newDownloads returns the downloads over a link whose current speed is given by speed.
func newDownloads(speed func() api.Rate) *downloads {
	return &downloads{inSwarm: queue{speed: speed}, direct: queue{speed: func() api.Rate { return 0 }, extra: directTurns - 1}}
}

// runningDownload is a download with the file as its first caller has described it.
type runningDownload struct {
	download *download
	content  api.Content
}

// register lets later callers find the download of a file and read its progress, until the caller calls end.
func (ds *downloads) register(d *download, c api.Content, p *contentstore.Progress) (end func()) {
	before := d.progress.Swap(p)
	ds.running.Store(c.SHA256, runningDownload{d, c})
	return func() {
		ds.running.Delete(c.SHA256)
		d.progress.Store(before)
	}
}

// joinAsCommand marks the running download of the file c as needed by a command, and gives it the command's origin server. It
// does nothing if the first caller has described the file with another size or other origins. That caller may be a neighbour, and
// a neighbour must not profit from this machine's login.
func (ds *downloads) joinAsCommand(command *download, c api.Content) {
	running, _ := ds.running.Load(c.SHA256)
	r, ok := running.(runningDownload)
	if ok && r.content.Size == c.Size && slices.Equal(r.content.Origins, c.Origins) {
		r.download.origin.CompareAndSwap(nil, command.origin.Load())
		r.download.forCommand.Store(true)
	}
}

// of returns the running download of a file, or an empty one if there is none.
func (ds *downloads) of(c api.Content) *download {
	running, _ := ds.running.Load(c.SHA256)
	if r, ok := running.(runningDownload); ok {
		return r.download
	}
	return &download{}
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
	if _, early := errors.AsType[gaveUpEarlyError](err); early && mayWaitForLink {
		f.cache.fetches.Forget(c.SHA256)
		err = nil // the caller asks again, which starts a new download for the command
	}
	if contentstore.IsNoLink(err) { // the link can return at any moment
		f.cache.fetches.Forget(c.SHA256)
	}
	if err == nil && !state.Ready {
		state.Progress = time.Now().UnixNano() // the fetcher watches the progress itself
	}
	return state, err
}
