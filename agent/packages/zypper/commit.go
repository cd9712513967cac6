package zypper

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/fetch/local"
	"redflag/agent/host/system"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

const (
	// answerWithin is how long the plugin may take. zypper ignores plugins that do not answer for
	// 30 seconds, and fetches the packages that are still missing.
	answerWithin = 25 * time.Second
	// maxFrame limits the size of a zypper message in bytes.
	maxFrame = 32 << 20
	// cacheDir holds the files that zypper has fetched from each repository.
	cacheDir = "var/cache/zypp"
)

// PluginCommand implements packages.Plugin.
func (m *Manager) PluginCommand() string { return "zypper-commit" }

// RunPlugin is the plugin: it puts packages into zypper's cache before zypper fetches them. Messages of
// zypper end with a zero byte: a command, headers, an empty line and a body.
func (m *Manager) RunPlugin(ctx context.Context, socket string, from io.Reader, to io.Writer) error {
	ctx = api.WithCorrelation(ctx, "") // one ID for all files
	in := bufio.NewReader(io.LimitReader(from, maxFrame))
	for {
		frame, err := in.ReadString(0)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		command, body, _ := strings.Cut(strings.TrimSuffix(frame, "\x00"), "\n")
		if command == "COMMITBEGIN" {
			if err := fill(ctx, m.System, socket, body); err != nil {
				_, _ = fmt.Fprintln(os.Stderr, err) // zypper logs the error and continues
			}
		}
		if _, err := io.WriteString(to, "ACK\n\n\x00"); err != nil || command == "_DISCONNECT" {
			return err
		}
	}
}

// steps is the body of the message before an installation.
type steps struct {
	List []struct {
		Type     string `json:"type"`
		Solvable struct {
			Name    string      `json:"n"`
			Epoch   json.Number `json:"e"`
			Version string      `json:"v"`
			Release string      `json:"r"`
			Arch    string      `json:"a"`
		} `json:"solvable"`
	} `json:"TransactionStepList"`
}

// wanted returns the packages that zypper is about to install.
func wanted(body string) (map[string]bool, error) {
	var s steps
	if err := json.Unmarshal([]byte(body[max(0, strings.IndexByte(body, '{')):]), &s); err != nil {
		return nil, fmt.Errorf("read the message of zypper: %w", err)
	}
	out := map[string]bool{}
	for _, x := range s.List {
		version := x.Solvable.Version + "-" + x.Solvable.Release
		if x.Solvable.Epoch != "" && x.Solvable.Epoch != "0" {
			version = x.Solvable.Epoch.String() + ":" + version
		}
		if x.Type != "-" {
			out[repomd.Spec(x.Solvable.Name, version, x.Solvable.Arch)] = true
		}
	}
	return out, nil
}

// fill puts the packages of an installation into zypper's cache. It skips those that the agent cannot get in
// time.
func fill(ctx context.Context, s *system.System, socket, body string) error {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	packages, err := wanted(body)
	if err != nil {
		return err
	}
	agent := local.New(socket)
	if _, err := agent.Limit(ctx); err != nil {
		return err
	}
	var caches []rpm.Cache
	for _, r := range rpm.Repositories(ctx, s, folders) {
		caches = append(caches, rpm.Cache{Repository: r, Lists: s.Path(cacheDir, "raw", r.ID, repomd.Dir), Wants: func(p *repomd.Package) string {
			if !packages[p.Spec()] || p.SHA256 == "" {
				return ""
			}
			delete(packages, p.Spec())
			return s.Path(cacheDir, "packages", r.ID, filepath.Clean("/"+p.Path))
		}})
	}
	return rpm.Fill(ctx, agent, caches)
}
