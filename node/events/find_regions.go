package events

import (
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
)

const (
	// longestMove limits how long the leader waits for the agents of a lost node to turn up at other nodes.
	longestMove = 3 * time.Minute
	// maxNodeNames limits the names of nodes in an event, in bytes.
	maxNodeNames = 200
)

// regionWatch holds the time since which each region has been cut off: none of its nodes answers, and most of its
// agents do not poll the nodes of other regions either. One event stands for all of these nodes and agents.
type regionWatch map[string]time.Time

// find returns the findings about regions that have been cut off for long enough, and the agents that are behind
// a cut. silent has the agents that were silent before: they say nothing about the region's link.
func (w *regionWatch) find(st *state.Machine, seen observations, absent, silent *roaring.Bitmap, now time.Time) (out []state.Finding, behind *roaring.Bitmap) {
	settings := st.Settings()
	wait := max(settings.Duration(api.SettingNodeLostAfter), min(twoPolls(settings), longestMove))
	next, regions := regionWatch{}, st.EnrolledByRegion()
	behind = roaring.New()
	for region, nodes := range withoutAnswer(st, seen) {
		agents := regions[region]
		if agents == nil {
			continue
		}
		gone := roaring.AndNot(roaring.And(agents, absent), silent)
		if gone.GetCardinality() <= agents.GetCardinality()-agents.AndCardinality(absent) {
			continue
		}
		behind.Or(gone)
		since, ok := (*w)[region]
		if !ok {
			since = now
		}
		next[region] = since
		if now.Sub(since) >= wait || IsUnresolved(st, api.EventRegionSilent, region) {
			f := about(finding(api.EventRegionSilent, region, api.SeverityCritical), gone)
			f.Of, f.Part = int(agents.GetCardinality()), text.Head(strings.Join(nodes, ", "), maxNodeNames)
			out = append(out, f)
		}
	}
	*w = next
	return out, behind
}

// withoutAnswer returns the nodes of the regions in which no node has answered, by region.
func withoutAnswer(st *state.Machine, seen observations) map[string][]string {
	out, all := map[string][]string{}, st.Nodes()
	for _, n := range all {
		out[n.Region] = append(out[n.Region], n.ID)
	}
	for _, n := range all {
		if _, answered := seen[n.ID]; answered {
			delete(out, n.Region)
		}
	}
	return out
}
