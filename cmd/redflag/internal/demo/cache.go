package demo

import (
	"context"
	"net/http"
	"time"

	"redflag/api"
)

// fillPackageCache serves the payload as an upstream repository would, and has the first node fetch it into its package
// cache. The node may use that address only meanwhile.
func (m *Mesh) fillPackageCache(ctx context.Context) error {
	node := m.nodes[0]
	l, err := m.net.listen(node.host)
	if err != nil {
		return err
	}
	path := "/" + Artifact + "-" + version
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, m.Payload) })
	upstream := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	go upstream.Serve(l)   //nolint:errcheck // it ends with Close
	defer upstream.Close() //nolint:errcheck // the node has its copy, or the step has failed already

	if err := m.set(ctx, api.SettingsLayer{}, settings{api.SettingMirrorOrigins: l.Addr().String()}); err != nil {
		return err
	}
	req := api.MirrorFetchRequest{URL: "http://" + l.Addr().String() + path, Region: node.region}
	var fetch api.MirrorFetch
	err = waitFor(ctx, "the package cache", func() (bool, error) {
		err := m.client.Do(ctx, http.MethodPost, "/v1/mirror/fetch", req, &fetch)
		return fetch.Ready, err
	})
	if err != nil {
		return err
	}
	m.Say("%s has fetched a file of %s into its package cache, from a web server of the demo", fetch.Node, api.Bytes(fetch.Size))
	return m.set(ctx, api.SettingsLayer{}, settings{api.SettingMirrorOrigins: ""})
}
