package system

import (
	"os"
	"path/filepath"
	"time"

	"redflag/internal/base/durable"
)

// maxSnapState bounds snapd's state file, in bytes.
const maxSnapState = 64 << 20

// snapState is the part of snapd's state that "snap refresh --hold" sets: a time, or "forever".
type snapState struct {
	Data struct {
		Config struct {
			Core struct {
				Refresh struct {
					Hold string `json:"hold"`
				} `json:"refresh"`
			} `json:"core"`
		} `json:"config"`
	} `json:"data"`
}

// SnapsUpdate reports whether snapd updates snaps by itself. It reads files, because a question could start snapd.
func (s *System) SnapsUpdate() bool {
	snaps, _ := filepath.Glob(s.Path("var/lib/snapd/snaps/*.snap"))    // the pattern is valid
	unit, _ := os.Readlink(s.Path("etc/systemd/system/snapd.service")) // it is a link if the service is masked
	if len(snaps) == 0 || !s.Exists("usr/bin/snap") || unit == os.DevNull {
		return false
	}
	var state snapState
	if durable.ReadJSON(s.Path("var/lib/snapd/state.json"), maxSnapState, &state) != nil {
		return true
	}
	hold := state.Data.Config.Core.Refresh.Hold
	until, _ := time.Parse(time.RFC3339, hold) // zero for any other value
	return hold != "forever" && until.Before(time.Now())
}
