package mirror

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/replica/replicatest"
	"redflag/p2p/contentstore"
)

func TestFullMirrorSaysSoToNodeAndCaller(t *testing.T) {
	t.Parallel()
	store, err := contentstore.Open(contentstore.Config{
		Dir: t.TempDir(), Quota: func() int64 { return 1000 }, Free: func() int64 { return 1 << 40 },
		Pinned: func(string) bool { return false }, Logger: hclog.NewNullLogger(),
	})
	require.NoError(t, err)
	m := &Mirror{replica: replicatest.New(t).Replica, store: store}
	_, err = m.reserve(strings.Repeat("a", 64), 2000)
	require.True(t, durable.DiskFailed(err), "%v", err)
	require.Equal(t, api.CodeUnavailable, api.CodeOf(err))
}
