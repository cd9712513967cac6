package system

import (
	"context"
	"strings"
	"sync"
	"time"

	"redflag/agent/host/process"
	"redflag/internal/net/lan"
)

const (
	// meteredLife is how long the answer of NetworkManager is cached. It may lag behind the routes, so after a
	// change of the router it is cached for settlingLife at first.
	meteredLife  = time.Minute
	settlingLife = 2 * time.Second
)

// metering is the answer of NetworkManager for one router.
type metering struct {
	mu      sync.Mutex
	router  string
	changed time.Time // when router did
	answer  Cached[string]
}

// LinkMetered reports whether the machine's link is metered: by the configuration of the
// agent, or else by NetworkManager for the default route. It is nil where neither knows.
func (s *System) LinkMetered(ctx context.Context) *bool {
	metered, _ := s.Metering(ctx)
	return metered
}

// Metering is LinkMetered, and also reports whether NetworkManager has only guessed.
func (s *System) Metering(ctx context.Context) (metered *bool, guessed bool) {
	if s.Metered != nil {
		return s.Metered, false
	}
	program := s.Program("busctl")
	if program == "" || !s.Exists("run/NetworkManager") {
		return nil, false
	}
	changed := s.metered.since(lan.DefaultRouter())
	life := min(meteredLife, max(settlingLife, time.Since(changed)/2))
	return parseMetered(*s.metered.answer.GetFor(changed, life, func() *string {
		var out process.Tail
		err := process.Run(ctx, process.Command{
			Argv: []string{
				program, "--system", "--timeout=2", "get-property", "org.freedesktop.NetworkManager",
				"/org/freedesktop/NetworkManager", "org.freedesktop.NetworkManager", "Metered",
			},
			Timeout: 5 * time.Second, Out: &out,
		})
		if err != nil {
			return new("")
		}
		return new(out.String())
	}))
}

// since returns when the machine was first seen behind its present router.
func (m *metering) since(r lan.Router) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if router := r.Addr.String() + r.Hardware.String(); router != m.router {
		m.router, m.changed = router, time.Now()
	}
	return m.changed
}

// parseMetered reads NMMetered: unknown 0, yes 1, no 2, and guesses 3 and 4.
func parseMetered(property string) (metered *bool, guessed bool) {
	switch property = strings.TrimSpace(property); property {
	case "u 1", "u 2":
		return new(property == "u 1"), false
	case "u 3", "u 4":
		return new(property == "u 3"), true
	}
	return nil, false
}
