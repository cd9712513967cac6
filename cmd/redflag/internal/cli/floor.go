package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// errBelowFloor is the error of every command that a cluster is too old for.
var errBelowFloor = api.Errorf(api.CodeConflict, "a node of the cluster runs a version of RedFlag that is too old for this redflag program, so nothing was changed").
	WithHint("upgrade all nodes first; redflag nodes lists their versions. Until then, use the redflag program of the oldest node's version")

// floorCheck is the transport of every operator's client, and the only place where the CLI, the timer and the notifier
// check the cluster's version. Below protocol.Floor it sends no change and passes on no answer, because such a node can
// ignore a part of the request.
//
// An answer with protocol.HeaderLevel settles the check. It costs requests only if a command begins with a change, or
// if the node does not send that header. It is safe for concurrent use.
type floorCheck struct {
	next http.RoundTripper
	// client has the credential for the check's own requests.
	client *api.Client
	// passed has the hosts that need no more checks.
	passed sync.Map
}

// RoundTrip implements http.RoundTripper.
func (c *floorCheck) RoundTrip(req *http.Request) (*http.Response, error) {
	_, passed := c.passed.Load(req.URL.Host)
	anonymous := req.Header.Get("Authorization") == "" // a sign-in or a recovery, whose caller may not read the level
	switch {
	case passed || anonymous || servesUpgrade(req):
		return c.next.RoundTrip(req)
	case req.Method == http.MethodGet:
		return c.read(req)
	}
	if err := c.check(req, nil); err != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return answerWith(req, err)
	}
	return c.next.RoundTrip(req)
}

// CloseIdleConnections lets http.Client.CloseIdleConnections reach the connections.
func (c *floorCheck) CloseIdleConnections() {
	(&http.Client{Transport: c.next}).CloseIdleConnections()
}

// servesUpgrade reports whether an operator needs a request to upgrade a cluster: to list and check the nodes, to save a
// snapshot, and to remove a dead node. Signing out works everywhere too.
func servesUpgrade(req *http.Request) bool {
	_, path, _ := strings.Cut(req.URL.Path, "/v1/")
	switch req.Method + " " + path {
	case "GET nodes", "GET cluster/health", "GET snapshot", "DELETE sign-in":
		return true
	}
	return req.Method == http.MethodDelete && strings.HasPrefix(path, "nodes/") && !req.URL.Query().Has("stolen")
}

// read sends a request that changes nothing, and checks afterwards.
func (c *floorCheck) read(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	// Asking again would only repeat such an error, and count as another guess of a credential.
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode >= http.StatusTooManyRequests {
		return resp, nil
	}
	if err := c.check(req, resp.Header); err != nil {
		_ = resp.Body.Close()
		return answerWith(req, err)
	}
	return resp, nil
}

// check returns an error unless the cluster is new enough. answer has the headers of the node's answer to req, or is nil
// if req is not sent yet.
func (c *floorCheck) check(req *http.Request, answer http.Header) error {
	level, stated := statedLevel(answer)
	if !stated {
		var err error
		if level, err = c.askLevel(req); err != nil {
			return err
		}
	}
	if level < protocol.Floor {
		return refusalError{errBelowFloor}
	}
	c.passed.Store(req.URL.Host, true)
	return nil
}

func statedLevel(answer http.Header) (level int, ok bool) {
	level, err := strconv.Atoi(answer.Get(protocol.HeaderLevel))
	return level, err == nil
}

// askLevel asks the node of req for the cluster's level.
func (c *floorCheck) askLevel(req *http.Request) (int, error) {
	var self api.Whoami
	answer, err := c.get(req, "operators/self", &self)
	if level, stated := statedLevel(answer); stated {
		return level, nil
	}
	if err != nil {
		return 0, err
	}
	if self.Sight() == nil {
		var status api.TrustStatus
		_, err = c.get(req, "trust", &status)
		return status.Level, err
	}
	// An operator with a scope may not read that. But only a node that knows the floor has this route, and such a node
	// refuses what the other nodes do not know.
	_, err = c.get(req, "exclusions", &[]api.Exclusion{})
	if r, ok := errors.AsType[refusalError](err); ok && r.answer.Code == api.CodeNotFound {
		return 0, nil
	}
	return protocol.Floor, err
}

// get reads a path below /v1/ from the node of req, and returns the headers of any answer.
func (c *floorCheck) get(req *http.Request, path string, into any) (http.Header, error) {
	server, _, _ := strings.Cut(req.URL.String(), "/v1/")
	own, err := http.NewRequestWithContext(withoutValues{req.Context()}, http.MethodGet, server+"/v1/"+path, nil) //nolint:gosec // the node that the operator has named
	if err != nil {
		return nil, err
	}
	own.Header.Set("Authorization", req.Header.Get("Authorization"))
	if key := c.client.Key; key != nil {
		key.Authorize(own, nil, time.Now())
	}
	resp, err := c.next.RoundTrip(own)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, api.MaxBody))
	if resp.StatusCode != http.StatusOK {
		e := api.Errorf(api.CodeOfStatus(resp.StatusCode), "server answered %s", resp.Status)
		_ = json.Unmarshal(body, e) // a proxy sends no JSON
		return resp.Header, refusalError{e}
	}
	if err := cmp.Or(err, json.Unmarshal(body, into)); err != nil {
		return resp.Header, fmt.Errorf("read the node's version: %w", err)
	}
	return resp.Header, nil
}

// refusalError is a result of the check that counts as the node's answer, rather than as a node that cannot be reached.
type refusalError struct{ answer *api.Error }

func (e refusalError) Error() string { return e.answer.Error() }

// answerWith returns the result of a request that a failed check has stopped.
func answerWith(req *http.Request, failure error) (*http.Response, error) {
	r, ok := errors.AsType[refusalError](failure)
	if !ok {
		return nil, failure
	}
	body, err := json.Marshal(r.answer)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: r.answer.Code.HTTPStatus(), Header: http.Header{}, Request: req,
		Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}, nil
}

// withoutValues is a context that ends with that of a request, but lacks its trace. By the trace, a connection for
// another request would count as a change that was sent.
type withoutValues struct {
	context.Context
}

// Value implements context.Context.
func (withoutValues) Value(any) any { return nil }
