package agent

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/holds"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/slots"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// fileSlots holds the slotRecord.
const fileSlots = "slots.json"

// slotRecord is what the agent of a RAUC device remembers about its slots.
type slotRecord struct {
	// Foreign says that the device managed its slots before its agent could mark them, and that RedFlag has
	// installed no bundle since.
	Foreign bool `json:"foreign,omitempty"`
	// Boot is the last boot whose slot was marked good. An administrator may have marked it bad since.
	Boot string `json:"boot,omitempty"`
	// Wanted is the slot to which a rollback could not return. The other one has failed its install.
	Wanted string `json:"wanted,omitempty"`
}

// slotMarker marks the booted slot of a RAUC device as good, because the bootloader uses up an attempt with every boot.
type slotMarker struct {
	slotRecord
	file string
	rauc *slots.RAUC
	log  hclog.Logger
}

// addMarkGood adds the part that marks the slot. Only an enrolled agent gets here: one without an identity may be in a
// new system that has failed to mount the data directory, and the bootloader has to leave that system. ranBefore
// says whether an agent has run here before.
func (a *Agent) addMarkGood(commands *journal.Journal, ranBefore bool, p *parts) error {
	if a.cfg.NoMarkGood || !slots.HasRAUC() {
		return nil
	}
	m := &slotMarker{file: filepath.Join(a.cfg.DataDir, fileSlots), rauc: &slots.RAUC{Timeout: time.Minute}, log: a.log}
	_ = durable.ReadJSON(m.file, 1<<10, &m.slotRecord) // it is missing at first
	// The agents that mark no slot have no folder for holds either.
	foreign := (m.Foreign || (ranBefore && holds.Of(a.cfg.DataDir).Check() != nil)) && !hasInstalledBundle(a.cfg.DataDir)
	if foreign != m.Foreign {
		m.Foreign = foreign
		m.save()
	}
	if foreign {
		return nil
	}
	boot, _ := (&install.Host{BootIDFile: a.cfg.BootIDFile}).BootID() // without one, each start marks
	trials, err := openTrials(commands)
	p.loops = append(p.loops, func(ctx context.Context) error {
		for _, id := range trials {
			e, err := awaitTrial(ctx, commands, id)
			if err != nil || ctx.Err() != nil {
				return err
			}
			m.noteTrial(e)
		}
		if boot == "" || boot != m.Boot {
			m.markGood(ctx, boot)
		}
		return nil
	})
	return err
}

// SlotRecord returns the file which shows that the agent marks the booted slot of a RAUC device as good, or "" if it does not.
func SlotRecord(dataDir string) string {
	path := filepath.Join(dataDir, fileSlots)
	var record slotRecord
	if durable.ReadJSON(path, 1<<10, &record) != nil || record.Foreign {
		return ""
	}
	return path
}

// hasInstalledBundle reports whether the current version of an artifact is a RAUC bundle.
func hasInstalledBundle(dataDir string) bool {
	store := &versions.Store{Dir: filepath.Join(dataDir, dirArtifacts)}
	installed, _ := store.Installed() // a new agent has no store yet
	return slices.ContainsFunc(installed, func(in api.Installed) bool {
		r, err := store.Current(in.Name)
		return err == nil && r != nil && r.Install.Kind() == api.InstallRAUC
	})
}

func (m *slotMarker) save() {
	if err := durable.WriteJSON(m.file, m.slotRecord); err != nil {
		m.log.Warn("state of the slots not recorded", telemetry.KeyError, err)
	}
}

// openTrials returns the unfinished commands that may have booted a new system. An update module may call RAUC too.
func openTrials(commands *journal.Journal) (ids []string, err error) {
	held, err := commands.Held()
	for _, id := range held {
		e, err := commands.Get(id)
		if err != nil {
			return nil, err
		}
		if e == nil || !e.Install.Begun() {
			continue
		}
		if kind := e.Install.New.Install.Kind(); kind == api.InstallRAUC || kind == api.InstallModule {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// awaitTrial waits for the end of a command. The entry is nil if the command was dropped, or if ctx ends first.
func awaitTrial(ctx context.Context, commands *journal.Journal, id string) (e *journal.Entry, err error) {
	for backoff.Sleep(ctx, time.Second) {
		if e, err = commands.Get(id); err != nil || e == nil || e.Final != nil {
			return e, err
		}
	}
	return nil, nil //nolint:nilnil // documented
}

// noteTrial remembers whether the install of a system image has left the device in a slot that has failed.
func (m *slotMarker) noteTrial(e *journal.Entry) {
	if e == nil || e.Install == nil || e.Install.Origin == nil {
		return
	}
	if e.Install.Cause == nil {
		m.Wanted = ""
	} else if e.Install.Stuck != "" {
		m.Wanted = e.Install.Origin.Slot
	}
	m.save()
}

// markGood tries until it succeeds: RAUC's service may start after the agent, or be busy.
func (m *slotMarker) markGood(ctx context.Context, boot string) {
	const warnAt = 5 // tries
	wait := backoff.Backoff{Base: time.Second, Limit: time.Hour}
	for try := 1; ; try++ {
		err := m.mark(ctx, boot)
		if err == nil {
			return
		}
		if try == warnAt {
			m.log.Warn("booted slot not marked good, so a reboot may start the other one; check rauc status, or set no-mark-good", telemetry.KeyError, err)
		}
		if !backoff.Sleep(ctx, wait.Next()) {
			return
		}
	}
}

func (m *slotMarker) mark(ctx context.Context, boot string) error {
	if m.Wanted != "" {
		now, err := m.rauc.Origin(ctx)
		if err != nil {
			return err
		}
		if now.Slot != m.Wanted {
			m.log.Warn("booted slot not marked good: its install and its rollback have failed", "slot", now.Slot)
			return nil
		}
	}
	if err := m.rauc.Confirm(ctx); err != nil {
		return err
	}
	m.log.Info("booted slot marked good")
	m.Boot, m.Wanted = boot, ""
	m.save()
	return nil
}
