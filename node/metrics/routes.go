package metrics

import "redflag/node/web"

// Routes returns the routes of this package.
func (m *Metrics) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /metrics", Caller: web.Operators, Handler: m.Show, Doc: web.Doc{
			ID: "getMetrics", Summary: "Metrics of this node in Prometheus' format",
			Media: "text/plain",
		}},
	}
}
