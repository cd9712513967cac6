//go:build linux

package rollouts

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/containers/compose/composetest"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

const (
	// versionsSeen is the file in which a machine lists the versions that it has had.
	versionsSeen = "/root/versions-seen"
	artifactsDir = "/var/lib/redflag-agent/artifacts/"
)

func (f *fleet) hasSeen(agent, version string) bool {
	return slices.Contains(strings.Split(f.roots[agent].Read(versionsSeen), "\n"), version)
}

// directory returns a new directory with these files, which are executable.
func (f *fleet) directory(files map[string]string) string {
	dir := f.T.TempDir()
	for name, content := range files {
		require.NoError(f.T, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755))
	}
	return dir
}

// badSoftware is a payload that puts its version into the file at path. Its check passes only for version 1.
func badSoftware(f *fleet, path string, pack func(r *harness.PrivateRoot, version string) string, installType string) *badChange {
	r := f.startRoots()
	check := fmt.Sprintf("command:v=$(cat %s); echo $v >>%s; test $v = 1", path, versionsSeen)
	publish := func(version string) {
		r.Publish(pack(r, version), f.name, version, "--type", installType, "--check", check, "--check-within", "1s")
	}
	publish("1")
	f.installFirst(f.name)
	return &badChange{
		kind: api.KindInstall, artifact: f.name, publish: publish, wasTouched: f.hasSeen,
		runsOld: func(agent string) bool {
			version, _ := f.roots[agent].Sh("cat " + path)
			return version == "1"
		},
	}
}

func badFile(f *fleet) *badChange {
	return badSoftware(f, artifactsDir+f.name+"/current/payload.bin", (*harness.PrivateRoot).Payload, "file")
}

func badArchive(f *fleet) *badChange {
	pack := func(_ *harness.PrivateRoot, version string) string {
		return f.directory(map[string]string{"version": version})
	}
	return badSoftware(f, artifactsDir+f.name+"/current/version", pack, "archive")
}

func badDeb(f *fleet) *badChange {
	pack := func(r *harness.PrivateRoot, version string) string {
		return r.Pack(harness.Deb{Name: "app", Version: version})
	}
	return badSoftware(f, "/usr/share/app/version", pack, "deb")
}

func badScript(f *fleet) *badChange {
	pack := func(*harness.PrivateRoot, string) string {
		return f.directory(map[string]string{
			"install":  "#!/bin/sh\necho $REDFLAG_VERSION >/etc/app-version\n",
			"rollback": "#!/bin/sh\necho $REDFLAG_PREVIOUS >/etc/app-version\n",
		})
	}
	return badSoftware(f, "/etc/app-version", pack, "exec")
}

// badPatchSet checks a port that its package does not open, because a policy's key may not sign a command.
func badPatchSet(f *fleet) *badChange {
	r := f.startRoots()
	source := harness.NewPatchSource(f.T, r)
	source.Release("1", harness.Deb{Name: "web"})
	for _, machine := range f.roots {
		source.Use(machine)
		machine.Must("apt-get -q update && apt-get -qy install web")
	}
	check := "tcp:" + testport.Addr(f.T)
	offer := func(version string) {
		source.Release(version, harness.Deb{Name: "web", Postinst: "echo " + version + " >>" + versionsSeen})
		for _, machine := range f.roots {
			machine.Must("apt-get -q update")
		}
	}
	return &badChange{
		kind: api.KindInstall, artifact: api.PatchesArtifact, wasTouched: f.hasSeen,
		publish: func(version string) {
			offer(version)
			f.Finish("rollout", "create", "--kind", "scan", "--to", f.selector())
			r.Approve(version, "--to", f.selector(), "--check", check, "--check-within", "1s", "--rehearse-within", "0s")
		},
		runPolicy: func(version string) string {
			offer(version)
			policy := fmt.Sprintf("when: daily 00:00-24:00 UTC\nto: %s\ncheck: %s\ncheck-within: 1s\n", f.selector(), check)
			var report struct{ Policies []struct{ Set string } }
			f.RunJSON(&report, "patches", "run", "--file", f.directory(map[string]string{"daily.yaml": policy}), "--keys", f.DelegatePatchSets("timer", "*-daily"))
			return report.Policies[0].Set
		},
		runsOld: func(agent string) bool { return f.roots[agent].Dpkg("web") == "1 install ok installed" },
	}
}

