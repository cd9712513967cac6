package dnf

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/fetch/local"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/repomd"
)

const (
	// actionsConfig belongs to the plugin of dnf 5 that starts programs; see libdnf5-actions(8).
	actionsConfig = "etc/dnf/libdnf5-plugins/actions.conf"
	actionFile    = "etc/dnf/libdnf5-plugins/actions.d/redflag.actions"
	actionCommand = "dnf5-action"
	actionText    = `# dnf starts this once it has a plan. Written by "redflag agent packages enable".
goal_resolved:::mode=json enabled=host-only:%s ` + actionCommand + ` --socket %s
`
)

func (m *Manager) writeAction(binary, socket string) error {
	path := m.Path(actionFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	word := strings.NewReplacer(`\`, `\\`, " ", `\ `, "$", `\$`).Replace
	return durable.WriteFile(path, fmt.Appendf(nil, actionText, word(binary), word(socket)), 0o644)
}

// Action is the packages.Plugin of dnf 5.
type Action struct{ *Manager }

// PluginCommand implements packages.Plugin.
func (Action) PluginCommand() string { return actionCommand }

// RunPlugin puts the packages of dnf's plan into its cache. It stops dnf if one does not fit into the site's allowance.
// After any other error dnf fetches what is missing, so that only goes to dnf's log.
func (a Action) RunPlugin(ctx context.Context, socket string, from io.Reader, to io.Writer) error {
	ctx = api.WithCorrelation(ctx, "") // one ID for all files
	dnf := &session{in: json.NewDecoder(io.LimitReader(from, maxRequest)), out: json.NewEncoder(to)}
	switch err := a.fill(ctx, dnf, local.New(socket)); {
	case local.IsHeld(err):
		return dnf.out.Encode(question{Op: "stop", Args: args{"message": "RedFlag: " + local.WhyHeld(err.Error())}})
	case err != nil:
		dnf.ask(question{Op: "log", Args: args{"level": "INFO", "message": "redflag: " + err.Error()}})
	}
	return dnf.err
}

func (a Action) fill(ctx context.Context, dnf *session, agent *local.Agent) error {
	if !a.downloads(os.Getppid()) {
		return nil
	}
	if dnf.option("assumeno") != "0" || dnf.option("cacheonly") == "all" { // the action runs before dnf asks its question
		return nil
	}
	plan := dnf.ask(question{Op: "get", Domain: "trans_packages", Args: args{
		"output": []string{"repo_id", "location"}, "filters": []args{{"key": "direction", "value": "IN"}},
	}}).Packages
	if len(plan) == 0 {
		return nil
	}
	if _, err := agent.Limit(ctx); err != nil {
		return err
	}
	wanted := map[string]map[string]bool{} // the locations, by repository
	for _, p := range plan {
		if wanted[p.Repository] == nil {
			wanted[p.Repository] = map[string]bool{}
		}
		wanted[p.Repository][p.Location] = true
	}
	folders := dnf5.folders
	folders.Mirrors = dnf.option("cachedir")
	var caches []rpm.Cache
	for _, r := range rpm.Repositories(ctx, a.System, folders) {
		primary := newestPrimary(folders.Mirrors, r.ID) // dnf tells neither its directory nor the hash of a package
		if primary == "" || wanted[r.ID] == nil {
			continue
		}
		lists := filepath.Dir(primary)
		caches = append(caches, rpm.Cache{Repository: r, Lists: lists, Wants: func(p *repomd.Package) string {
			if !wanted[r.ID][p.Path] {
				return ""
			}
			return filepath.Join(filepath.Dir(lists), "packages", p.File.Name())
		}})
	}
	return rpm.Fill(ctx, agent, caches)
}

// session asks dnf questions. It keeps its first error, and has empty answers after it.
type session struct {
	in  *json.Decoder
	out *json.Encoder
	err error
}

type args map[string]any

type question struct {
	Op     string `json:"op"`
	Domain string `json:"domain,omitempty"`
	Args   args   `json:"args"`
}

type answer struct {
	Options []struct {
		Value string `json:"value"`
	} `json:"keys_val"`
	Packages []struct {
		Repository string `json:"repo_id"`
		Location   string `json:"location"`
	} `json:"trans_packages"`
}

func (s *session) ask(q question) answer {
	var reply struct {
		Return answer `json:"return"`
	}
	if s.err == nil {
		s.err = s.out.Encode(q)
	}
	if s.err == nil {
		s.err = s.in.Decode(&reply)
	}
	return reply.Return
}

// option returns a value of dnf's configuration, or "".
func (s *session) option(key string) string {
	if found := s.ask(question{Op: "get", Domain: "conf", Args: args{"key": key}}).Options; len(found) > 0 {
		return found[0].Value
	}
	return ""
}
