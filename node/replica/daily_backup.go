package replica

import (
	"errors"
	"io/fs"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

const dailyBackupFile = "daily-backup.json"

// DailyBackup is the last report of the daily backup on this node's host. It is not replicated.
// Without File and Error, the backup is set up and has not run yet.
type DailyBackup struct {
	At    time.Time `json:"at"`
	File  string    `json:"file,omitempty"`
	Error string    `json:"error,omitempty"`
	// NoPayloads says that the disk had no room for them.
	NoPayloads bool `json:"no_payloads,omitempty"`
}

// DailyBackup returns the last report, which is zero on a host without a daily backup.
func (s Self) DailyBackup() (report DailyBackup, err error) {
	err = durable.ReadJSON(s.Path(dailyBackupFile), api.MaxBody, &report)
	if errors.Is(err, fs.ErrNotExist) {
		return report, nil
	}
	return report, err
}

// SaveDailyBackup replaces the last report.
func (s Self) SaveDailyBackup(report DailyBackup) error {
	return durable.WriteJSON(s.Path(dailyBackupFile), report)
}
