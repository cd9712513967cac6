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
	"redflag/p2p/contentstore"
	"redflag/p2p/infodict"
)

// publicTime is how long an agent remembers whether an object of a registry is public.
const publicTime = time.Minute

// paramProof is the parameter with the result of proofFor.
const paramProof = "proof"

// proofFor shows one lender that the caller knows the info hash of a layer, with which it could get the layer from
// any swarm too. A machine that only claims to lend the layer learns nothing from it.
func proofFor(lender, infoHash string) string {
	mac := hmac.New(sha256.New, []byte(infoHash))
	mac.Write([]byte(lender))
	return hex.EncodeToString(mac.Sum(nil))
}

// lending serves content that is in no swarm to neighbours. It is safe for concurrent use.
type lending struct {
	*Mirror
	// describe asks a node for an object of a registry.
	describe func(context.Context, api.ImageObject) (api.ImageDescriptor, error)

	verdictsMu sync.Mutex
	verdicts   map[string]verdict // by origin
}

// verdict says whether an object of a registry is public.
type verdict struct {
	check func() error // nil if it is public
	until time.Time
}

// handler returns the handler for requests of neighbours.
func (l *lending) handler() http.Handler {
	l.verdicts = map[string]verdict{}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+contentstore.PathContents, func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, maxRequest)
		state, err := l.lend(r)
		answer(w, state, err)
	})
	mux.HandleFunc("GET "+contentstore.PathContents+"/{sha256}", func(w http.ResponseWriter, r *http.Request) {
		item, ok := l.store.Get(r.PathValue("sha256"))
		c := api.Content{SHA256: item.SHA256, Size: item.Size, Origins: r.URL.Query()["origin"]}
		switch {
		case !ok:
			l.payload(w, r.PathValue("sha256"))
		case l.mayLend(r.Context(), c) == nil, item.Size > api.SmallContent && l.store.Ready(item) && (l.isOpen(item) || l.proves(r.URL.Query().Get(paramProof), item)):
			l.data(w, r)
		default:
			answer(w, nil, errNotHere())
		}
	})
	mux.HandleFunc("GET "+pathLeads, l.answerLeads)
	l.lendImports(mux)
	return mux
}

// isOpen reports whether every neighbour may have a file, without the word of a node.
func (l *lending) isOpen(item contentstore.Item) bool {
	_, public := l.public.Load(item.SHA256)
	return public || !item.Restricted
}

// inNoSwarm reports whether a file is large, and did not come from a swarm.
func inNoSwarm(item contentstore.Item) bool {
	return item.Size > api.SmallContent && item.InfoHash == ""
}

// proves reports whether a neighbour knows the info hash of a file.
func (l *lending) proves(proof string, item contentstore.Item) bool {
	f, err := l.store.Peek(item)
	if err != nil {
		return false
	}
	defer f.Close()
	torrent, err := infodict.Make(f, item.Size)
	return err == nil && hmac.Equal([]byte(proof), []byte(proofFor(l.cfg.ID, torrent.InfoHash)))
}

// payload sends a payload that this machine has rebuilt. Every agent may have every payload.
func (l *lending) payload(w http.ResponseWriter, sum string) {
	f, err := l.cfg.Payloads.OpenRebuilt(sum)
	if err != nil {
		answer(w, nil, errNotHere())
		return
	}
	defer f.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = io.Copy(w, f) // the neighbour verifies it
}

// holds says whether this machine has content, or is going to.
func (l *lending) holds(c api.Content) (holding, error) {
	// A role ends after its file has arrived, so this order misses neither.
	r, hasRole := l.roles.Load(c.SHA256)
	_, coming := l.fromNodes.Load(c.SHA256)
	if hasRole && (r != roleAsks || !coming) {
		return holding{Role: r.(role), Done: l.errandFor(c).done()}, nil //nolint:forcetypeassert // roles has no other
	}
	if l.cfg.Payloads.Rebuilds(c.SHA256) {
		return holding{Role: roleRebuilds}, nil
	}
	if item, _ := l.store.Get(c.SHA256); inNoSwarm(item) && l.Has(c) {
		return holding{Role: roleLends, Modified: l.store.Modified(c.SHA256)}, nil
	}
	if has := l.Has(c); has || coming {
		return holding{Seeds: has}, nil
	}
	if l.cfg.Payloads.HasRebuilt(c.SHA256) {
		return holding{Role: roleLends}, nil
	}
	return holding{}, errNotHere()
}

func errNotHere() error {
	return api.Errorf(api.CodeNotFound, "this machine does not lend that content")
}

// lend makes content available to a neighbour. With the parameter "have", it only reports whether the
// content is here, or on its way.
func (l *lending) lend(r *http.Request) (_ any, err error) {
	var c api.Content
	if err = json.NewDecoder(r.Body).Decode(&c); err == nil {
		err = c.Validate()
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%v", err)
	}
	if r.URL.Query().Has("have") {
		return l.holds(c)
	}
	if err := l.mayLend(r.Context(), c); err != nil {
		return nil, err
	}
	return l.obtain(r.Context(), c)
}

// mayLend returns nil if neighbours may have small content. They get a part of an image only if it is
// public at its registry: a machine never sees another machine's credentials.
func (l *lending) mayLend(ctx context.Context, c api.Content) error {
	if c.Size > api.SmallContent {
		return errNotHere()
	}
	item, _ := l.store.Get(c.SHA256)
	if l.isOpen(contentstore.Item{SHA256: c.SHA256, Restricted: item.Restricted || c.Restricted()}) {
		return nil
	}
	if len(c.Origins) == 0 {
		return errNotHere()
	}
	o, ok := api.ImageOrigin(c.Origins[0])
	if !ok || o.SHA256() != c.SHA256 {
		return errNotHere()
	}
	switch err := l.verdictOn(ctx, o).check(); {
	case interrupted(err): // that is no verdict
		l.verdictsMu.Lock()
		defer l.verdictsMu.Unlock()
		delete(l.verdicts, o.URL())
		return asNoLink(err)
	case err != nil:
		return errNotHere()
	}
	return nil
}

// verdictOn returns the verdict on an object. It asks a node once on behalf of all neighbours.
func (l *lending) verdictOn(ctx context.Context, o api.ImageObject) verdict {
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
