package identity

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
)

// votingTerms is the content of voting.json: the Raft timeout that the cluster requires of
// its voters, and the mesh addresses of the other nodes.
type votingTerms struct {
	RaftTimeout api.Duration `json:"raft_timeout"`
	Peers       []string     `json:"peers"`
}

// firstAnswerTimeout is how long a node without voting.json waits for the other nodes. It
// allows for a TLS handshake on a slow link, because without an answer nothing is checked.
const firstAnswerTimeout = 10 * time.Second

// Dial returns a client of the node whose mesh port is at addr.
type Dial func(addr string) *api.Client

// CheckRaftTimeout returns an error if this node's Raft timeout is not the one that the
// cluster's settings require. A voter with a shorter timeout would depose working leaders,
// and one with a longer timeout would delay elections. The timeout comes from the other
// nodes or, if none answers, from voting.json. The caller must check it before it opens
// Raft, so that a wrongly configured node never votes.
func (i *Identity) CheckRaftTimeout(ctx context.Context, dial Dial) error {
	terms, stored := i.readVotingTerms()
	patience := nodes.CallTimeout
	if !stored {
		patience = firstAnswerTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	required := time.Duration(terms.RaftTimeout)
	if answer, ok := i.askRaftTimeout(ctx, dial, append(i.FirstNodes(), terms.Peers...)); ok {
		required = answer
	}
	if required == 0 || required == i.cfg.RaftTimeout {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "node %s does not vote with --raft-timeout %s: the cluster wants %s", i.cfg.ID, i.cfg.RaftTimeout, required).
		WithHint("start it with --raft-timeout %s, or change the setting cluster.raft_timeout first", required)
}

// VotingPeers returns the mesh addresses that SaveVotingTerms has stored.
func (i *Identity) VotingPeers() []string {
	terms, _ := i.readVotingTerms()
	return terms.Peers
}

// askRaftTimeout asks the nodes at addrs for the required Raft timeout. It returns the
// answer with the newest settings; ok is false if no node answers.
func (i *Identity) askRaftTimeout(ctx context.Context, dial Dial, addrs []string) (timeout time.Duration, ok bool) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	var newest api.NodeProbe
	for _, addr := range addrs {
		if addr == i.cfg.MeshAddr {
			continue
		}
		wg.Go(func() {
			var p api.NodeProbe
			if err := dial(addr).Do(ctx, http.MethodGet, "/v1/mesh/probe", nil, &p); err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if newest.Node == "" || p.SettingsVersion > newest.SettingsVersion {
				newest = p
			}
		})
	}
	wg.Wait()
	return time.Duration(newest.WantedTimeout), newest.Node != ""
}

// readVotingTerms reads voting.json. A damaged file counts as missing.
func (i *Identity) readVotingTerms() (terms votingTerms, ok bool) {
	b, err := os.ReadFile(i.cfg.Path("voting.json"))
	if err != nil || json.Unmarshal(b, &terms) != nil {
		return votingTerms{}, false
	}
	return terms, true
}

// SaveVotingTerms writes voting.json if the Raft timeout of the settings or the addresses
// of the other nodes have changed. It must not be called concurrently.
func (i *Identity) SaveVotingTerms(timeout time.Duration, peers []string) {
	slices.Sort(peers)
	terms := votingTerms{RaftTimeout: api.Duration(timeout), Peers: peers}
	b, err := json.Marshal(terms)
	if err == nil && !bytes.Equal(b, i.saved) {
		err = durable.WriteFile(i.cfg.Path("voting.json"), b, 0o600)
		i.saved = b
	}
	if err != nil {
		i.log.Warn("voting.json not written", telemetry.KeyError, err)
	}
}
