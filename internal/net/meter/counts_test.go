package meter

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The figures are the IP bytes at the router of a site with 1 Mbit/s, whose machines ran apt-get download together.
func TestPriceOfManyFiles(t *testing.T) {
	for _, c := range []struct {
		machines    int
		files, size int64
		copies      float64
	}{
		{1, 20, 10_830, 1.46},
		{4, 20, 10_830, 1.78},
		{8, 20, 10_830, 1.54},
		{1, 5, 302_000, 1.09},
		{8, 5, 302_000, 1.10},
		{1, 5, 1_302_000, 1.10},
		{2, 5, 1_302_000, 1.17},
		{4, 5, 1_302_000, 1.25},
		{8, 5, 1_302_000, 1.45},
		{1, 3, 3_002_000, 1.15},
		{4, 3, 3_002_000, 1.24},
		{8, 3, 3_002_000, 1.47},
		{1, 1, 5_002_000, 1.07},
		{4, 1, 5_002_000, 1.16},
		{4, 1, 70_700_000, 1.10},
	} {
		require.InEpsilon(t, c.copies*float64(c.files*c.size), Estimate(c.files*(c.size+PerFile(c.size, c.machines))), 0.12, "%+v", c)
	}
}
