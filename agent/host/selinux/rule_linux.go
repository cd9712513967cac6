package selinux

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"redflag/agent/host/system"
	"redflag/internal/base/durable"
)

// maxContexts bounds a policy's list of file contexts, in bytes. Fedora's has 0.4 MB.
const maxContexts = 16 << 20

// AddRule makes the label of [LabelPrograms] the policy's default for dir, so that a relabel keeps it. The rule is the
// policy module redflag, because semodule comes with every policy and semanage does not. An administrator's own rule
// for dir overrides it. AddRule needs root outside the agent's sandbox, and can take a minute if the rule is new.
func AddRule(ctx context.Context, s *system.System, dir string) error {
	semodule := s.Program("semodule")
	if !isEnabled(s) || semodule == "" {
		return nil
	}
	if parent, err := filepath.EvalSymlinks(filepath.Dir(dir)); err == nil { // rules apply to real paths
		dir = filepath.Join(parent, filepath.Base(dir))
	}
	pattern := regexp.QuoteMeta(dir) + "(/.*)?"
	if hasRule(s, pattern) {
		return nil
	}
	work, err := os.MkdirTemp("", "redflag-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	module := filepath.Join(work, "redflag.cil")
	rule := `(filecon "` + pattern + `" any (system_u object_r ` + programType + " ((s0) (s0))))\n"
	if err := os.WriteFile(module, []byte(rule), 0o644); err != nil {
		return err
	}
	if out, err := exec.CommandContext(context.WithoutCancel(ctx), semodule, "--install", module).CombinedOutput(); err != nil {
		return fmt.Errorf("add an SELinux rule for %s: %w: %s", dir, err, bytes.TrimSpace(out))
	}
	return nil
}

// hasRule reports whether an installed policy has a rule with the pattern.
func hasRule(s *system.System, pattern string) bool {
	lists, _ := filepath.Glob(s.Path("etc/selinux/*/contexts/files/file_contexts")) // the pattern is correct
	for _, list := range lists {
		rules, err := durable.ReadFile(list, maxContexts)
		if err == nil && bytes.Contains(rules, []byte("\n"+pattern+"\t")) {
			return true
		}
	}
	return false
}
