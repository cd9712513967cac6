package swarm

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/p2p"
)

func TestDiskThatKeepsLosingDataIsNotRepairedForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Swarm
		for range 2 {
			require.Empty(t, s.Damage())
			for i := range maxRepairs + 1 {
				s.damages.found(p2p.Damage{Lost: 1 << 20})
				waiting, tooMany := s.damages.take()
				require.Len(t, waiting, 1)
				require.Equal(t, i == maxRepairs, tooMany)
			}
			require.Regexp(t, `^4(\.0)? ?MiB of stored payloads had gone bad`, s.Damage())
			time.Sleep(damageShown)
		}
	})
}
