package images

import (
	"context"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"redflag/api"
)

const (
	probeWait  = 5 * time.Second // the agent looks for its address each second
	engineWait = 10 * time.Second
	probeTick  = 200 * time.Millisecond
)

// Probe sends the first request of each pull to the agent's registry, until that answers.
func Probe(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	return repeat(ctx, func() error { return probe(ctx, addr) })
}

// Confirm asks an engine whether it has the agent as a mirror: it may read other files than the
// usual ones. An engine that cannot tell, or does not run, passes.
func Confirm(ctx context.Context, engine Engine, addr string) error {
	format := map[Engine]string{Docker: "{{json .RegistryConfig.Mirrors}}", Podman: "{{json .Registries}}"}[engine]
	if format == "" || engine == Docker && runningDocker() == nil {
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

// repeat calls try until that succeeds or ctx ends, and returns its last error.
func repeat(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(probeTick):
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
