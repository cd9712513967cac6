package swarm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync"

	"redflag/api"
	"redflag/p2p"
)

// Polls name a sample of the files that this machine gets, with the part of each that has crossed the link. From the
// samples of all machines, a node knows how many copies their site pays for.

// leastSample is the size below which a file says nothing about a site.
const leastSample = 64_000

// fileSample is the largest file that no node has heard of. It is safe for concurrent use.
type fileSample struct {
	mu         sync.Mutex
	next, sent api.LinkFile
}

func (f *fileSample) offer(file api.LinkFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if file.Size > f.next.Size || file.Size == f.next.Size && file.Key > f.next.Key { // all machines choose the same
		f.next = file
	}
}

func (f *fileSample) send() api.LinkFile {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent = f.next
	return f.sent
}

func (f *fileSample) confirm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.next == f.sent {
		f.next = api.LinkFile{}
	}
}

// NoteFile records that this machine has got a file which its site should pay for once, and how many of its bytes
// came over the link. name is the same on all machines.
func (s *Swarm) NoteFile(ctx context.Context, name string, size, crossed int64) {
	if size < leastSample {
		return
	}
	sum := sha256.Sum256([]byte(name)) // the name of a private layer is a secret
	s.sample.offer(api.LinkFile{Key: hex.EncodeToString(sum[:6]), Size: size, Crossed: min(crossed, size)})
	s.cfg.Limits.inflow.advance(size)
	if crossed > 0 {
		s.checkNeighbours(context.WithoutCancel(ctx))
	}
}

// fetchAndNote fetches a file from the swarm, and calls NoteFile unless the machine had it.
func (s *Swarm) fetchAndNote(ctx context.Context, sw *peers, spec p2p.FetchSpec, progress func(api.Transfer)) (api.Transfer, error) {
	had := sw.Has(spec.InfoHash)
	x, err := sw.Fetch(ctx, spec, progress)
	stats, known := sw.Stats(spec.InfoHash)
	if err == nil && known && !had {
		s.NoteFile(ctx, spec.InfoHash, spec.Length, stats.FromNodes+stats.FromFallback+max(0, stats.FromPeers-stats.FromSite))
	}
	return x, err
}

// Sharing adds to a poll how well this machine shares files with its neighbours.
func (s *Swarm) Sharing(ctx context.Context, link *api.Link) {
	link.File = s.sample.send()
	link.Unreachable = s.unreachable.list()
	s.recheckNeighbours(ctx)
}