// badAgent polls while the old agent tries it, and fails when it is started in that one's place.
func badAgent(f *fleet) *badChange {
	const old = "/usr/local/bin/redflag"
	r := f.startRoots()
	return &badChange{
		kind: api.KindUpdateAgent, artifact: "redflag", wasTouched: f.hasSeen,
		publish: func(version string) {
			program := fmt.Sprintf("#!/bin/sh\necho %s >>%s\ncase \"$*\" in *prove*) exec %s \"$@\" ;; esac\nexit 7\n", version, versionsSeen, old)
			r.Publish(r.Payload(program), "redflag", version, "--type", "self")
		},
		runsOld: func(agent string) bool {
			_, err := f.roots[agent].Sh("test /proc/$(cat /run/agent.pid)/exe -ef " + old)
			return err == nil
		},
	}
}

func badReboot(f *fleet) *badChange {
	f.startRoots("--allow-reboot", "--reboot-command", "/bin/sh /root/reboot")
	for _, machine := range f.roots {
		machine.Write("/root/reboot", "echo reboot >>"+versionsSeen+"; exit 1\n", 0o644)
	}
	return &badChange{kind: api.KindReboot, publish: func(string) {}, wasTouched: func(agent, _ string) bool { return f.hasSeen(agent, "reboot") }}
}

// composeFile takes an image, a directory and a version. The container leaves a file with its machine and version there.
const composeFile = `services:
  web:
    image: %s
    network_mode: none
    stop_signal: SIGKILL
    volumes: ["%s:/seen"]
    labels: {version: "%[3]s"}
    entrypoint: [/busybox, sh, -c, ": >/seen/${REDFLAG_LABEL_machine}-%[3]s; exec /busybox sleep 1d"]
`

// badCompose gives each machine a container engine of its own.
func badCompose(f *fleet) *badChange {
	tier.Programs(f.T, "busybox")
	registry := harness.NewImageRegistry(f.T, nil, testport.Addr(f.T), "")
	var layer bytes.Buffer
	files := tar.NewWriter(&layer)
	require.NoError(f.T, files.AddFS(fstest.MapFS{"busybox": {Mode: 0o755, Data: harness.Must(os.ReadFile(harness.Must(exec.LookPath("busybox"))))}}))
	require.NoError(f.T, files.Close())
	registry.PushLayers("web:latest", layer.Bytes())

	engines, path := map[string]*composetest.Engine{}, os.Getenv("PATH")
	for i := range fleetSize {
		agent := f.name + "-" + strconv.Itoa(i+1)
		engines[agent] = composetest.Start(f.T, harness.PlainHTTP(f.T, registry.Host))
		f.Agent(agent, "eu", f.First, "--label", "machine="+agent)
		f.T.Setenv("PATH", path) // only this agent has the engine's docker command
		f.add(agent, nil)
	}
	seen := f.T.TempDir()
	publish := func(version string) {
		project := f.directory(map[string]string{"compose.yaml": fmt.Sprintf(composeFile, registry.Host+"/web", seen, version)})
		f.Run("publish", project, "--name", f.name, "--version", version, "--type", "compose", "--check", "command:test "+version+" = 1", "--check-within", "1s")
	}
	publish("1")
	f.installFirst(f.name)
	return &badChange{
		kind: api.KindInstall, artifact: f.name, publish: publish,
		wasTouched: func(agent, version string) bool {
			_, err := os.Stat(filepath.Join(seen, agent+"-"+version))
			return err == nil
		},
		runsOld: func(agent string) bool {
			return engines[agent].For(f.T).Podman("ps", "--format", "{{.Labels.version}}") == "1"
		},
	}
}
