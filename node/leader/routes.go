package leader

import (
	"redflag/node/nodes"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (l *Leader) Routes() []web.Route {
	return []web.Route{
		web.On("GET "+nodes.PathStats, web.Nodes, l.Stats),
	}
}
