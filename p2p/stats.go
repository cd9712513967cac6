package p2p

import (
	"fmt"
	"time"

	"redflag/api"
	"redflag/p2p/infodict"
)

// Stats describes one payload since this process opened it. Sizes are in bytes.
type Stats struct {
	api.Transfer
	// Corrupt counts bytes of pieces that failed their hash.
	Corrupt int64
	// Wasted counts bytes that arrived more than once.
	Wasted int64
	// FromSite is the part of FromPeers that came from the same site.
	FromSite int64
	// ToSite is the part of ToPeers that went to the same site.
	ToSite int64
	// SiteOnly is true if pieces are exchanged with machines of the same site only.
	SiteOnly bool
	// Neighbours is the number of connected machines of the same site.
	Neighbours int
	// Banned lists the neighbours in this swarm that were banned for corrupt data.
	Banned []string
	// Sources lists the peers that sent most, in descending order.
	Sources []api.SwarmSource
	// Took is the time from opening the payload until it was complete, or until
	// now; zero if it was complete when opened.
	Took time.Duration
	// Peers is the number of connected peers.
	Peers int
}

// Shares returns the info hashes of all open payloads, complete or not, in no
// order.
func (s *Swarm) Shares() []string {
	var found []string
	for _, sh := range s.openShares() {
		found = append(found, sh.hex)
	}
	return found
}

// Neighbours returns the largest number of machines in this site that any running download is connected to.
// downloading is false if no download is running.
func (s *Swarm) Neighbours() (most int, downloading bool) {
	for _, sh := range s.openShares() {
		if d := sh.conns.division; d != nil && !sh.payload.IsComplete() {
			most = max(most, d.Neighbours())
			downloading = true
		}
	}
	return most, downloading
}

// Stats returns the statistics of a payload that is open, or was closed for being idle.
func (s *Swarm) Stats(infoHash string) (Stats, bool) {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return Stats{}, false
	}
	sh, d := s.find(hash)
	if d != nil {
		return d.stats, true
	}
	if sh == nil {
		return Stats{}, false
	}
	return sh.stats(), true
}

func (sh *share) stats() Stats {
	sums := sh.ledger.totals(sh.payload.IsComplete())
	if sh.earlier != nil { // the payload was complete when it was reopened, so it has received nothing since
		sums = *sh.earlier
	}
	sums.Total = sh.payload.Length
	sums.Done = sh.payload.Done()
	sums.ToPeers += sh.sent.Load()
	sums.ToSite += sh.sentNear.Load()
	sums.SiteOnly = sh.siteOnly.Load()
	if d := sh.conns.division; d != nil {
		sums.Neighbours = d.Neighbours()
	}
	if t := sh.torrent.Load(); t != nil {
		lib := t.Stats()
		sums.Wasted += max(0, lib.BytesReadData.Int64()-lib.BytesReadUsefulData.Int64())
		sums.Peers = lib.ActivePeers
	}
	return sums
}

// Awaits reports whether a piece of a payload is on its way to this machine or to another machine of its site.
// Callers need to know that because, over a slow link, a piece can take a long time without any sign of progress.
func (s *Swarm) Awaits(infoHash string) bool {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return false
	}
	sh := s.share(hash)
	return sh != nil && sh.conns.division != nil && sh.conns.division.Awaits()
}

// Info returns the bencoded info dictionary of a complete payload.
func (s *Swarm) Info(infoHash string) ([]byte, error) {
	hash, err := infodict.ParseHash(infoHash)
	if err != nil {
		return nil, fmt.Errorf("read info dictionary: %w", err)
	}
	sh, d := s.find(hash)
	if d != nil {
		layout, err := s.store.Layout(hash)
		if err != nil {
			s.openIfDormant(hash) // this attempt to open the payload will fail too, and that failure starts a verification
			return nil, err
		}
		return layout.Encode(), nil
	}
	if sh != nil && sh.payload.IsComplete() {
		return sh.payload.Info(), nil
	}
	return nil, fmt.Errorf("info dictionary of %s: %w", infoHash, ErrNotComplete)
}
