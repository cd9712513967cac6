package fetch

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"redflag/agent/fetch/link"
	"redflag/api"
	"redflag/internal/deltas/rebuild"
	"redflag/trust"
)

// paidFor has the info hashes of a delta that the machine has begun, and of one that its site has.
type paidFor struct {
	Payloads
	begun, inSite string
}

func (p paidFor) InSite(_ context.Context, hash string) bool { return hash == p.inSite }

func (p paidFor) Stored(hash string) int64 {
	if hash == p.begun {
		return 1
	}
	return 0
}

func TestMachineKeepsToTheFormatThatIsPaidFor(t *testing.T) {
	delta := trust.Target{Length: 1 << 20, Custom: api.TargetCustom{
		InfoHash: "quick", Coding: &api.Coding{Length: 2 << 20}, Compact: &api.CompactDelta{InfoHash: "compact", Length: 1 << 10},
	}}
	for preferred, other := range map[string]string{"quick": "compact", "compact": "quick"} {
		for paid, want := range map[paidFor]string{{}: preferred, {begun: other}: other, {inSite: other}: other} {
			f := offlineFetcher(t)
			f.cfg.Payloads = paid
			f.rebuilds.metered = func() bool { return true }
			if preferred == "compact" { // that format needs spare memory
				f.rebuilds.memory = func() (int64, bool) { return 8 << 30, true }
			}
			p := &payload{Fetcher: f}
			assert.Equal(t, want, p.inBestFormat(t.Context(), delta).Custom.InfoHash, "%+v", paid)
		}
	}
}

func TestJobReportsItsWaitForMemoryUnlessUrgent(t *testing.T) {
	for _, priority := range []link.Priority{link.Normal, link.Urgent} {
		synctest.Test(t, func(t *testing.T) {
			f := offlineFetcher(t)
			job := f.Begin(api.Command{}, api.Transfer{}, f.log)
			job.SetTerms(Terms{Priority: priority})
			other := f.Begin(api.Command{}, api.Transfer{}, f.log)
			other.SetTerms(Terms{Packages: true})
			result := make(chan error)
			go func() {
				result <- job.newPayload(Payload{}).applyOrWait(t.Context(), api.Content{SHA256: "a1"}, func() error { return rebuild.ErrMemory })
			}()
			synctest.Wait()
			assert.Equal(t, priority == link.Normal, job.Status().WaitsForMemory)
			assert.False(t, other.Status().WaitsForMemory)
			assert.ErrorIs(t, <-result, rebuild.ErrMemory)
			assert.False(t, job.Status().WaitsForMemory)
		})
	}
}
