package local

import (
	"context"
	"net/http"
)

// PathFetched is the local route that takes a Fetched.
const PathFetched = "/v1/fetched"

// Fetched is a download that a package manager has made itself, for example with a password that only it has.
type Fetched struct {
	Host  string `json:"host"`
	Bytes int64  `json:"bytes"`
}

// ReportFetched puts a download into the site's bill, if the caller works for the agent.
func (a *Agent) ReportFetched(ctx context.Context, f Fetched) {
	if !a.own || a.Silent() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, firstAnswer)
	defer cancel()
	_ = a.client.Do(ctx, http.MethodPost, PathFetched, f, nil) // the file is good without it
}
