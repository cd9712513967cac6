package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"redflag/api"
	"redflag/internal/base/durable"
)

// process is a running Docker daemon.
type process struct {
	pid  int
	args []string
}

// runningDocker returns the Docker daemon of the machine below root; nil if none runs.
func runningDocker(root string) *process {
	for _, file := range []string{"/run/docker.pid", "/var/run/docker.pid"} {
		b, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			continue
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil || pid <= 1 {
			continue
		}
		args, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		if err == nil && bytes.Contains(args, []byte("dockerd")) {
			return &process{pid, strings.Split(string(args), "\x00")}
		}
	}
	return nil
}

// asksForReferrers reports whether the Docker below root asks for the referrers of each image, as it does since 29.1.
func asksForReferrers(root string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), engineWait)
	defer cancel()
	for _, dir := range []string{"usr/local/bin", "usr/bin", "usr/sbin"} {
		out, _ := exec.CommandContext(ctx, filepath.Join(root, dir, "dockerd"), "--version").Output() // it is in one of them at most
		var major, minor int
		if _, err := fmt.Sscanf(string(out), "Docker version %d.%d", &major, &minor); err == nil {
			return slices.Compare([]int{major, minor}, []int{29, 1}) >= 0
		}
	}
	return false
}

// hangUp is SIGHUP, which package syscall does not have on every system.
const hangUp = 1

// reload makes the daemon read its configuration, which interrupts no container.
func (d *process) reload() error {
	p, err := os.FindProcess(d.pid)
	if err != nil {
		return err
	}
	return p.Signal(syscall.Signal(hangUp))
}

// ApplyToDocker makes the changes of a plan for Docker, and has a running daemon take them over.
func (p Plan) ApplyToDocker(ctx context.Context, root string) error {
	docker := runningDocker(root)
	if docker == nil || len(p.Changes) == 0 {
		return p.Apply()
	}
	first := p
	if p.emptied != nil {
		first.Changes = slices.Concat(p.emptied, p.Changes[1:])
	}
	if err := first.Apply(); err != nil {
		return err
	}
	if err := docker.reload(); err != nil || p.emptied == nil {
		return err
	}
	if err := awaitNoMirrors(ctx); err != nil { // the empty list stays, for a daemon that reloads late
		return api.Errorf(api.CodeConflict, "the running Docker may still ask the agent's address for images: %v", err).
			WithHint("restart Docker if docker info lists that mirror")
	}
	return p.Apply()
}

// awaitNoMirrors waits until the running Docker has no mirror.
func awaitNoMirrors(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, engineWait)
	defer cancel()
	return repeat(ctx, func() error {
		out, err := exec.CommandContext(ctx, "docker", "info", "--format", "{{len .RegistryConfig.Mirrors}}").Output()
		if err == nil && strings.TrimSpace(string(out)) != "0" {
			return errors.New("it has not reloaded its configuration")
		}
		return err
	})
}

// insecureRegistries returns the registries and networks that daemon.json or the daemon's flags
// allow without verified TLS.
func insecureRegistries(root string) []string {
	var config struct {
		Entries []string `json:"insecure-registries"`
	}
	_ = durable.ReadJSON(filepath.Join(root, dockerFile), maxConfig, &config) // changeDocker reports a damaged file
	if docker := runningDocker(root); docker != nil {
		for i, arg := range docker.args[1:] {
			if value, joined := strings.CutPrefix(arg, "--insecure-registry="); joined || docker.args[i] == "--insecure-registry" {
				config.Entries = append(config.Entries, value)
			}
		}
	}
	return config.Entries
}

// isInsecure reports whether a registry is on this machine, or among the entries of insecureRegistries.
func isInsecure(entries []string, registry string) bool {
	host := (&url.URL{Host: registry}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback() || slices.ContainsFunc(entries, func(entry string) bool {
		if _, network, err := net.ParseCIDR(entry); err == nil {
			addresses, _ := net.LookupIP(host) //nolint:noctx // the resolver has a timeout; as for Docker, an unknown name is in no network
			return slices.ContainsFunc(addresses, network.Contains)
		}
		return entry == registry || entry == "http://"+registry || entry == "https://"+registry
	})
}
