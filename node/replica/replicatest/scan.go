package replicatest

import (
	"fmt"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// Scan enrols an agent, if needed, and stores a scan of its machine.
func (r *Replica) Scan(agent string, inv api.Inventory) {
	r.t.Helper()
	if _, ok := r.State().Agent(agent); !ok {
		r.Enrol(agent)
	}
	id := fmt.Sprintf("scan%d", r.State().Applied())
	command := api.CommandID(id, agent)
	inv.At = time.Now().UTC()
	for _, u := range inv.Updates {
		inv.Pending += web.Btoi(!u.New())
		inv.Security += web.Btoi(!u.New() && u.Security)
	}
	r.Must(state.TypeCreateRollout, state.CreateRollout{ID: id, Kind: api.KindScan, Selector: api.Selector{Agents: []string{agent}}})
	r.Must(state.TypeLease, state.Lease{AgentID: agent, CommandIDs: []string{command}, NodeID: r.ID, Duration: time.Minute})
	r.Must(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: agent, Reports: []api.Report{
		{ID: "done", CommandID: command, State: api.StateSucceeded, Inventory: &inv},
	}}}})
}
