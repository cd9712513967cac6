package sites

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
)

// got reports from the first shop that a machine has got a file of 1 MB at 1 Mbit/s, with some bytes over the link.
func (b *books) got(id, file string, crossed int64, unreachable ...string) {
	agent, _ := b.replica.State().Agent(id)
	agent.EnrolledAt = newYear
	b.Polled(b.t.Context(), &agent, "192.0.2.1:4711", &api.Link{
		Router: "r1", Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1, Rate: 1e6},
		File: api.LinkFile{Key: file, Size: mb, Crossed: crossed}, Unreachable: unreachable,
	})
}

func newShopOfThree(t *testing.T) *books {
	t.Helper()
	b := newBooks(t, "a", "b", "c")
	for _, id := range []string{"a", "b", "c"} {
		b.poll(id, 1, 0, 0)
	}
	return b
}

func TestCopiesOutlastARestartAndExpire(t *testing.T) {
	b := newShopOfThree(t)
	b.got("a", "app", mb, "b", "c")
	b.got("b", "app", mb, "a", "c")
	b.save(t.Context(), time.Now().Add(settleTime))
	b.crash()
	require.EqualValues(t, 3, b.shop(1).Copies, "the third machine will do as the canaries did")
	require.Contains(t, b.shop(1).Warnings[0], "cannot reach each other (a, b)")
	require.EqualValues(t, 2e6, b.shop(1).Rate, "both copies came at once")

	b.now = b.now.Add(sampleLife + time.Hour)
	require.Zero(t, b.shop(1).Copies)
}

func TestTimeResolvesNoCopies(t *testing.T) {
	b := newShopOfThree(t)
	findings := func() []state.Finding {
		b.shop(1)
		found, err := b.Findings()
		require.NoError(t, err)
		return found
	}
	b.got("a", "app", mb, "b", "c")
	b.got("b", "app", mb, "a", "c")
	require.Len(t, findings(), 1)
	b.replica.Must(state.TypeRecordEvent, state.RecordEvent{Step: state.StepOpen, Finding: findings()[0]})
	b.now = b.now.Add(sampleLife + time.Hour)
	require.Len(t, findings(), 1)
	b.got("a", "next", mb)
	b.got("b", "next", 0)
	require.Empty(t, findings())
}

func TestOnlyTheSameFileCountsAsACopy(t *testing.T) {
	b := newShopOfThree(t)
	b.got("a", "till", mb, "c")
	b.got("b", "scale", mb, "c")
	require.Zero(t, b.shop(1).Copies)
	b.got("a", "app", 0.7*mb, "c")
	b.got("b", "app", 0.6*mb, "c")
	require.Zero(t, b.shop(1).Copies, "some pieces have come twice")
}

func TestAnUnknownCauseWaitsForTheNextPolls(t *testing.T) {
	b := newShopOfThree(t)
	b.got("a", "app", mb)
	b.got("b", "app", mb)
	require.Empty(t, b.shop(1).Warnings)
	b.now = b.now.Add(5 * time.Minute)
	require.Contains(t, b.shop(1).Warnings[0], "although its machines reach each other")
}

func TestTwoMachinesDoNotSpeakForALargeSite(t *testing.T) {
	all := []string{"a", "b", "c", "d", "e"}
	b := newBooks(t, all...)
	for _, id := range all {
		b.poll(id, 1, 0, 0)
	}
	b.got("a", "tool", mb)
	b.got("b", "tool", mb)
	b.now = b.now.Add(5 * time.Minute)
	require.Zero(t, b.shop(1).Copies)
	require.Empty(t, b.shop(1).Warnings)
}
