package rollouts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/commandarchive"
)

func TestMergeArchives(t *testing.T) {
	rec := func(i uint64, id string) commandarchive.Record {
		return commandarchive.Record{Index: i, Command: api.Command{ID: id}}
	}
	all, bound, more := mergeArchives([]commandarchive.Page{
		{Records: []commandarchive.Record{rec(9, "b"), rec(7, "a")}, Next: 7, More: true},
		{Records: []commandarchive.Record{rec(9, "b"), rec(8, "c"), rec(3, "d")}},
	})
	require.Equal(t, []commandarchive.Record{rec(9, "b"), rec(8, "c"), rec(7, "a")}, all, "records below 7 are for the next page")
	require.Equal(t, uint64(7), bound)
	require.True(t, more)
}
