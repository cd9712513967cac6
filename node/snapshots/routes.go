package snapshots

import "redflag/node/web"

// The routes with which a backup calls the node of its host, with that node's certificate.
const (
	pathOwnSnapshot = "/v1/mesh/snapshot"
	pathBackupDone  = "/v1/mesh/backup"
	pathDailyBackup = "/v1/mesh/backup/daily"
)

// Routes returns the routes of this package.
func (sn *Snapshots) Routes() []web.Route {
	return []web.Route{
		web.On("GET "+pathOwnSnapshot, web.Nodes, sn.saveOwn),
		web.On("POST "+pathBackupDone, web.Nodes, sn.recordBackup),
		web.On("PUT "+pathDailyBackup, web.Nodes, sn.recordDaily),
		{Pattern: "GET /v1/snapshot", Caller: web.Admins, Handler: sn.Save, Doc: web.Doc{
			ID: "downloadSnapshot", Summary: "The replicated state, for a backup",
			Media: "application/octet-stream",
		}},
	}
}
