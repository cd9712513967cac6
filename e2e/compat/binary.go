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
func BuildAsRecorded(ctx context.Context, dir string, shift time.Duration, machine string) (string, error) {
	identity, err := insertCode(ctx, dir, Edit{"redflag/agent/cluster/identity", "machine.go", "func MachineID() string {", fmt.Sprintf("return %q", machine)})
	if err != nil {
		return "", err
	}
	return link(ctx, dir, identity, ClockEdit(fmt.Sprintf("sec += %d", shift/time.Second)))
}

// Edit inserts Code after the text After in one file of a package.
type Edit struct{ Package, File, After, Code string }

// ClockEdit makes time.Now run statements that change its variable sec. Linux has no namespace for the wall clock, and
// the product must have no switch for it.
func ClockEdit(statements string) Edit {
	return Edit{"time", "time.go", "sec, nsec, mono := runtimeNow()", "; " + statements}
}

// BuildEdited builds today's binary in dir with one edit for each of some packages, and returns its path. All other
// packages come from the build cache; go build would recompile them, which takes minutes. The linker accepts that only
// if the exports stay the same: add no line, import or function, and edit no function that is inlined.
func BuildEdited(ctx context.Context, dir string, edits ...Edit) (string, error) {
	return link(ctx, dir, "", edits...)
}

// link is BuildEdited with an optional overlay, whose importers are recompiled.
func link(ctx context.Context, dir, overlay string, edits ...Edit) (string, error) {
	const packageFile = "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}"
	packages, err := output(goCommand(ctx, "list", "-overlay="+overlay, "-deps", "-export", "-f", packageFile, "redflag/cmd/redflag"))
	if err != nil {
		return "", err
	}
	_, main, _ := strings.Cut(packages, "/cmd/redflag=") // the last line
	lines := []string{packages}                          // the last line for a package counts
	for _, edit := range edits {
		edited, err := insertCode(ctx, dir, edit)
		if err != nil {
			return "", err
		}
		list := goCommand(ctx, "list", "-overlay", edited, "-export", "-f", packageFile, edit.Package)
		if !strings.HasPrefix(edit.Package, "redflag/") {
			// go edits nothing in its module cache, where a downloaded Go has its standard library. That needs no module.
			list.Dir = dir
			list.Env = append(list.Env, "GOMODCACHE="+filepath.Join(dir, "no-modules"))
		}
		line, err := output(list)
		if err != nil {
			return "", err
		}
		lines = append(lines, line)
	}
	config, binary := filepath.Join(dir, "importcfg"), filepath.Join(dir, "redflag")
	if err := os.WriteFile(config, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return "", err
	}
	_, err = output(goCommand(ctx, "tool", "link", "-s", "-w", "-importcfg", config, "-o", binary, main))
	return binary, err
}

// insertCode writes a file for go's -overlay flag to dir, and returns its path.
func insertCode(ctx context.Context, dir string, edit Edit) (string, error) {
	original, err := output(goCommand(ctx, "list", "-f", "{{.Dir}}/"+edit.File, edit.Package))
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(original)
	if err != nil {
		return "", err
	}
	before, after, ok := strings.Cut(string(source), edit.After)
	if !ok {
		return "", fmt.Errorf("%s lacks the line %q", original, edit.After)
	}
	changed := filepath.Join(dir, edit.File)
	overlay := changed + ".json"
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	return overlay, errors.Join(err, os.WriteFile(changed, []byte(before+edit.After+edit.Code+after), 0o600), os.WriteFile(overlay, replace, 0o600))
}

func goCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	return cmd
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w: %s", cmd.Args[1], err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
