package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/identity"
)

const (
	// serversAge is the age at which a list of nodes is refreshed.
	serversAge = 10 * time.Minute
	// fewServers is the list length below which every command refreshes the list: the cluster may be
	// about to get the nodes that it needs to survive the loss of a node.
	fewServers = 3
	// maxServers bounds the list. A command tries them one after the other.
	maxServers = 16
)

// Servers lists the nodes whose API a command can use. The list is kept in a file in the user's cache, so that
// commands still work after the loss of the node in the credential. A node is listed only if it
// proves its identity with a certificate from the credential's CA.
type Servers struct {
	// Credential has the servers of the credential. When they change, the list is obsolete.
	Credential []string `json:"credential"`
	// Known begins with the server that has answered last.
	Known []string `json:"known"`

	path string
	age  time.Duration
}

// ServersFor returns the list for a credential, or nil if it has no CA for the nodes.
func ServersFor(cred identity.Credential) *Servers {
	dir, err := os.UserCacheDir()
	if err != nil || cred.Authorities == "" || !api.ValidID(cred.Cluster()) {
		return nil
	}
	fresh := Servers{Credential: cred.Servers, Known: cred.Servers, path: filepath.Join(dir, "redflag", "servers-"+cred.Cluster()+".json"), age: serversAge}
	s := fresh
	b, err := durable.ReadFile(s.path, 64<<10)
	if err != nil || json.Unmarshal(b, &s) != nil || !slices.Equal(s.Credential, cred.Servers) || len(s.Known) == 0 {
		return &fresh
	}
	if info, err := os.Stat(s.path); err == nil {
		s.age = time.Since(info.ModTime())
	}
	return &s
}

// refresh fetches the list of nodes from the server that answered last, if the list is old or short, or its
// first server did not answer. The command has already succeeded, so errors are ignored.
func (s *Servers) refresh(ctx context.Context, client *api.Client) {
	current := s.age < serversAge && client.Server() == s.Known[0]
	if current && len(s.Known) >= fewServers {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var nodes []api.Node
	if !SeesAll(ctx, client) || client.Do(ctx, http.MethodGet, "/v1/nodes", nil, &nodes) != nil {
		return
	}
	known := reachable(client.Server(), nodes, s.Known)
	if current && slices.Equal(known, s.Known) {
		return
	}
	s.Known = known
	if b, err := json.Marshal(s); err == nil && os.MkdirAll(filepath.Dir(s.path), 0o700) == nil {
		_ = durable.WriteFile(s.path, b, 0o600)
	}
}

// reachable returns the server that has answered, and after it the other nodes, the nearest
// first. While a node is not alive, the address of its API is not known: then the servers that
// were known before stay.
func reachable(answered string, nodes []api.Node, before []string) []string {
	next := []string{answered}
	add := func(server string) {
		if strings.HasPrefix(server, "https://") && isServer(server) && !slices.Contains(next, server) && len(next) < maxServers {
			next = append(next, server)
		}
	}
	nodes = slices.SortedStableFunc(slices.Values(nodes), func(a, b api.Node) int { // an unknown round trip may be the longest
		return cmp.Compare(cmp.Or(a.RTT, math.MaxInt64), cmp.Or(b.RTT, math.MaxInt64))
	})
	for _, n := range nodes {
		add(n.API)
	}
	if slices.ContainsFunc(nodes, func(n api.Node) bool { return !n.Alive }) {
		for _, server := range before {
			add(server)
		}
	}
	return next
}
