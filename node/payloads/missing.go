package payloads

import (
	"fmt"
	"os"
	"slices"
	"time"

	"redflag/api"
	"redflag/node/missing"
	"redflag/p2p/infodict"
	"redflag/regions/gossip"
)

// stallTime is how long nothing of a payload must have arrived before this node asks who has it.
const stallTime = 3 * time.Second

// lastProgress is when more of a payload has last arrived.
type lastProgress struct {
	done int64
	at   time.Time
}

// reportStalled tells the search about the payloads of which nothing arrives. It takes its last result.
func (p *Store) reportStalled(before map[string]lastProgress, now time.Time) map[string]lastProgress {
	progress := map[string]lastProgress{}
	p.mu.Lock()
	for hash := range p.known {
		if p.lacks(hash) {
			progress[hash] = before[hash]
		}
	}
	p.mu.Unlock()
	for hash, last := range progress {
		stats, _ := p.Swarm.Stats(hash)
		switch {
		case last.at.IsZero():
			progress[hash] = lastProgress{stats.Done, now}
		case stats.Done > last.done:
			progress[hash] = lastProgress{stats.Done, now}
			p.search.Arrives(hash)
		case now.Sub(last.at) >= stallTime && !p.comesOverThinLink(hash):
			p.search.Lacks(hash, true)
		}
	}
	return progress
}

// comesOverThinLink reports whether a payload was published at another living node that fetches on demand. The search does not
// ask such nodes.
func (p *Store) comesOverThinLink(infoHash string) bool {
	origin := p.Artifact(infoHash).OriginNode
	isOrigin := func(m gossip.Member) bool { return m.ID == origin }
	return origin != p.replica.ID && p.nodes.OnDemand(origin) && slices.ContainsFunc(p.nodes.AliveByID(), isOrigin)
}

// Files implements missing.Keeper.
func (p *Store) Files() (files []missing.File) {
	for _, a := range p.replica.State().Artifacts() {
		files = append(files, fileOf(a, "the payload"))
		for _, d := range a.DeltaFiles() {
			f := fileOf(a.OfDelta(d), "the delta from "+d.FromVersion)
			f.Target = api.DeltaPath(a.Name, a.Version, d.FromSHA256)
			files = append(files, f)
		}
	}
	return files
}

func fileOf(a api.Artifact, name string) missing.File {
	return missing.File{Content: api.Content{SHA256: a.SHA256, Size: a.Length}, InfoHash: a.InfoHash, Name: name, Artifact: a.Name, Version: a.Version}
}

// Has implements missing.Keeper.
func (p *Store) Has(f missing.File) bool { return p.Swarm.Has(f.InfoHash) }

// Take implements missing.Keeper.
func (p *Store) Take(f missing.File, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	torrent, err := infodict.Make(file, f.Size)
	if err != nil {
		return err
	}
	if torrent.InfoHash != f.InfoHash {
		return fmt.Errorf("the signed info hash %s is not that of the payload, %s", f.InfoHash, torrent.InfoHash)
	}
	return p.seed(torrent, path)
}
