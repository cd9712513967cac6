package mirror

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/p2p/contentstore"
)

// publicTime is how long an agent remembers whether an object of a registry is public.
const publicTime = time.Minute

// lending serves small content to neighbours. It is safe for concurrent use.
type lending struct {
	*Mirror
	// describe asks a node for an object of a registry.
	describe func(context.Context, api.ImageObject) (api.ImageDescriptor, error)

	verdictsMu sync.Mutex
	verdicts   map[string]verdict // by origin
}

// verdict says whether an object of a registry is public.
type verdict struct {
	public func() bool
	until  time.Time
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
		if !ok || !l.lendable(r.Context(), c) {
			answer(w, nil, errNotHere())
			return
		}
		l.data(w, r)
	})
	return mux
}

func errNotHere() error {
	return api.Errorf(api.CodeNotFound, "this machine does not lend that content")
}

// lend makes content available to a neighbour. With the parameter "have", it only reports whether the
// content is here, or on its way from a node.
func (l *lending) lend(r *http.Request) (state api.ContentState, err error) {
	var c api.Content
	if err = json.NewDecoder(r.Body).Decode(&c); err == nil {
		err = c.Validate()
	}
	if err != nil {
		return state, api.Errorf(api.CodeInvalid, "%v", err)
	}
	if r.URL.Query().Has("have") {
		if _, coming := l.fromNodes.Load(c.SHA256); coming || l.Has(c) {
			return state, nil
		}
		return state, errNotHere()
	}
	if !l.lendable(r.Context(), c) {
		return state, errNotHere()
	}
	if state, err = l.fetches.Obtain(r.Context(), c, answerWait); err == nil && !state.Ready {
		state.Progress = time.Now().UnixNano() // a stalled fetch ends by itself
	}
	return state, err
}

// lendable reports whether neighbours may have content. They get a part of an image only if it is
// public at its registry: a machine never sees another machine's credentials.
func (l *lending) lendable(ctx context.Context, c api.Content) bool {
	if c.Size > api.SmallContent {
		return false
	}
	if item, _ := l.store.Get(c.SHA256); !item.Restricted && !c.Restricted() {
		return true
	}
	if len(c.Origins) == 0 {
		return false
	}
	o, ok := api.ImageOrigin(c.Origins[0])
	return ok && o.SHA256() == c.SHA256 && l.verdictOn(ctx, o).public()
}

// verdictOn returns the verdict on an object. It asks a node once on behalf of all neighbours.
func (l *lending) verdictOn(ctx context.Context, o api.ImageObject) verdict {
	l.verdictsMu.Lock()
	defer l.verdictsMu.Unlock()
	now := time.Now()
	maps.DeleteFunc(l.verdicts, func(_ string, v verdict) bool { return now.After(v.until) })
	v, ok := l.verdicts[o.URL()]
	if !ok {
		v = verdict{until: now.Add(publicTime), public: sync.OnceValue(func() bool {
			_, err := l.describe(context.WithoutCancel(ctx), o)
			return err == nil
		})}
		l.verdicts[o.URL()] = v
	}
	return v
}
