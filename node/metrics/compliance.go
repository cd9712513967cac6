package metrics

import "context"

var descCompliance = desc("compliance_machines", "Machines by status (compliant, lacking, overdue or unknown) and its cause. The same on every node.", "status", "cause")

func (c stateCollector) collectCompliance(g gauges) {
	for _, n := range c.Compliance.Counts(context.Background()) {
		g.set(descCompliance, float64(n.Machines), n.Status, string(n.Cause))
	}
}
