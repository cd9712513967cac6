package patches

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestHintRepeatsTheSelection(t *testing.T) {
	const waves = " --wave label:ring=canary --wave 25% --soak 30m"
	for want, to := range map[string][]string{
		"--to all" + waves: {"all"},
		"--to region:eu --to label:role=till" + waves: {"region:eu", "label:role=till"},
		"--to agent:till-1":                           {"agent:till-1"},
	} {
		machines, err := api.ParseSelector(to...)
		require.NoError(t, err)
		require.Equal(t, "redflag rollout create 2026-12 "+want, (&approval{to: to}).rolloutHint("2026-12", machines))
	}
}
