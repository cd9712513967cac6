package fetch

import (
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
)

func TestOneSmallPackageIsRebuiltBesideAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		size, memory int64
		running      int
	}{
		"small":         {1 << 20, 4 << 30, min(2, runtime.GOMAXPROCS(0))},
		"large":         {maxBeside + 1, 4 << 30, 1},
		"little memory": {1 << 20, 1 << 30, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &rebuilds{
				turn: make(chan struct{}, 1), beside: make(chan struct{}, 1),
				free: always[int64](1 << 40), memory: func() (int64, bool) { return tc.memory, true },
			}
			began := make(chan bool, 3)
			for range cap(began) {
				go func() {
					_ = r.inTurn(t.Context(), rebuild.Needs{}, r.fitsBeside(api.Content{Size: tc.size}, rebuild.Needs{}), func(beside bool) error {
						began <- beside
						<-t.Context().Done()
						return nil
					})
				}()
				synctest.Wait()
			}
			require.Len(t, began, tc.running, name)
			require.False(t, <-began, "the first can continue after an interruption")
		})
	}
}
