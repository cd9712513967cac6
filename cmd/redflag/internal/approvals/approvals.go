// Package approvals lets the dashboard approve patch sets with the signing keys on the operator's
// machine. The browser sends a rule, shows the resulting patch set, and confirms it. The package must
// never take the content of a set from the browser, give out a key, or keep a passphrase.
package approvals

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"redflag/api"
)

// previewLife is how long a preview can be signed. After this time, the machines may have changed too much
// since the rehearsal.
const previewLife = time.Hour

// Request describes an approval by the argument and the flags of "redflag patches approve". With Fix, it has the
// arguments and the flags of "redflag patches fix" instead.
type Request struct {
	Version string              `json:"version"`
	Fix     []string            `json:"fix,omitempty"`
	Flags   map[string][]string `json:"flags"`
}

// Proposal is a patch set that has passed the checks of the ceremony, and waits for a signature.
type Proposal struct {
	Packages []api.PatchPackage `json:"packages"`
	Pending  []api.PatchPending `json:"pending"` // in the order of Packages
	Estimate *api.Price         `json:"price,omitempty"`
	// Notes is what the CLI prints below the packages: sources, rehearsal and warnings.
	Notes string `json:"notes"`
	// Sign signs and publishes exactly this set, and returns warnings.
	Sign func(ctx context.Context, passphrase string) ([]string, error) `json:"-"`

	// Fix and RollOut are set only for a fix. RollOut follows Sign, and can take days. It calls tell with what goes wrong meanwhile.
	Fix     *Fix                                                       `json:"fix,omitempty"`
	RollOut func(ctx context.Context, tell func(string)) (*Fix, error) `json:"-"`
}

func (p *Proposal) isEmpty() bool {
	if p.Fix != nil {
		return len(p.Fix.Steps) == 0
	}
	return len(p.Packages) == 0
}

// Prepare carries out the ceremony up to the signature.
type Prepare func(ctx context.Context, req Request, progress func(step string, done, total int64)) (*Proposal, error)

// approval is the state that the page sees. While Proposal and Error are empty, it is still being prepared.
type approval struct {
	ID       string     `json:"id"`
	Step     string     `json:"step"`
	Done     int64      `json:"done"`
	Total    int64      `json:"total"`
	Proposal *Proposal  `json:"proposal,omitempty"`
	Error    *api.Error `json:"error,omitempty"`
	Request  Request    `json:"request"`
	// Signed says that a fix is rolled out. Result or Error is set once that has ended, and Warnings has what came before.
	Signed   bool     `json:"signed,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Result   *Fix     `json:"result,omitempty"`

	expires time.Time
	cancel  context.CancelFunc
	// life ends with the server.
	life context.Context
}

// server holds one preview at a time, and the fixes that are signed. It is safe for concurrent use.
type server struct {
	prepare Prepare
	signing sync.Mutex // held while the key directory is in use
	rolling sync.WaitGroup

	mu      sync.Mutex
	current *approval
	fixes   []*approval
}

// start replaces the current approval with a new one, and prepares it until life ends.
func (s *server) start(life context.Context, req Request) approval {
	ctx, cancel := context.WithCancel(life)
	// Round drops the monotonic clock, which stands still while a laptop sleeps.
	a := &approval{ID: rand.Text(), Request: req, cancel: cancel, life: life, expires: time.Now().Add(previewLife).Round(0)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		s.current.cancel()
	}
	s.current = a
	go func() {
		defer cancel()
		proposal, err := s.prepare(ctx, req, func(step string, done, total int64) {
			s.mu.Lock()
			defer s.mu.Unlock()
			a.Step, a.Done, a.Total = step, done, total
		})
		s.mu.Lock()
		defer s.mu.Unlock()
		if err != nil {
			a.Error = explained(err)
			return
		}
		a.Proposal = proposal
	}()
	return *a
}

// find returns a copy of the current approval or of a signed fix.
func (s *server) find(id string) (approval, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.fixes {
		if a.ID == id {
			return *a, nil
		}
	}
	if s.current == nil || s.current.ID != id || time.Now().After(s.current.expires) {
		return approval{}, api.Errorf(api.CodeNotFound, "this preview can no longer be used: it is already signed, has expired, or was replaced by a newer one").
			WithHint("check whether the patch set is already listed as approved; if it is not, make a new preview")
	}
	return *s.current, nil
}

// sign signs a proposal at most once. After a failure, such as a wrong passphrase, the call can be repeated.
func (s *server) sign(ctx context.Context, id, passphrase string) (warnings []string, err error) {
	s.signing.Lock()
	defer s.signing.Unlock()
	a, err := s.find(id)
	if err != nil {
		return nil, err
	}
	if a.Proposal == nil || a.Proposal.isEmpty() || a.Signed {
		return nil, api.Errorf(api.CodeConflict, "there is nothing to sign").WithHint("wait until the preview is ready; if it lists no packages, select other updates")
	}
	if warnings, err = a.Proposal.Sign(ctx, passphrase); err != nil {
		return nil, explained(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current.ID == id {
		s.current = nil
	}
	if a.Proposal.RollOut != nil {
		a.Signed = true
		s.fixes = append(s.fixes, &a)
		s.rolling.Go(func() { s.rollOut(&a) })
	}
	return warnings, nil
}

// rollOut carries out a signed fix, and notes its result. Later previews do not end it.
func (s *server) rollOut(a *approval) {
	result, err := a.Proposal.RollOut(a.life, func(warning string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		a.Warnings = append(a.Warnings, warning)
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	a.Result = result
	if err != nil {
		a.Error = explained(err)
	}
}

// wait returns once all signed fixes have ended.
func (s *server) wait() {
	s.signing.Lock() // a signature may be about to add one
	defer s.signing.Unlock()
	s.rolling.Wait()
}

// explained converts err to an API error that keeps its text. Unlike a node, this process has nothing to hide from
// its operator.
func explained(err error) *api.Error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	return api.Errorf(api.CodeInvalid, "%v", err)
}
