package polls

import (
	"redflag/internal/wire/shortpoll"
	"redflag/node/web"
)

const routeShort = "GET " + shortpoll.Path

// Routes returns the routes of this package.
func (pl *Polls) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/agents/{id}/poll", web.Agents, pl.Poll),
		web.On(routeShort, web.Agents, pl.Repeat),
	}
}
