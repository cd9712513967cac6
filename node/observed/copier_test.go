package observed_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/testing/testwait"
	"redflag/node/observed"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

type node struct {
	*observed.Store
	*observed.Copier
	client *api.Client
	stop   func()
}

// start starts a node that follows other, unless other is nil.
func start(t *testing.T, dir string, other *node) *node {
	t.Helper()
	store, err := observed.Open(t.Context(), filepath.Join(dir, "db"), hclog.NewNullLogger())
	require.NoError(t, err)
	routes := map[string]web.Handler{}
	c := observed.NewCopier(store, func(ctx context.Context, f func(context.Context, string, *api.Client) error) {
		for other != nil && backoff.Sleep(ctx, 10*time.Millisecond) {
			_ = f(ctx, "other", other.client)
		}
	})
	for _, r := range c.Routes() {
		routes[r.Pattern] = r.Handler
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	n := &node{store, c, replicatest.Serve(t, routes), func() { cancel(); running.Wait(); store.Close() }}
	t.Cleanup(n.stop)
	return n
}

func (n *node) put(t *testing.T, key, value string) {
	t.Helper()
	require.NoError(t, n.Put(t.Context(), observed.Entry{Key: key, Value: value}))
}

func (n *node) await(t *testing.T, key, want string) (r observed.Record) {
	t.Helper()
	require.Eventually(t, func() bool {
		var got string
		r, _ = n.Get(t.Context(), key)
		return r.Decode(&got) && got == want
	}, testwait.Patience, 10*time.Millisecond, key)
	return r
}

func TestRecordsOutliveTheirNode(t *testing.T) {
	t.Parallel()
	a := start(t, t.TempDir(), nil)
	var many []observed.Entry
	for i := range 600 { // more than a page of changes, and of values
		many = append(many, observed.Entry{Key: fmt.Sprint("many/", i), Value: strings.Repeat("x", 300)})
	}
	require.NoError(t, a.Put(t.Context(), many...))
	a.put(t, "last", "1")
	seq := a.await(t, "last", "1").Seq
	require.False(t, a.Copied(seq))
	b := start(t, t.TempDir(), a)
	require.Eventually(t, func() bool { return a.Copied(seq) }, testwait.Patience, 10*time.Millisecond)
	a.stop()

	c, count := start(t, t.TempDir(), b), 0
	c.await(t, "last", "1")
	require.NoError(t, c.Each(t.Context(), "many/", func(observed.Record) { count++ }))
	require.Equal(t, len(many), count)
}

func TestLaterRecordWinsAfterADamagedFile(t *testing.T) {
	t.Parallel()
	dirA, dirB := t.TempDir(), t.TempDir()
	a := start(t, dirA, nil)
	b := start(t, dirB, a)
	a.put(t, "x", "first")
	b.await(t, "x", "first")
	a.stop()

	require.NoError(t, os.WriteFile(filepath.Join(dirA, "db"), []byte(strings.Repeat("damage", 1000)), 0o600))
	a = start(t, dirA, nil)
	a.put(t, "y", "earlier")
	b.put(t, "y", "later")
	a.put(t, "x", "second")
	b.stop()
	b = start(t, dirB, a)
	b.await(t, "x", "second")
	b.await(t, "y", "later")
}
