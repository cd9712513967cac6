package web

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"redflag/api"
)

type warningsKey struct{}

// warnings collects the warnings of one response.
type warnings struct {
	mu    sync.Mutex
	texts []string
}

// Warn adds warnings to the response to the request of ctx, also if it ends with an error: its data
// is incomplete, or the caller probably meant something else. Outside a request it does nothing.
func Warn(ctx context.Context, texts ...string) {
	w, ok := ctx.Value(warningsKey{}).(*warnings)
	if !ok {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range texts {
		if !slices.Contains(w.texts, text) {
			w.texts = append(w.texts, text)
		}
	}
}

func (w *warnings) addTo(h http.Header) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range w.texts {
		h.Add(api.HeaderWarning, text)
	}
}
