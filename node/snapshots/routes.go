package snapshots

import "redflag/node/web"

// Routes returns the routes of this package.
func (sn *Snapshots) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/snapshot", Caller: web.Admins, Handler: sn.Save, Doc: web.Doc{
			ID: "downloadSnapshot", Summary: "The replicated state, for a backup",
			Media: "application/octet-stream",
		}},
	}
}
