package manual

import (
	"os"

	"github.com/stretchr/testify/require"
)

// feedsAShipFromAStick lets a window keep the command waiting, because no allowance applies in the node's own network.
func feedsAShipFromAStick(r *reader) {
	you, bridge := r.machine("eu1"), r.machine("bridge")
	you.cluster()
	p := r.open("sites.md").with("poll.idle=10m", "poll.idle=2s")
	p.through("settings set", you) // first, because the cap is refused for machines in the node's own network
	you.enrol(bridge, "site=aurora")
	you.run("head -c 3M /dev/urandom >charts.bin; redflag publish charts.bin --name charts --version 1; mkdir -p /media/stick")
	you.run("redflag settings set maintenance.windows='" + closedDay() + " 02:00-03:00 UTC'")
	rollout := rolloutIn(you.run("redflag rollout create charts --version 1 --to all"))

	p.with("r-01K9", rollout).through("redflag stick", you)
	require.NoError(r.t, os.CopyFS(bridge.path("/media/stick"), os.DirFS(you.path("/media/stick"))))
	p.rest(bridge)
	you.run("redflag settings unset maintenance.windows")
	you.await("redflag rollout show "+rollout, "(?s)1 succeeded.*from nodes 0 B")
	require.Equal(r.t, you.run("sha256sum <charts.bin"), bridge.run("sha256sum </var/lib/redflag-agent/artifacts/charts/current/charts.bin"))
}
