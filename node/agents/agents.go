package agents

import (
	"context"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/metadata"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/node/web"
)

// Agents answers operators' requests about agents. It is safe for concurrent use.
type Agents struct {
	// Unfinished returns the unfinished commands of an agent, with their waits. Set it before the first request.
	Unfinished func(ctx context.Context, agentID string) []api.Command
	// Conditions decides whether machines are all right. Set it before the first request.
	Conditions Conditions
	// Sites returns a function that gives the site of an agent, as a reader may see it. Set it before the first request.
	Sites func(*view.View) func(agent string) string

	replica  *replica.Replica
	nodes    *nodes.Nodes
	presence *presence.Registry
	metadata *metadata.Metadata
	log      hclog.Logger
}

// Conditions is the part of package conditions that listings show.
type Conditions interface {
	Groups(context.Context, api.Selector) []api.ConditionGroup
	Lookup(context.Context) func(*api.Agent) api.Condition
}

// Config configures Agents. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Presence *presence.Registry
	Metadata *metadata.Metadata
	Logger   hclog.Logger
}

// New returns Agents.
func New(cfg Config) *Agents {
	return &Agents{replica: cfg.Replica, nodes: cfg.Nodes, presence: cfg.Presence, metadata: cfg.Metadata, log: cfg.Logger}
}

// ShowAgent returns an agent with its last poll, its inventory and its unfinished commands.
func (ag *Agents) ShowAgent(r *http.Request) (any, error) {
	id := r.PathValue("id")
	a, err := view.Of(r.Context(), ag.replica).Agent(id)
	if err != nil {
		return nil, err
	}
	if inv, ok := ag.replica.State().Inventory(id); ok {
		inv.Blind, a.Inventory = blindness(inv), inv
	}
	a.Commands = ag.Unfinished(r.Context(), id)
	shown := []api.Agent{a}
	ag.addPolls(r.Context(), shown)
	addConditions(shown, ag.Conditions.Lookup(r.Context()))
	return shown[0], nil
}

// addPolls adds to agents their last polls, and the conditions that those report.
func (ag *Agents) addPolls(ctx context.Context, agents []api.Agent) {
	ag.presence.AddTo(ctx, agents)
	v := view.Of(ctx, ag.replica)
	for i := range agents {
		agents[i].Presence = v.Presence(agents[i].Presence)
		if p := agents[i].Presence; p != nil {
			agents[i].Conditions = p.Readiness.Conditions()
		}
	}
}

func addConditions(agents []api.Agent, conditionOf func(*api.Agent) api.Condition) {
	for i := range agents {
		agents[i].Condition = new(conditionOf(&agents[i]))
	}
}

// MoveAgent moves an agent to another region.
func (ag *Agents) MoveAgent(r *http.Request) (any, error) {
	id := r.PathValue("id")
	var req api.MoveRequest
	if err := web.Body(r, &req); err != nil {
		return nil, err
	}
	if err := ag.replica.Ensure(r.Context(), state.TypeMoveAgent, state.MoveAgent{AgentID: id, Region: req.Region}); err != nil {
		return nil, err
	}
	agent, _ := ag.replica.State().Agent(id)
	telemetry.For(r.Context(), ag.log).Info("agent moved", telemetry.KeyAgent, id, telemetry.KeyRegion, req.Region)
	if web.ScopeOf(r.Context()) == nil { // the warning names the regions of others
		web.Warn(r.Context(), ag.replica.UnknownRegion(req.Region, id)...)
	}
	return agent, nil
}

// LabelAgent changes the labels of an agent. Only admins may do it, because the scope of an
// operator can depend on labels.
func (ag *Agents) LabelAgent(r *http.Request) (any, error) {
	id := r.PathValue("id")
	var req api.LabelRequest
	if err := web.Body(r, &req); err != nil {
		return nil, err
	}
	if len(req.Set) == 0 && len(req.Remove) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "missing labels").WithHint("set or remove some: redflag agents label ID KEY=VALUE KEY-")
	}
	if err := ag.replica.Ensure(r.Context(), state.TypeLabelAgent, state.LabelAgent{AgentID: id, Set: req.Set, Remove: req.Remove}); err != nil {
		return nil, err
	}
	agent, _ := ag.replica.State().Agent(id)
	telemetry.For(r.Context(), ag.log).Info("agent labels changed", telemetry.KeyAgent, id)
	return agent, nil
}
