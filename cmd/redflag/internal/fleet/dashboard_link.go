package fleet

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/backoff"
)

// Every user of this machine can reach the dashboard's port. So the page gets the operator's key only for a code that
// works once. The code comes from the terminal, or from the browser's return from an identity provider, and never from
// a request. The command starts no browser with a code, because all users can read the arguments of a process.

// codeLife is how long a code works.
const codeLife = 5 * time.Minute

// oneTimeCode gives a secret to the first caller who has its code. It is safe for concurrent use.
type oneTimeCode struct {
	mu     sync.Mutex
	secret string
	code   string
	until  time.Time
	usedAt time.Time
}

// issue returns a new code for secret. The previous code no longer works.
func (c *oneTimeCode) issue(secret string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.secret = secret
	c.code = rand.Text()
	c.usedAt = time.Time{}
	c.until = time.Now().Add(codeLife).Round(0) // without the monotonic clock, which stands still while a laptop sleeps
	return c.code
}

// redeem answers a code with its secret. A second caller may be the operator, whose key the first has taken.
func (c *oneTimeCode) redeem(_ *http.Request, req struct{ Code string }) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isLatest := c.code != "" && subtle.ConstantTimeCompare([]byte(req.Code), []byte(c.code)) == 1
	switch {
	case isLatest && !c.usedAt.IsZero():
		return nil, api.Errorf(api.CodeUnauthenticated, "this sign-in link has already been used, at %s", c.usedAt.Format("15:04:05 MST")).
			WithHint("if that was not you, another user of this computer has your credential, and an admin must revoke it")
	case !isLatest || time.Now().After(c.until):
		return nil, api.Errorf(api.CodeUnauthenticated, "this sign-in link has expired, or a newer one has replaced it")
	}
	c.usedAt = time.Now()
	return map[string]string{"key": c.secret}, nil
}

// linkFor returns the address of the page, with a new code for a key, or for an API token if key is nil.
func (d *localDashboard) linkFor(key *api.OperatorKey, token string) string {
	secret := token
	if key != nil {
		text, _ := key.MarshalText() // it cannot fail
		secret = string(text)
	}
	return d.address + "#code=" + d.code.issue(secret)
}

// printLink prints a link that signs in with the credential file.
func (d *localDashboard) printLink() error {
	again := "run redflag dashboard again"
	if d.keyboard != nil {
		again = "press Enter"
	}
	client := d.client.Load()
	return cli.Printf(d.cmd, "open %s\nThe link signs you in as %s. It works once, within %.0f minutes. For a new link, %s.\n",
		d.linkFor(client.Key, client.Bearer), d.operator, codeLife.Minutes(), again)
}

// printLinksOnEnter prints a new link whenever the operator presses Enter, until ctx ends.
func (d *localDashboard) printLinksOnEnter(ctx context.Context) {
	for backoff.Sleep(ctx, cli.KeyboardPause) {
		if !d.keyboardInUse.TryLock() {
			continue
		}
		if cli.PressedEnter(d.keyboard) {
			_ = d.printLink() // an open page works without the output
		}
		d.keyboardInUse.Unlock()
	}
}

// lendingKeyboard returns prepare, changed so that each signature has the terminal to itself: a hardware token asks for
// its PIN there.
func (d *localDashboard) lendingKeyboard(prepare approvals.Prepare) approvals.Prepare {
	return func(ctx context.Context, req approvals.Request, progress func(string, int64, int64)) (*approvals.Proposal, error) {
		proposal, err := prepare(ctx, req, progress)
		if err != nil {
			return nil, err
		}
		sign := proposal.Sign
		proposal.Sign = func(ctx context.Context, passphrase string) ([]string, error) {
			d.keyboardInUse.Lock()
			defer d.keyboardInUse.Unlock()
			return sign(ctx, passphrase)
		}
		return proposal, nil
	}
}
