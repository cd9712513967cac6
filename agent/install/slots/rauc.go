package slots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/internal/base/backoff"
)

// serviceStart is how long RAUC's service may take to answer after a boot.
const serviceStart = 30 * time.Second

// RAUC installs system images with the program rauc. The device's system.conf defines the slots, the bootloader and
// the keyring.
type RAUC struct {
	// Timeout limits each call, and Out gets its output.
	Timeout time.Duration
	Out     io.Writer
}

// HasRAUC reports whether the machine has RAUC.
func HasRAUC() bool { return requirePrograms("rauc") == nil }

// HasMarkGoodService reports whether rauc-mark-good.service is enabled, which confirms the slot at every boot
// without waiting for health checks.
func HasMarkGoodService(ctx context.Context) bool {
	_, err := process.Ask(ctx, process.Question{Argv: []string{"systemctl", "is-enabled", "rauc-mark-good.service"}})
	return err == nil
}

// Origin returns the running slot.
func (r *RAUC) Origin(ctx context.Context) (*Origin, error) {
	if err := requirePrograms("rauc"); err != nil {
		return nil, err
	}
	booted, _, err := r.status(ctx)
	return &Origin{Slot: booted}, err
}

// Install writes a bundle to the other slot, which RAUC activates.
func (r *RAUC) Install(ctx context.Context, bundle string, from *Origin) error {
	// Mark the running slot as good, so that the bootloader can fall back to it. A failure is not fatal, because a
	// rescue system cannot be marked.
	if err := r.Confirm(ctx); err != nil {
		fmt.Fprintln(r.Out, err)
	}
	if err := r.run(ctx, "install", bundle); err != nil {
		return err
	}
	_, primary, err := r.status(ctx)
	if err == nil && primary == from.Slot {
		return errors.New("RAUC has activated no other slot: the bundle needs an image for a bootable slot, and system.conf must not have activate-installed=false")
	}
	return err
}

// Confirm marks the running slot as good.
func (r *RAUC) Confirm(ctx context.Context) error {
	_, err := process.Ask(ctx, process.Question{Argv: []string{"rauc", "status", "mark-good", "booted"}, Timeout: r.Timeout})
	return err
}

// Restore activates the old slot. Only then does it mark the new one as bad, so that the device
// always has a slot to boot.
func (r *RAUC) Restore(ctx context.Context, to *Origin) error {
	booted, _, err := r.status(ctx)
	if err != nil {
		return err
	}
	if err := r.run(ctx, "status", "mark-active", to.Slot); err != nil || booted == to.Slot {
		return err
	}
	return r.run(ctx, "status", "mark-bad", booted)
}

func (r *RAUC) run(ctx context.Context, args ...string) error {
	return process.Run(ctx, process.Command{Argv: append([]string{"rauc"}, args...), Timeout: r.Timeout, Out: r.Out})
}

// status returns the running slot and the slot that boots next. It waits for RAUC's service to
// start, and to finish any install, which continues even if the agent is killed.
func (r *RAUC) status(ctx context.Context) (booted, primary string, err error) {
	for began := time.Now(); ; {
		// Use the shell format, because RAUC on small systems is often built without JSON output.
		text, err := process.Ask(ctx, process.Question{Argv: []string{"rauc", "status", "--output-format=shell"}, Timeout: r.Timeout})
		if err == nil {
			return parseStatus(text)
		}
		limit := serviceStart
		if strings.Contains(strings.ToLower(err.Error()), "already processing") {
			limit = r.Timeout
		}
		if time.Since(began) > limit || !backoff.Sleep(ctx, time.Second) {
			return "", "", fmt.Errorf("read the status of the slots: %w", err)
		}
	}
}

func parseStatus(text string) (booted, primary string, err error) {
	status := parseVariables(strings.ReplaceAll(text, "'", ""))
	for i, slot := range strings.Fields(status["RAUC_SYSTEM_SLOTS"]) {
		if status["RAUC_SLOT_STATE_"+strconv.Itoa(i+1)] == "booted" {
			return slot, status["RAUC_BOOT_PRIMARY"], nil
		}
	}
	return "", "", errors.New("rauc status names no slot that has booted; add rauc.slot= to the kernel's command line")
}
