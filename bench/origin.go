package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
)

// cleanCommit returns the commit that is measured, or an error if the checkout differs from it. The files that
// bench writes do not count, whether they are committed or not.
func cleanCommit(ctx context.Context) (string, error) {
	git := func(args ...string) (string, error) {
		return output(ctx, "git", append(args, "--", ".", ":!"+resultsFile, ":!"+pageFile, ":!"+chart{id: "*"}.path())...)
	}
	changes, err := git("status", "--porcelain")
	if err != nil {
		return "", err
	}
	if changes != "" {
		return "", fmt.Errorf("figures are recorded only from a commit; commit or stash these changes:\n%s", changes)
	}
	return git("log", "-1", "--abbrev=8", "--format=%h")
}

// machine describes the machine for the page.
func machine() string {
	model := "unknown processor"
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if name, ok := strings.CutPrefix(line, "model name"); ok {
				model = strings.TrimSpace(strings.TrimLeft(name, "\t :"))
				break
			}
		}
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d × %s, Linux %s, %s", runtime.NumCPU(), model, strings.TrimSpace(string(kernel)), runtime.Version())
}

func output(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}
