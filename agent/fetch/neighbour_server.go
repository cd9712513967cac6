package fetch

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

// publicTime is how long an agent remembers whether an object of a registry is public.
const publicTime = time.Minute

// paramProof is the parameter with the result of infoHashProof.
const paramProof = "proof"

// infoHashProof returns a proof that this machine knows the info hash of an image layer. The proof is valid only for lender, the
// neighbour that is asked for the layer. A machine that knows the hash could get the layer from a swarm anyway. The proof does
// not reveal the hash to a neighbour that only pretends to have the layer.
func infoHashProof(lender, infoHash string) string {
	mac := hmac.New(sha256.New, []byte(infoHash))
	mac.Write([]byte(lender))
	return hex.EncodeToString(mac.Sum(nil))
}

// neighbourServer answers the requests of neighbours for files that are in no swarm. It is safe for concurrent use.
type neighbourServer struct {
	id        string // of this agent
	cache     *cache
	payloads  *payloadStore
	downloads *downloads
	elections *elections
	sticks    *sticks
	jobs      *jobs
	// startOrJoin downloads a small file for a neighbour. See Fetcher.startOrJoin.
	startOrJoin func(context.Context, *download, File) (api.ContentState, error)
	// describe asks a node for an object of a registry.
	describe func(context.Context, api.ImageObject) (api.ImageDescriptor, error)

	verdictsMu sync.Mutex         // guards verdicts
	verdicts   map[string]verdict // by origin
}

// newNeighbourServer returns the server with which the neighbours get this machine's files.
func (f *Fetcher) newNeighbourServer() *neighbourServer {
	return &neighbourServer{
		id: f.cfg.ID, cache: f.cache, payloads: f.payloads, downloads: f.downloads, elections: f.elections, sticks: f.sticks, jobs: f.jobs,
		startOrJoin: f.startOrJoin, describe: f.describePublicImage,
	}
}

// verdict says whether an object of a registry is public.
type verdict struct {
	check func() error // nil if it is public
	until time.Time
}

// handler returns the handler for requests of neighbours.
func (l *neighbourServer) handler() http.Handler {
	l.verdicts = map[string]verdict{}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+contentstore.PathContents, func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxRequest)
		state, err := l.answerNeighbour(r)
		writeJSON(w, state, err)
	})
	mux.HandleFunc("GET "+contentstore.PathContents+"/{sha256}", func(w http.ResponseWriter, r *http.Request) {
		item, ok := l.cache.store.Get(r.PathValue("sha256"))
		c := api.Content{SHA256: item.SHA256, Size: item.Size, Origins: r.URL.Query()["origin"]}
		switch {
		case !ok:
			l.sendPayload(w, r.PathValue("sha256"))
		case l.checkMayShare(r.Context(), c) == nil, item.Size > api.SmallContent && l.cache.store.Ready(item) && (l.isPublic(item) || l.isValidProof(r.URL.Query().Get(paramProof), item)):
			l.cache.sendContent(w, r)
		default:
			writeJSON(w, nil, errNotHere())
		}
	})
	mux.HandleFunc("GET "+pathLeads, l.answerWillFetchFirst)
	l.sticks.addNeighbourRoutes(mux)
	return mux
}

// isPublic reports whether every neighbour may have a cached file without a node's permission. That is so if the file is a
// package, or if a registry has sent the file without a login.
func (l *neighbourServer) isPublic(item contentstore.Item) bool {
	_, public := l.cache.public.Load(item.SHA256)
	return public || !item.Restricted
}

// isLargeWithoutSwarm reports whether a cached file is large enough to be shared in a swarm, but is not. That happens, for
// example, if the file was rebuilt from a delta.
func isLargeWithoutSwarm(item contentstore.Item) bool {
	return item.Size > api.SmallContent && item.InfoHash == ""
}

// isValidProof reports whether proof shows that the requesting neighbour knows the info hash of a cached file.
func (l *neighbourServer) isValidProof(proof string, item contentstore.Item) bool {
	file, err := l.cache.store.Peek(item)
	if err != nil {
		return false
	}
	defer file.Close()
	torrent, err := infodict.Make(file, item.Size)
	return err == nil && hmac.Equal([]byte(proof), []byte(infoHashProof(l.id, torrent.InfoHash)))
}

// sendPayload sends a neighbour a payload that this machine has rebuilt from a delta. It checks no permission, because every
// agent may have every payload.
func (l *neighbourServer) sendPayload(w http.ResponseWriter, sum string) {
	file, err := l.payloads.openRebuilt(sum)
	if err != nil {
		writeJSON(w, nil, errNotHere())
		return
	}
	defer file.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = io.Copy(w, file) // the neighbour verifies the payload
}

