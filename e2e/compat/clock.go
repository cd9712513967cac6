package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// readsClock is the line of time.Now that reads the system's clock.
const readsClock = "sec, nsec, mono := runtimeNow()"

// BuildShifted builds today's binary in dir, with a clock that is ahead by shift, and returns its path.
// Recorded data ages: tokens and signatures expire, and history is trimmed. Only on the day of the
// recording can every value be compared.
//
// Linux has no namespace for the wall clock, and the product must have no switch for it. So the binary
// is linked with a changed package time. That exports the same as the original, and all other packages
// come from the build cache; go build would compile them again, for minutes.
func BuildShifted(ctx context.Context, dir string, shift time.Duration) (string, error) {
	shifted, err := compileShiftedTime(ctx, dir, shift)
	if err != nil {
		return "", err
	}
	packages, err := goCommand(ctx, "list", "-deps", "-export", "-f", "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}", "redflag/cmd/redflag")
	if err != nil {
		return "", err
	}
	_, main, _ := strings.Cut(packages, "/cmd/redflag=") // the last line
	config, binary := filepath.Join(dir, "importcfg"), filepath.Join(dir, "redflag")
	if err := os.WriteFile(config, []byte(packages+"\npackagefile time="+shifted+"\n"), 0o600); err != nil {
		return "", err
	}
	_, err = goCommand(ctx, "tool", "link", "-s", "-w", "-importcfg", config, "-o", binary, main)
	return binary, err
}

// compileShiftedTime returns the archive of a package time whose Now is ahead by shift.
func compileShiftedTime(ctx context.Context, dir string, shift time.Duration) (string, error) {
	original, err := goCommand(ctx, "list", "-f", "{{.Dir}}/time.go", "time")
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	before, after, ok := bytes.Cut(source, []byte(readsClock))
	if !ok {
		return "", fmt.Errorf("%s of this version of Go lacks the line %q", original, readsClock)
	}
	source = fmt.Appendf(nil, "%s%s; sec += %d%s", before, readsClock, shift/time.Second, after)
	changed, overlay := filepath.Join(dir, "time.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	if err := errors.Join(err, os.WriteFile(changed, source, 0o600), os.WriteFile(overlay, replace, 0o600)); err != nil {
		return "", err
	}
	return goCommand(ctx, "list", "-overlay", overlay, "-export", "-f", "{{.Export}}", "time")
}

func goCommand(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w: %s", args[0], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
