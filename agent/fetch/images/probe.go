package images

import (
	"context"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	probeWait  = 5 * time.Second // the agent checks for its listen address every second
	engineWait = 10 * time.Second
	probeTick  = 200 * time.Millisecond
)

// Probe sends the agent's registry the request that starts every pull, and retries until it gets an answer.
func Probe(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	return repeat(ctx, func() error { return probe(ctx, addr) })
}

// Confirm asks an engine whether it uses the agent as a mirror, because the engine may read its configuration
// from unusual files. The check passes if the engine cannot tell or is not running.
func Confirm(ctx context.Context, engine Engine, addr string) error {
	format := map[Engine]string{Docker: "{{json .RegistryConfig.Mirrors}}", Podman: "{{json .Registries}}"}[engine]
	if format == "" || engine == Docker && runningDocker("/") == nil {
		return nil
	}
	ask, cancel := context.WithTimeout(ctx, engineWait)
	defer cancel()
	reload, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	return repeat(reload, func() error {
		if out, err := exec.CommandContext(ask, string(engine), "info", "--format", format).Output(); err == nil && !strings.Contains(string(out), addr) {
			return api.Errorf(api.CodeConflict, "%s is configured, but %[1]s info does not list the mirror %s", engine, addr).
				WithHint("does it read another file, such as one in ~/.config or that of --config-file? --dry-run after disable shows what to add there")
		}
		return nil
	})
}

// repeat calls try until it succeeds or ctx ends, and returns the last error.
func repeat(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if !backoff.Sleep(ctx, probeTick) {
			return err
		}
	}
}

func probe(ctx context.Context, addr string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v2/", nil)
	if err != nil {
		return err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // without a proxy
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Docker-Distribution-Api-Version") == "" {
		return api.Errorf(api.CodeConflict, "another program answers there").WithHint("choose another port with --listen")
	}
	return nil
}