// describeFileState tells a neighbour whether this machine has a file, is downloading it, or is rebuilding it. Otherwise it
// returns a "not found" error.
func (l *neighbourServer) describeFileState(c api.Content) (holding, error) {
	// Read the role (what this machine is doing about the file) before checking the cache. A role ends only after the file has
	// arrived, so at least one of the two checks finds the file.
	r, hasRole := l.elections.roles.Load(c.SHA256)
	_, coming := l.downloads.fromNodes.Load(c.SHA256)
	if hasRole && (r != roleAsks || !coming) {
		return holding{Role: r.(role), Done: l.downloads.of(c).done()}, nil //nolint:forcetypeassert // roles has no other
	}
	if l.payloads.isRebuilding(c.SHA256) {
		return holding{Role: roleRebuilds}, nil
	}
	if item, _ := l.cache.store.Get(c.SHA256); isLargeWithoutSwarm(item) && l.cache.has(c) {
		return holding{Role: roleLends, Modified: l.cache.store.Modified(c.SHA256)}, nil
	}
	if has := l.cache.has(c); has || coming {
		return holding{Seeds: has}, nil
	}
	if l.payloads.hasRebuilt(c.SHA256) {
		return holding{Role: roleLends}, nil
	}
	return holding{}, errNotHere()
}

// answerWillFetchFirst tells a neighbour whether it should wait for this machine to fetch a version first.
func (l *neighbourServer) answerWillFetchFirst(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	writeJSON(w, l.jobs.willFetchFirst(q.Get("artifact"), q.Get("version")), nil)
}

// errNotHere returns the error for a neighbour's request when this machine lacks the file or must not share it.
func errNotHere() error {
	return api.Errorf(api.CodeNotFound, "this machine does not lend that content")
}

// answerNeighbour downloads a small file on behalf of a neighbour, and returns the state of the download. With the query
// parameter "have", it only reports whether the file is here or on its way.
func (l *neighbourServer) answerNeighbour(r *http.Request) (_ any, err error) {
	var c api.Content
	err = json.NewDecoder(r.Body).Decode(&c)
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%v", err)
	}
	if r.URL.Query().Has("have") {
		return l.describeFileState(c)
	}
	if err := l.checkMayShare(r.Context(), c); err != nil {
		return nil, err
	}
	return l.startOrJoin(r.Context(), &download{purpose: meter.OfContent(c.Restricted())}, File{Content: c})
}

// checkMayShare returns an error unless a file is small and neighbours may have it. Neighbours get a part of a container image
// only if the registry offers that part to everybody, so that no machine profits from another machine's login.
func (l *neighbourServer) checkMayShare(ctx context.Context, c api.Content) error {
	if c.Size > api.SmallContent {
		return errNotHere()
	}
	item, _ := l.cache.store.Get(c.SHA256)
	if l.isPublic(contentstore.Item{SHA256: c.SHA256, Restricted: item.Restricted || c.Restricted()}) {
		return nil
	}
	if len(c.Origins) == 0 {
		return errNotHere()
	}
	o, ok := api.ImageOrigin(c.Origins[0])
	if !ok || o.SHA256() != c.SHA256 {
		return errNotHere()
	}
	switch err := l.publicCheckFor(ctx, o).check(); {
	case isInterruption(err): // no node has answered, so the result must not be remembered
		l.verdictsMu.Lock()
		defer l.verdictsMu.Unlock()
		delete(l.verdicts, o.URL())
		return asNoLink(err)
	case err != nil:
		return errNotHere()
	}
	return nil
}

// publicCheckFor returns the check of whether an object of a registry is public. The check asks a node once, and all neighbours
// share its result for publicTime.
func (l *neighbourServer) publicCheckFor(ctx context.Context, o api.ImageObject) verdict {
	l.verdictsMu.Lock()
	defer l.verdictsMu.Unlock()
	now := time.Now()
	maps.DeleteFunc(l.verdicts, func(_ string, v verdict) bool { return now.After(v.until) })
	v, ok := l.verdicts[o.URL()]
	if !ok {
		v = verdict{until: now.Add(publicTime), check: sync.OnceValue(func() error {
			_, err := l.describe(context.WithoutCancel(ctx), o)
			return err
		})}
		l.verdicts[o.URL()] = v
	}
	return v
}
