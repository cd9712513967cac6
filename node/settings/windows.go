package settings

import (
	"net/http"
	"time"

	"redflag/api"
)

// WindowExplained is a window as the node reads it.
type WindowExplained struct {
	Window api.Window `json:"window"`         // the window as the node has understood it
	Open   bool       `json:"open,omitempty"` // whether it is open now
	// Opens is when a closed window next opens. It is zero if that is never, or depends on the machine's zone.
	Opens time.Time `json:"opens,omitzero"`
}

// ExplainWindows reads windows for a client, so that the client needs neither their grammar nor their calendar.
func ExplainWindows(r *http.Request) (any, error) {
	q := r.URL.Query()
	return windowsAt(q.Get("windows"), q.Get("zone"), time.Now())
}

// windowsAt explains the windows in text for a machine in zone, which may be empty.
func windowsAt(text, zone string, now time.Time) ([]WindowExplained, error) {
	windows, err := api.ParseWindows(text)
	if err != nil {
		return nil, err
	}
	explained := make([]WindowExplained, len(windows))
	for i, w := range windows {
		explained[i].Window = w
		if w.Zone == api.ZoneLocal {
			if zone == "" || zone == api.ZoneLocal { // the node's own zone says nothing about a machine
				continue
			}
			w.Zone = zone
		}
		if err := w.Validate(); err != nil {
			return nil, err
		}
		explained[i].Open = w.Open(now)
		if !explained[i].Open {
			explained[i].Opens = w.Next(now).UTC()
		}
	}
	return explained, nil
}
