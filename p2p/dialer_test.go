package p2p

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDialerTriesAllAddresses(t *testing.T) {
	t.Parallel()
	late := make(chan struct{})
	connect := func(ctx context.Context, at string) (*conn, error) {
		switch at {
		case "silent":
			<-ctx.Done()
			close(late)
			return nil, ctx.Err()
		case "good":
			return &conn{}, nil
		default:
			return nil, errors.New(at + " refuses")
		}
	}
	c, at, err := dialFirst(t.Context(), []string{"closed", "silent", "good"}, connect)
	require.NoError(t, err)
	require.NotNil(t, c)
	require.Equal(t, "good", at)
	<-late
	_, _, err = dialFirst(t.Context(), []string{"closed", "wrong"}, connect)
	require.ErrorContains(t, err, "closed refuses")
	require.ErrorContains(t, err, "wrong refuses")
}
