// Package demo runs a whole mesh on one machine, as `redflag demo` shows it:
// three regions with a node each and twelve agents, every one a process of the
// binary under demonstration, in one directory. If it has the privileges, it builds a network
// like that of a real fleet: the agents of a region are a site behind a router with NAT, and
// share its link. Otherwise all processes are on loopback.
//
// It owns these processes, the story that they play (story.go), and what it measures of them. It must never
// take an agent's report for a result: it hashes what is on the agents' disks.
package demo

import (
	"context"
	"time"

	"redflag/api"
	"redflag/node/identity"
	"redflag/trust/signing"
)

const (
	// Artifact is the name that the payload is published as.
	Artifact = "demo-app"
	// NextVersion is the version that travels as a delta.
	NextVersion = "1.0.1"
)

const (
	version         = "1.0.0"
	rolloutID       = "demo"
	updateID        = "demo-delta"
	agentsPerRegion = 4
	startupLimit    = 90 * time.Second // for the mesh to come up; a busy machine needs most of it
)

// regions have one node each.
var regions = []string{"eu-west", "us-east", "ap-south"}

// Options say how to run the mesh. All but the switches are required.
type Options struct {
	Exe     string // path of the redflag binary to run
	Dir     string // absolute path of the directory for the data and logs of every process
	Payload string // path of the file to roll out
	Limit   string // cap of each agent, and of each node's upload, such as 48mbit
	Chaos   bool   // kill the leader and one agent during the first rollout
	Debug   bool   // debug logs in every process
	NoScan  bool   // do not list the updates that this machine lacks
	Stays   bool   // the mesh keeps running after the story, for a look at the dashboard

	// Connect returns a client for the cluster of a credential.
	Connect func(identity.Credential) (*api.Client, error)
	// Heading announces a chapter.
	Heading func(format string, args ...any)
	// Say reports a finished step.
	Say func(format string, args ...any)
	// Draw shows the progress of the first rollout, four times a second.
	Draw func(api.Rollout)
}

// Mesh is a cluster with its agents. Its methods are for one goroutine.
type Mesh struct {
	Options

	net    network
	nodes  []*process
	agents []*process
	client *api.Client
	repo   *signing.Repository

	goodCheckout api.Artifact // once it is published
}

// Start starts the nodes, creates the signing keys and enrols the agents. The
// caller must Stop the mesh, also after an error.
func Start(ctx context.Context, o Options) (*Mesh, error) {
	m := &Mesh{Options: o}
	var err error
	if m.net, err = newNetwork(o.Limit); err != nil {
		o.Say("the demo continues without simulated site networks, so all processes are on loopback; the networks could not be created: %v", err)
	} else {
		o.Say("each region has a simulated site: %d machines behind a router with NAT, which share one %s link", agentsPerRegion, o.Limit)
	}
	ctx, cancel := context.WithTimeout(ctx, startupLimit)
	defer cancel()
	return m, m.start(ctx)
}

// Stop interrupts every process, and kills those that still run after 10 s.
func (m *Mesh) Stop() {
	all := append(m.agents, m.nodes...)
	for _, p := range all {
		p.interrupt()
	}
	for _, p := range all {
		p.wait(10 * time.Second)
	}
	m.net.close()
}
