package payloads

import (
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// dropWithdrawn deletes the payloads of withdrawn versions and of their deltas, unless a published version has the same
// bytes. It returns false if it has to be called again.
func (p *Store) dropWithdrawn() bool {
	unused := map[string]bool{}
	for _, a := range p.replica.State().WithdrawnArtifacts() {
		for _, hash := range infoHashes(a) {
			if p.Knows(hash) || p.Swarm.Has(hash) {
				unused[hash] = true
			}
		}
	}
	if len(unused) == 0 {
		return true
	}
	if !p.publishing.TryLock() {
		return false
	}
	defer p.publishing.Unlock()
	for _, a := range p.replica.State().Artifacts() {
		for _, hash := range infoHashes(a) {
			delete(unused, hash)
		}
	}
	for hash := range unused {
		p.mu.Lock()
		delete(p.known, hash)
		delete(p.cache.uploaded, hash)
		p.mu.Unlock()
		if err := p.Swarm.Remove(hash); err != nil {
			p.log.Warn("withdrawn payload not deleted", "info_hash", hash, telemetry.KeyError, err)
		}
	}
	return true
}

// infoHashes returns those of a version and of its deltas.
func infoHashes(a api.Artifact) []string {
	hashes := []string{a.InfoHash}
	for _, d := range a.DeltaFiles() {
		hashes = append(hashes, d.InfoHash)
	}
	return hashes
}
