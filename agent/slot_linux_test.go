package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/holds"
	"redflag/agent/journal"
	"redflag/internal/base/durable"
)

// The real RAUC is in e2e/platforms. This one has always booted slot A.
const rauc = `#!/bin/sh
test "$2" != mark-good || echo >>"${0%/*}/marks"
echo "RAUC_SYSTEM_SLOTS='A B'"; echo "RAUC_SLOT_STATE_1='booted'"
`

func TestWhenTheSlotIsMarked(t *testing.T) {
	for name, tc := range map[string]struct {
		upgraded bool
		record   slotRecord
		boots    string
		marks    int
	}{
		"once in each boot":         {boots: "112", marks: 2},
		"under another updater":     {upgraded: true, boots: "12"},
		"a rollback has failed":     {record: slotRecord{Wanted: "B"}, boots: "12"},
		"the bootloader has left B": {record: slotRecord{Wanted: "A"}, boots: "1", marks: 1},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "rauc"), []byte(rauc), 0o700))
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		require.NoError(t, durable.WriteJSON(filepath.Join(dir, fileSlots), tc.record))
		commands, err := journal.Open(filepath.Join(dir, "journal.db"))
		require.NoError(t, err)
		a := &Agent{cfg: Config{DataDir: dir, BootIDFile: filepath.Join(dir, "boot")}, log: hclog.NewNullLogger()}
		for i, boot := range tc.boots {
			require.NoError(t, os.WriteFile(a.cfg.BootIDFile, []byte(string(boot)), 0o600))
			var p parts
			require.NoError(t, a.addMarkGood(commands, tc.upgraded || i > 0, &p))
			require.NoError(t, holds.Of(dir).MakeFolders())
			require.NoError(t, p.run(t.Context()))
		}
		marks, _ := os.ReadFile(filepath.Join(dir, "marks"))
		require.Equal(t, tc.marks, strings.Count(string(marks), "\n"), name)
		require.NoError(t, commands.Close())
	}
}
