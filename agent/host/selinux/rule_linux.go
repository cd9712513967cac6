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

// AddRules makes the label of [LabelPrograms] the policy's default for dirs, so that a relabel keeps it. The rules are
// the policy module redflag, because semodule comes with every policy and semanage does not. An administrator's own
// rule overrides them. AddRules needs root outside the agent's sandbox, and can take a minute if a rule is new.
func AddRules(ctx context.Context, s *system.System, dirs ...string) error {
	semodule := s.Program("semodule")
	if !isEnabled(s) || semodule == "" {
		return nil
	}
	var rules bytes.Buffer
	installed := true
	for _, dir := range dirs {
		pattern := patternFor(dir)
		installed = installed && hasRule(s, pattern)
		fmt.Fprintf(&rules, "(filecon \"%s\" any (system_u object_r %s ((s0) (s0))))\n", pattern, programType)
	}
	if installed {
		return nil
	}
	work, err := os.MkdirTemp("", "redflag-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	module := filepath.Join(work, "redflag.cil")
	if err := os.WriteFile(module, rules.Bytes(), 0o644); err != nil {
		return err
	}
	if out, err := exec.CommandContext(context.WithoutCancel(ctx), semodule, "--install", module).CombinedOutput(); err != nil {
		return fmt.Errorf("install the SELinux module redflag: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// patternFor returns the pattern for a directory and its files. Rules apply to real paths, and dir may not exist yet.
func patternFor(dir string) string {
	if parent, err := filepath.EvalSymlinks(filepath.Dir(dir)); err == nil {
		dir = filepath.Join(parent, filepath.Base(dir))
	}
	return regexp.QuoteMeta(dir) + "(/.*)?"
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
