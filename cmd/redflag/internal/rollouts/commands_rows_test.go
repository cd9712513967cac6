package rollouts

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func TestCommandsShowTheirTimeAndWait(t *testing.T) {
	at := time.Date(2027, 1, 9, 2, 0, 0, 0, time.UTC)
	c := api.Command{
		ID: "r:a", Version: "=1+1", State: api.StateLeased, CreatedAt: at.Add(-2 * time.Hour), LeasedAt: at.Add(-time.Hour), Waiting: "in UTC",
		Wait: &api.Wait{Code: "window", Reason: "closed", EndsBy: api.EndsByTime, NotBefore: at},
	}
	var notes cli.Footnotes
	require.Equal(t, []string{"sent", c.LeasedAt.Local().Format("2006-01-02 15:04 MST"), "[1]"}, commandRow(c, &notes)[2:])
	commandRow(c, &notes)
	require.Equal(t, cli.Footnotes{c.Wait.In(time.Local)}, notes)

	var out strings.Builder
	require.NoError(t, cli.PrintCSV(&out, []api.Command{c, {Waiting: "only a sentence"}}, commandCSV))
	for _, want := range []string{",wait_code,wait_ends_by,not_before\n", ",'=1+1,leased,", ",window,time,2027-01-09T02:00:00Z\n", ",only a sentence,,,\n"} {
		require.Contains(t, out.String(), want)
	}
}

func TestDecimalCommasDoNotSplitGates(t *testing.T) {
	require.Equal(t, []string{"power", "disk=1,5GB", "load=150"}, joinDecimals([]string{"power", "disk=1", "5GB", "load=150"}))
}
