package identity

import (
	"context"
	"time"

	"redflag/agent/cluster/nodes"
)

// NewTargetsFrom is NewTargets with the nodes as the source. The files that grow with the repository come as deltas
// against the trusted ones, and are then verified like any other.
func NewTargetsFrom(dataDir string, client *nodes.Client, clock func() time.Time) *Targets {
	s := NewTargets(dataDir, nil, clock)
	s.fetch = func(ctx context.Context, name string, maxLength int64) ([]byte, error) {
		parts := metadataName.FindStringSubmatch(name)
		if parts == nil || parts[2] == "root.json" || parts[2] == "timestamp.json" {
			return client.Metadata(ctx, name, maxLength)
		}
		earlier, _ := s.Stored(parts[2]) // without one, the file comes compressed
		return client.MetadataFrom(ctx, earlier, name, maxLength)
	}
	return s
}
