package selinux

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/agent/host/system"
	"redflag/internal/testing/tier"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o755))
}

func machineWithSELinux(t *testing.T) *system.System {
	t.Helper()
	s := &system.System{Root: t.TempDir()}
	write(t, s.Path("sys/fs/selinux/enforce"), "1")
	return s
}

func TestOnlyInheritedLabelsBecomeThoseOfPrograms(t *testing.T) {
	tier.Root(t)
	const (
		inherited = "system_u:object_r:var_lib_t:s0\x00"
		program   = "system_u:object_r:bin_t:s0\x00"
		volume    = "system_u:object_r:container_file_t:s0:c1,c2\x00"
		website   = "system_u:object_r:httpd_sys_content_t:s0\x00"
	)
	type labels = map[string]string
	plain := labels{".": inherited, "app": inherited, "app/run": inherited, "app/data": volume, "current": inherited, "../key": inherited}
	chosen := labels{".": website, "app/run": inherited}
	for name, c := range map[string]struct {
		machine       *system.System
		before, after labels
	}{
		"by default": {
			machineWithSELinux(t), plain,
			labels{".": program, "app": program, "app/run": program, "app/data": volume, "current": program, "../key": inherited},
		},
		"the administrator's label": {machineWithSELinux(t), chosen, chosen},
		"SELinux is off":            {&system.System{Root: t.TempDir()}, plain, plain},
	} {
		t.Run(name, func(t *testing.T) {
			dir := c.machine.Path("artifacts")
			for _, file := range []string{"app/run", "app/data", "../key"} {
				write(t, filepath.Join(dir, file), "")
			}
			require.NoError(t, os.Symlink("../key", filepath.Join(dir, "current")))
			for file, label := range c.before {
				if err := unix.Lsetxattr(filepath.Join(dir, file), labelAttribute, []byte(label), 0); err != nil {
					tier.Missing(t, "this file system cannot store SELinux labels")
				}
			}
			require.NoError(t, LabelPrograms(c.machine, dir))
			for file, label := range c.after {
				value := make([]byte, maxLabel)
				n, err := unix.Lgetxattr(filepath.Join(dir, file), labelAttribute, value)
				require.NoError(t, err)
				require.Equal(t, label, string(value[:n]), file)
			}
		})
	}
}

// The real semodule builds a policy below the machine's root, and matchpathcon says what a relabel would do.
func TestRelabelKeepsTheLabelOfPrograms(t *testing.T) {
	tier.Root(t)
	tier.Programs(t, "semodule", "matchpathcon")
	s := machineWithSELinux(t)
	require.NoError(t, os.MkdirAll(s.Path("var/lib/selinux"), 0o755))
	write(t, s.Path("etc/selinux/semanage.conf"), "module-store = direct\ndisable-genhomedircon = true\n")
	write(t, s.Path("usr/sbin/semodule"), "#!/bin/sh\nexec semodule --noreload --store targeted --path "+s.Root+` "$@"`)
	out, err := exec.CommandContext(t.Context(), s.Program("semodule"), "--install", "testdata/base.cil").CombinedOutput()
	require.NoError(t, err, string(out))

	const dir, downloads = "/srv/red+flag/artifacts", "/srv/red+flag/swarm"
	require.NoError(t, AddRules(t.Context(), s, dir, downloads))
	for path, want := range map[string]string{
		dir: "bin_t", dir + "/app/versions/1/app": "bin_t", downloads + "/1/link": "bin_t", dir + "/../identity": "var_lib_t", dir + "2": "var_lib_t",
	} {
		out, err := exec.CommandContext(t.Context(), "matchpathcon", "-N", "-n", "-f", s.Path("etc/selinux/targeted/contexts/files/file_contexts"), filepath.Clean(path)).CombinedOutput()
		require.NoError(t, err, string(out))
		require.Equal(t, "system_u:object_r:"+want+":s0\n", string(out), path)
	}

	write(t, s.Program("semodule"), "#!/bin/sh\nexit 1")
	require.NoError(t, AddRules(t.Context(), s, dir, downloads), "a later start does not build the policy again")
	require.Error(t, AddRules(t.Context(), s, dir, "/srv/other/artifacts"))
}
