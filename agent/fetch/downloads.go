package fetch

import (
	"slices"
	"sync"
	"sync/atomic"

	"redflag/api"
	"redflag/p2p/contentstore"
)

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
