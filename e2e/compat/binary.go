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

// BuildAsRecorded builds today's binary in dir as if it ran when and where data was recorded, and
// returns its path. Its clock is ahead by shift, because recorded data ages: tokens and signatures
// expire, and history is trimmed. Its agents report machine as their api.Agent.Machine,
// because nodes refuse an agent's data on any other machine.
//
// Linux has no namespace for the wall clock, and the product must have no switch for it. So the binary
// is linked with a modified package time. Its exports match the original's, so all other packages can
// come from the build cache; go build would recompile them, which takes minutes.
func BuildAsRecorded(ctx context.Context, dir string, shift time.Duration, machine string) (string, error) {
	clock, err := insertCode(ctx, dir, "time", "time.go", "sec, nsec, mono := runtimeNow()", fmt.Sprintf("; sec += %d", shift/time.Second))
	if err != nil {
		return "", err
	}
	shifted, err := goCommand(ctx, "list", "-overlay", clock, "-export", "-f", "{{.Export}}", "time")
	if err != nil {
		return "", err
	}
	identity, err := insertCode(ctx, dir, "redflag/agent/identity", "machine.go", "func MachineID() string {", fmt.Sprintf("return %q", machine))
	if err != nil {
		return "", err
	}
	packages, err := goCommand(ctx, "list", "-overlay", identity, "-deps", "-export", "-f", "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}", "redflag/cmd/redflag")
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

// insertCode writes a file for go's -overlay flag to dir, and returns its path. The overlay appends code
// to a line in one file of a package.
func insertCode(ctx context.Context, dir, pkg, file, line, code string) (string, error) {
	original, err := goCommand(ctx, "list", "-f", "{{.Dir}}/"+file, pkg)
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	before, after, ok := strings.Cut(string(source), line)
	if !ok {
		return "", fmt.Errorf("%s lacks the line %q", original, line)
	}
	changed := filepath.Join(dir, file)
	overlay := changed + ".json"
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	return overlay, errors.Join(err, os.WriteFile(changed, []byte(before+line+code+after), 0o600), os.WriteFile(overlay, replace, 0o600))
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
