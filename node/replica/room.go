package replica

import (
	"context"

	"redflag/api"
	"redflag/internal/base/durable"
)

// MinDiskFree is the disk space in bytes that uploads and downloads must leave free for the
// Raft log and the state.
const MinDiskFree = 256 << 20

// AmpleDisk returns the free disk space in bytes below which the health check warns.
func AmpleDisk(s api.Settings) int64 { return 4 * s.Bytes(api.SettingHealthDiskFree) }

// FreeDisk returns how many bytes may be written without taking the space that the Raft log and the state need.
func (rp *Replica) FreeDisk() int64 {
	free, _, err := durable.DiskSpace(rp.DataDir)
	if err != nil { // if the free space is unknown, the node tries
		return 1 << 62
	}
	return free - MinDiskFree
}

// MakeRoom deletes files that nothing keeps until size bytes may be written, and returns FreeDisk.
func (rp *Replica) MakeRoom(ctx context.Context, size int64) (free int64) {
	for _, giveWay := range rp.GiveWay {
		if rp.FreeDisk() < size {
			giveWay(ctx, size)
		}
	}
	return rp.FreeDisk()
}
