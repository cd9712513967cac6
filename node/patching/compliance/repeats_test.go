package compliance

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOnlyAnEqualAcceptanceInForceIsARepeat(t *testing.T) {
	now := time.Now()
	req := api.AcceptRequest{Packages: []string{"curl"}, Selector: api.Selector{Regions: []string{"eu"}}, Reason: "vendor", Until: now.Add(time.Hour)}
	have := &api.Acceptance{AcceptRequest: req}
	require.True(t, repeats(req, have, now))
	require.False(t, repeats(req, have, req.Until))
	require.False(t, repeats(req, &api.Acceptance{AcceptRequest: req, WithdrawnBy: "ada"}, now))
	req.Selector = api.Selector{Regions: []string{"eu", "us"}}
	require.False(t, repeats(req, have, now))
}
