package api

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestZeroInAPlanIsNotItsDefault(t *testing.T) {
	for text, want := range map[string]Plan{
		`{"gates":{}}`: {},
		`{"gates":{},"max_failure_percent":0,"soak":"0s","per_site":0,"download_early":false}`: {NoFailures: true, NoSoak: true, NoSiteLimit: true, NoEarlyDownload: true},
		`{"gates":{},"max_failure_percent":5,"soak":"1m0s","per_site":2,"download_early":true}`: {
			MaxFailurePercent: 5, Soak: Duration(time.Minute), PerSite: 2, DownloadEarly: true,
		},
	} {
		var got Plan
		require.NoError(t, json.Unmarshal([]byte(text), &got))
		require.Equal(t, want, got)
		written, err := json.Marshal(got)
		require.NoError(t, err)
		require.JSONEq(t, text, string(written))
	}
}

func TestMisspeltFieldOfAPlanIsRefused(t *testing.T) {
	var p Plan
	require.NoError(t, json.Unmarshal([]byte(`{"soack":"1h","urgent":true}`), &p), "a later version may answer with more fields")
	require.True(t, p.Urgent)
	require.ErrorContains(t, p.Validate(), "soack")
}

func TestLaterWavesNeedFewerSuccesses(t *testing.T) {
	ring := func(name string) Wave { return Wave{Labels: map[string]string{"ring": name}} }
	p := Plan{Completed: true, Waves: []Wave{ring("lab"), ring("canary"), {Percent: 10}}}
	require.Equal(t, []int{100, 100, 90}, []int{p.SuccessNeededIn(1), p.SuccessNeededIn(2), p.SuccessNeededIn(3)})
	p.SuccessPercent = 95
	require.Equal(t, []int{95, 95}, []int{p.SuccessNeededIn(1), p.SuccessNeededIn(3)})
}
