package presence

import (
	"context"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/node/nodes"
)

const (
	pathNoSafetyNet = "/v1/mesh/no-safety-net"

	maxReasons = 64
	// maxServices is how many of the reasons can be services that are not enabled. Their names may differ on each
	// machine, and must not crowd out a machine that would not boot.
	maxServices = 16
	maxExamples = 100 // agents for each reason
)

// agentsByReason has some agents for each reason in api.Readiness.NoSafetyNet.
type agentsByReason map[string][]string

func (r agentsByReason) add(reason string, agents ...string) {
	if r[reason] == nil && len(r) == maxReasons {
		return
	}
	for _, id := range agents {
		if i, found := slices.BinarySearch(r[reason], id); !found && len(r[reason]) < maxExamples {
			r[reason] = slices.Insert(r[reason], i, id)
		}
	}
}

func (g *Registry) noSafetyNetHere(selector api.Selector) agentsByReason {
	all, services := agentsByReason{}, agentsByReason{}
	g.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		if p.Readiness == nil {
			return
		}
		for _, reason := range p.Readiness.NoSafetyNet {
			all.add(reason, a.ID)
		}
		for _, name := range p.Readiness.NotEnabled {
			reason := name + " is running but not enabled, so a reboot ends it; on the machine: systemctl enable " + name
			isUnit := api.HealthCheck{Kind: api.CheckUnit, Target: name}.Validate() == nil // it becomes part of a command
			if isUnit && (services[reason] != nil || len(services) < maxServices) {
				services.add(reason, a.ID)
			}
		}
	})
	for reason, agents := range services {
		all.add(reason, agents...)
	}
	return all
}

// MeshNoSafetyNet returns the result of noSafetyNetHere to another node.
func (g *Registry) MeshNoSafetyNet(_ *http.Request, selector api.Selector) (any, error) {
	return g.noSafetyNetHere(selector), nil
}

// NoSafetyNet returns, by reason, some of the selected online agents on which a bad patch set might not undo itself.
func (g *Registry) NoSafetyNet(ctx context.Context, selector api.Selector) map[string][]string {
	all := g.noSafetyNetHere(selector)
	for _, a := range nodes.Ask[agentsByReason](ctx, g.nodes, nodes.Request{Path: pathNoSafetyNet, Body: selector, Quiet: true}) {
		for reason, agents := range a.Value {
			all.add(reason, agents...)
		}
	}
	return all
}
