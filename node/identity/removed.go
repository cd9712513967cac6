package identity

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/trust/pki"
)

// CheckRemoved returns an error if a node with a token still has an identity that its cluster has removed. That is so
// if one of the nodes to join refuses creds, and none accepts them. client must show creds.
func (i *Identity) CheckRemoved(ctx context.Context, creds *pki.Credentials, client *http.Client) *api.Error {
	if i.cfg.JoinToken == "" || time.Now().After(creds.ValidUntil()) { // Ensure renews an expired certificate
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, certificatePatience)
	defer cancel()
	addrs := i.othersToJoin()
	answers := make([]answer, len(addrs))
	var wg sync.WaitGroup
	for n, addr := range addrs {
		wg.Go(func() { answers[n] = showIdentity(ctx, client, addr) })
	}
	wg.Wait()
	refuser := slices.Index(answers, refused)
	if refuser < 0 || slices.Contains(answers, accepted) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the node at %s refuses this node's key: this node was removed from the cluster, and cannot use a token while it has its old data", addrs[refuser]).
		WithHint("stop the node, move only the directories cluster and identity out of %s, so that it keeps its payloads and archives, and try again", i.realDataDir())
}

// answer is what another node says to this node's certificate.
type answer int

const (
	unanswered answer = iota
	accepted
	refused
)

func showIdentity(ctx context.Context, client *http.Client, addr string) answer {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+"/v1/mesh/probe", nil)
	if err != nil {
		return unanswered
	}
	resp, err := client.Do(req)
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" { // a revoked key fails the handshake
		return refused
	}
	if err != nil {
		return unanswered
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return accepted
	}
	var problem api.Error
	_ = json.NewDecoder(io.LimitReader(resp.Body, api.MaxBody)).Decode(&problem) // without a code it is no refusal
	if problem.Code == api.CodeDenied || problem.Code == api.CodeBehind {        // a restored cluster does not know a newer node
		return refused
	}
	return unanswered
}
