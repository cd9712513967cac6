package sites

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
)

func TestEachAgentHasItsOwnFormOfDeltas(t *testing.T) {
	b := newBooks(t, "old", "new")
	poll := func(id, shop string, form deltaproto.Form) {
		agent, _ := b.replica.State().Agent(id)
		link := &api.Link{Router: "r" + shop, Addrs: []string{"192.168.1.7"}, Meter: api.LinkMeter{Epoch: 1}, Deltas: string(form)}
		b.Polled(t.Context(), &agent, "192.0.2."+shop+":4711", link)
		b.save(t.Context(), time.Now())
	}
	poll("new", "1", deltaproto.Compact)
	poll("old", "1", "")
	b.crash()
	require.Equal(t, deltaproto.Compact, b.FormOf("new"))
	require.Equal(t, deltaproto.Quick, b.FormOf("old"))
}
