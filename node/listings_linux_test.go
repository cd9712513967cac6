package node

import (
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/regions/gossip"
)

// slowLink forwards connections to a node. While it is locked, it holds back what the node sends.
type slowLink struct {
	net.Listener
	to string
	sync.RWMutex
}

func (l *slowLink) serve() {
	for {
		from, err := l.Accept()
		if err != nil {
			return
		}
		go l.forward(from)
	}
}

func (l *slowLink) forward(from net.Conn) {
	defer from.Close()
	to, err := net.Dial("tcp", l.to)
	if err != nil {
		return
	}
	go func() {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}()
	for b := make([]byte, 64<<10); ; {
		n, err := to.Read(b)
		l.RLock()
		_, failed := from.Write(b[:n])
		l.RUnlock()
		if err != nil || failed != nil {
			return
		}
	}
}

// Only a node knows the agents that poll it. If a node does not answer, the partial counts must not look
// like those of the whole fleet.
func TestListingsNameASlowNode(t *testing.T) {
	t.Parallel()
	r := startWith(t, patient)
	front, err := net.Listen("tcp", testport.Addr(t))
	require.NoError(t, err)
	defer front.Close()
	link := &slowLink{Listener: front, to: strings.Replace(front.Addr().String(), "127.0.0.1", "127.0.0.2", 1)}
	go link.serve()
	r.join("ship", func(c *Config) {
		nonVoter(c)
		c.MeshListen, c.MeshAdvertise = link.to, front.Addr().String()
	})

	warnings := func(path string) (all []string) {
		client := &api.Client{Servers: r.operator.Servers, Key: r.operator.Key, HTTP: http.DefaultClient, OnWarning: func(text string) { all = append(all, text) }}
		require.NoError(t, client.Do(t.Context(), http.MethodGet, path, nil, nil))
		return all
	}
	require.Eventually(t, func() bool {
		measured := slices.ContainsFunc(r.node.nodes.Members(), func(m gossip.Member) bool { return m.ID == "ship" && m.RTT > 0 })
		return measured && len(warnings("/v1/desired")) == 0
	}, testwait.Patience, 20*time.Millisecond)
	link.Lock()
	defer link.Unlock()
	for _, path := range []string{"/v1/desired", "/v1/agent-readiness", "/v1/agent-counts"} {
		require.Equal(t, []string{"no answer from ship, so agents and figures may be missing: see redflag nodes"}, warnings(path), path)
	}
}
