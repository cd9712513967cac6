package members

import (
	"context"
	"net"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/net/sockets"
)

// reachPatience is how long a node waits for a connection to a node that wants to join. That node waits longer for
// the answer.
const reachPatience = 8 * time.Second

// checkReachable refuses a node whose mesh port accepts no connection from this node, or is that of another node.
// Such a node would never get the log, but stay in the list of nodes. The refusal uses no seat of the token, and the
// node repeats its request: the other node may have died a moment ago.
func (m *Members) checkReachable(ctx context.Context, req *api.EnrolNodeRequest) error {
	_, port, err := net.SplitHostPort(req.MeshAddr)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "the mesh address %.300q is not host:port", req.MeshAddr).WithHint("correct --mesh-advertise")
	}
	for _, other := range m.nodes.All() {
		if other.Alive && other.ID != req.NodeID && strings.EqualFold(other.MeshAddr, req.MeshAddr) {
			return api.Errorf(api.CodeUnavailable, "%s is the address of the running node %s", req.MeshAddr, other.ID).
				WithHint("give %s its own address in --mesh-advertise; the token is still valid", req.NodeID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, reachPatience)
	defer cancel()
	conn, err := sockets.Dial(ctx, m.port.Sockets, &net.Dialer{}, "tcp", req.MeshAddr)
	if err != nil {
		return api.Errorf(api.CodeUnavailable, "node %s cannot connect to the new node %s at %s: %v", m.replica.ID, req.NodeID, req.MeshAddr, err).
			WithHint("open port %s/tcp in the firewall of %s for the other nodes, or correct its --mesh-advertise; the token is still valid", port, req.NodeID)
	}
	_ = conn.Close()
	return nil
}
