package members

import (
	"context"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/node/mesh"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// enrolmentPatience is how long a node waits for an unknown node's enrolment to be
// replicated to it.
const enrolmentPatience = 3 * time.Second

// Enrolled returns a check that refuses nodes that are not enrolled, or with another key.
// While this node is behind, as after it has joined, it admits unknown nodes: one of
// them may be the leader.
func Enrolled(r *replica.Replica) mesh.Enrolled {
	return func(ctx context.Context, id pki.Identity, keyID string) error { return enrolled(ctx, r, id, keyID) }
}

func enrolled(ctx context.Context, r *replica.Replica, id pki.Identity, keyID string) error {
	ctx, cancel := context.WithTimeout(ctx, enrolmentPatience)
	defer cancel()
	for {
		known, ok := r.State().Node(id.ID)
		switch {
		case ok && known.KeyID == keyID:
			return nil
		case ok:
			return api.Errorf(api.CodeDenied, "node %s is enrolled with another key", id.ID)
		case r.Cluster.Stale() > replica.MaxStale:
			return nil
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return api.Errorf(api.CodeDenied, "node %s is not enrolled", id.ID)
		}
	}
}
