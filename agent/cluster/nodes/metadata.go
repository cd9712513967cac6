package nodes

import (
	"context"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/chunkdiff"
)

// Metadata fetches a file of the TUF repository.
func (m *Client) Metadata(ctx context.Context, name string, maxLength int64) (b []byte, err error) {
	err = m.Try(ctx, OtherNodeMayHelp, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		b, err = c.Raw(ctx, "/v1/tuf/"+name, maxLength)
		return err
	})
	return b, err
}

// MetadataFrom is Metadata, but downloads only what an earlier version of the file lacks. earlier may be empty.
func (m *Client) MetadataFrom(ctx context.Context, earlier []byte, name string, maxLength int64) ([]byte, error) {
	base := chunkdiff.NewBase(earlier)
	answer, err := m.Metadata(ctx, name+"?"+chunkdiff.Param+"="+base.Summary(), maxLength)
	if err != nil || !chunkdiff.IsDelta(answer) { // a small file comes whole
		return answer, err
	}
	file, err := base.Apply(answer, maxLength)
	if err != nil {
		m.log.Warn("delta of metadata not usable: fetching the whole file", "file", name, telemetry.KeyError, err)
		return m.Metadata(ctx, name, maxLength)
	}
	return file, nil
}
