package payloads

import (
	"net/http"
	"net/url"

	"redflag/api"
	"redflag/node/web"
	"redflag/p2p/plain"
)

// maxTracker is the maximum length of an announce URL in bytes.
const maxTracker = 1 << 10

// Torrent returns a .torrent file for an artifact: an info dictionary with the file
// name for plain mode, and an announce URL. That is the tracker that the caller names or,
// in plain mode, this node's own.
func (p *Store) Torrent(r *http.Request) (any, error) {
	a, ok := p.replica.State().Artifact(r.PathValue("name"), r.PathValue("version"))
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "%.100s %.100s is not published", r.PathValue("name"), r.PathValue("version")).
			WithHint("list the published artifacts: redflag artifacts")
	}
	announce, err := p.announceURL(r.URL.Query().Get("tracker"))
	if err != nil {
		return nil, err
	}
	if !p.Swarm.Has(a.InfoHash) {
		return nil, api.Errorf(api.CodeUnavailable, "node %s does not have %s %s yet", p.replica.ID, a.Name, a.Version).
			WithHint("try again later, or use another node with --server")
	}
	info, err := p.plainInfo(a)
	if err != nil {
		return nil, err
	}
	return web.Raw{ContentType: "application/x-bittorrent", Body: plain.Torrent(info, announce, a.PublishedAt)}, nil
}

// announceURL checks the caller's announce URL; if it is empty, this node's own is
// returned.
func (p *Store) announceURL(wanted string) (string, error) {
	if wanted == "" {
		if own := p.plain.announceURL(); own != "" {
			return own, nil
		}
		why, hint := "the setting swarm.plain is off", "redflag settings set swarm.plain=true, or name a tracker with --tracker"
		switch {
		case p.plain.listen == "":
			why, hint = "node "+p.replica.ID+" runs without --plain-listen", "use a node that runs with it: --server; or name a tracker with --tracker"
		case p.replica.Settings().Bool(api.SettingSwarmPlain):
			why, hint = "node "+p.replica.ID+" is not listening on "+p.plain.listen+" yet", "read why in its log: redflag logs --node "+p.replica.ID
		}
		return "", api.Errorf(api.CodeConflict, "there is no tracker for plain BitTorrent clients: %s", why).WithHint("%s", hint)
	}
	u, err := url.Parse(wanted)
	if err != nil || len(wanted) > maxTracker || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https" && u.Scheme != "udp") {
		return "", api.Errorf(api.CodeInvalid, "%.200q is not an announce URL", wanted).WithHint("for example http://tracker.example.org/announce")
	}
	return wanted, nil
}
