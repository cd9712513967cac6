package install

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

// An install that fails on a full disk is retried by the rule for disks.
func TestFullDiskIsNamedInARollback(t *testing.T) {
	job := &Job{Log: hclog.NewNullLogger(), Save: func(*Progress) error { return nil }}
	require.NoError(t, (&Engine{}).startRollback(job, fmt.Errorf("unpack: %w", syscall.ENOSPC)))
	require.Equal(t, api.ErrorDisk, job.Cause.Class)
}
