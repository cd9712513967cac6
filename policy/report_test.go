package policy

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

func TestReportHasNoSecretAndFits(t *testing.T) {
	p := newProblem(warning(errors.New("https://bob:secret@deb.example/x\nis down\n  next: " + strings.Repeat("€", 500))))
	require.Equal(t, "https://deb.example/x is down", p.Message)
	require.Equal(t, strings.Repeat("€", protocol.MaxPolicyText/len("€")), p.Hint)
}

func TestNameOfAnInvalidFile(t *testing.T) {
	known := []api.PolicyStatus{
		{Name: "monthly", LastRun: time.Now(), PolicyReport: api.PolicyReport{File: reportedPath("a.yaml")}},
		{Name: "../trust?", LastRun: time.Now(), PolicyReport: api.PolicyReport{File: reportedPath("ü.yaml")}},
	}
	for file, want := range map[string]string{"a.yaml": "monthly", "my shops_.yml": "my-shops", "ü.yaml": "unnamed", "daily.yml": "daily-2"} {
		require.Equal(t, want, nameOfInvalid(file, known, []*Policy{{Name: "daily"}}))
	}
}
