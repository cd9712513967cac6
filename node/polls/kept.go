package polls

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/protocol"
	"redflag/node/replica"
)

// A node that is cut off acknowledges no report, but keeps a copy for a machine that does not live to see the link
// again. A report that arrives twice counts once.

// maxKept bounds the file with the reports of one agent, in bytes.
const maxKept = 16 << 20

// kept has a file for each agent with reports.
type kept struct {
	mu      sync.Mutex
	written map[string][]string // the IDs of the reports in each file that this process has written, by agent
}

func (pl *Polls) keptDir() string { return pl.replica.Path("reports") }

// keep stores the reports of a poll, unless they are those of the last one.
func (pl *Polls) keep(ctx context.Context, agentID string, req *request) {
	reports := slices.DeleteFunc(slices.Clone(req.Reports), func(r api.Report) bool {
		givesBack := req.protocol() < protocol.Announcing && r.Failure != nil && r.Failure.Class == api.ErrorDeadline // see state.AgentReports.Earlier
		return r.CommandID == "" || givesBack                                                                         // scans are repeated
	})
	var ids []string
	for i := range reports {
		ids = append(ids, reports[i].ID)
		trim(&reports[i])
	}
	pl.kept.mu.Lock()
	defer pl.kept.mu.Unlock()
	if len(ids) == 0 || slices.Equal(ids, pl.kept.written[agentID]) {
		return
	}
	err := durable.MkdirAll(pl.keptDir(), 0o700)
	if err == nil {
		err = durable.WriteJSON(filepath.Join(pl.keptDir(), agentID+".json"), reports)
	}
	if err != nil {
		telemetry.For(ctx, pl.log).Warn("reports not kept", telemetry.KeyAgent, agentID, telemetry.KeyError, err)
		return
	}
	pl.kept.written[agentID] = ids
}

// HandOver replicates the kept reports, if the node has a leader again.
func (pl *Polls) HandOver(ctx context.Context) {
	files, _ := os.ReadDir(pl.keptDir()) // most nodes have none
	for _, file := range files {
		agentID, ok := strings.CutSuffix(file.Name(), ".json")
		if !ok || pl.replica.Cluster.Stale() > replica.MaxStale {
			continue
		}
		path := filepath.Join(pl.keptDir(), file.Name())
		req := request{PollRequest: api.PollRequest{Protocol: protocol.Current}}
		err := durable.ReadJSON(path, maxKept, &req.Reports)
		if agent, ok := pl.replica.State().Agent(agentID); err == nil && ok && agent.RevokedAt.IsZero() {
			if pl.takeReports(ctx, agentID, &req, &api.PollResponse{}) != nil {
				return // the next call tries again
			}
		}
		pl.kept.mu.Lock()
		delete(pl.kept.written, agentID)
		_ = os.Remove(path) // or else they arrive once more
		pl.kept.mu.Unlock()
	}
}
