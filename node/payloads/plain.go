package payloads

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/p2p/infodict"
	"redflag/p2p/plain"
)

// plainPause is how long a node waits before it tries again to listen.
const plainPause = 5 * time.Second

// plainMode serves payloads to standard BitTorrent clients while the setting
// swarm.plain is on, if the node was started with --plain-listen.
type plainMode struct {
	server    *plain.Server
	listen    string // host:port; empty for none
	reachable func(net.Addr) string
	addr      atomic.Pointer[string] // host:port as clients dial it; nil while off

	mu        sync.Mutex              // guards what follows
	artifacts map[string]api.Artifact // by their info hash in plain mode
	indexed   map[string]bool         // by info hash and file name
}

func newPlainMode(p *Store, cfg Config) *plainMode {
	return &plainMode{
		listen: cfg.PlainListen, reachable: cfg.Reachable,
		artifacts: map[string]api.Artifact{}, indexed: map[string]bool{},
		server: plain.New(plain.Config{
			Payloads: plainPayloads{p}, RateLimits: p.rateLimits, Logger: cfg.Logger,
		}),
	}
}

// PlainTracker returns the announce URL for standard BitTorrent clients. It is empty
// while plain mode is off on this node.
func (p *Store) PlainTracker() string { return p.plain.announceURL() }

// PlainStats returns counters of the standard BitTorrent clients at this node.
func (p *Store) PlainStats() plain.Stats { return p.plain.server.Stats() }

func (p *plainMode) announceURL() string {
	if addr := p.addr.Load(); addr != nil {
		return "http://" + *addr + "/announce"
	}
	return ""
}

// wantsPlain reports whether plain mode should be on at this node. After its start a
// node does not turn it on before it has heard from a leader: an operator may have
// turned the setting off in the meantime.
func (p *Store) wantsPlain() bool {
	on := p.plain.addr.Load() != nil
	return p.replica.Settings().Bool(api.SettingSwarmPlain) && (on || p.replica.Cluster.Stale() <= replica.MaxStale)
}

// ServePlain turns the mode on and off as the settings say, until ctx ends.
func (p *Store) ServePlain(ctx context.Context) error {
	if p.plain.listen == "" {
		return nil
	}
	for ctx.Err() == nil && p.replica.Await(ctx, p.wantsPlain) == nil {
		err := p.plainUntilOff(ctx)
		if err == nil {
			continue
		}
		p.log.Warn("plain mode not serving", telemetry.KeyError, err, "retry_in", plainPause.String())
		select {
		case <-ctx.Done():
		case <-time.After(plainPause):
		}
	}
	return nil
}

// plainUntilOff serves until the setting is off or ctx ends.
func (p *Store) plainUntilOff(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", p.plain.listen)
	if err != nil {
		return err
	}
	addr := p.plain.reachable(ln.Addr())
	p.plain.addr.Store(&addr)
	defer p.plain.addr.Store(nil)
	p.log.Warn("plain mode is on: anybody who can reach the address may fetch payloads, without TLS", "addr", addr)
	defer p.log.Info("plain mode is off")
	var off sync.WaitGroup
	defer off.Wait()
	defer cancel()
	off.Go(func() {
		_ = p.replica.Await(ctx, func() bool { return !p.wantsPlain() }) // it also ends with ctx
		cancel()
	})
	return p.plain.server.Serve(ctx, ln)
}

// plainPayloads gives plain peers access to the complete, published payloads only. Their
// info hashes are those of plainInfo.
type plainPayloads struct{ store *Store }

// Has implements plain.Payloads.
func (p plainPayloads) Has(infoHash string) bool {
	_, ok := p.store.plainArtifact(infoHash)
	return ok
}

// Open implements plain.Payloads.
func (p plainPayloads) Open(infoHash string) (plain.Payload, error) {
	a, ok := p.store.plainArtifact(infoHash)
	if !ok {
		return plain.Payload{}, errors.New("this node does not have the payload")
	}
	f, err := p.store.Swarm.Open(a.InfoHash)
	if err != nil {
		return plain.Payload{}, err
	}
	return plain.Payload{Length: a.Length, PieceLength: a.PieceLength, Data: f}, nil
}

// plainFile returns the file name that standard clients use for an artifact.
func plainFile(a api.Artifact) string {
	name := a.Name + "-" + a.Version
	if a.Coding != nil && a.Coding.Method == api.CodingZstd {
		name += ".zst"
	}
	return name
}

// plainInfo returns the info dictionary of an artifact for standard clients. They save
// the payload under the name in it, so each artifact and version has its own: otherwise
// two downloads into one directory would overwrite each other.
func (p *Store) plainInfo(a api.Artifact) ([]byte, error) {
	b, err := p.Swarm.Info(a.InfoHash)
	if err != nil {
		return nil, err
	}
	l, err := infodict.Parse(b)
	if err != nil {
		return nil, err
	}
	return l.EncodeNamed(plainFile(a)), nil
}

// plainArtifact returns the published artifact that has this info hash in plain mode, if
// its payload is complete at this node.
func (p *Store) plainArtifact(infoHash string) (api.Artifact, bool) {
	p.plain.mu.Lock()
	defer p.plain.mu.Unlock()
	a, ok := p.plain.artifacts[infoHash]
	if !ok {
		p.indexPlain()
		a, ok = p.plain.artifacts[infoHash]
	}
	return a, ok && p.Swarm.Has(a.InfoHash) && p.Published(a.InfoHash)
}

// indexPlain hashes the info dictionaries of the artifacts that became complete here
// since the last call.
func (p *Store) indexPlain() {
	for _, a := range p.replica.State().Artifacts() {
		key := a.InfoHash + plainFile(a)
		if p.plain.indexed[key] || !p.Swarm.Has(a.InfoHash) {
			continue
		}
		info, err := p.plainInfo(a)
		if err != nil {
			p.log.Debug("no info dictionary for plain mode", "artifact", a.Name, "version", a.Version, telemetry.KeyError, err)
			continue
		}
		p.plain.indexed[key] = true
		p.plain.artifacts[metainfo.HashBytes(info).HexString()] = a
	}
}
