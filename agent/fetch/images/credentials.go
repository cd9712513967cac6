package images

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
)

// CredentialsFile returns the path of a pointer file. Its first line is the path of the credentials for
// private images, and its second line may be sharePasswords.
func CredentialsFile(dataDir string) string { return filepath.Join(dataDir, "images", "credentials") }

const sharePasswords = "share-passwords"

// homePattern matches the paths that systemd's ProtectHome hides.
var homePattern = regexp.MustCompile(`^/(root|home|run/user)/`)

// NameCredentials makes the agent with this data directory pull private images with the logins in a
// file. With share it also sends nodes the passwords of registries that issue no tokens. The note
// is for the machine's administrator, and may be empty.
func NameCredentials(dataDir, file string, share bool) (note string, err error) {
	if file, err = filepath.Abs(file); err != nil {
		return "", err
	}
	const hint = "write one: docker --config /etc/redflag/docker login HOST, or podman login --authfile FILE HOST"
	found, err := registry.ReadLogins(file)
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "%v", err).WithHint(hint)
	}
	if len(found) == 0 {
		return "", api.Errorf(api.CodeInvalid, "%s has no password, and the agent does not run credential helpers", file).WithHint(hint)
	}
	if homePattern.MatchString(file) {
		note = "the agent's service reads home directories only with the drop-in redflag-agent-system.conf; without it, name a file below /etc"
	}
	text := file + "\n"
	if share {
		text += sharePasswords + "\n"
	}
	if err := os.MkdirAll(filepath.Dir(CredentialsFile(dataDir)), 0o700); err != nil {
		return "", err
	}
	return note, durable.WriteFile(CredentialsFile(dataDir), []byte(text), 0o600)
}

// logins rereads the configured credentials on every use, because passwords change.
type logins struct {
	dataDir string
	log     hclog.Logger
	failing atomic.Bool
}

func (l *logins) named() (file, option string) {
	b, _ := os.ReadFile(CredentialsFile(l.dataDir)) // usually the file does not exist
	file, option, _ = strings.Cut(strings.TrimSpace(string(b)), "\n")
	return file, option
}

func (l *logins) shared() bool {
	_, option := l.named()
	return option == sharePasswords
}

func (l *logins) find(host, repository string) registry.Login {
	file, _ := l.named()
	if file == "" {
		return registry.Login{}
	}
	all, err := registry.ReadLogins(file)
	if logged := l.failing.Swap(err != nil); err != nil && !logged {
		l.log.Warn("private images do not come from the mesh", telemetry.KeyError, err)
	}
	return all.Find(host, repository)
}

// access is the Handler at work for one repository, with the token that lets nodes read it, or "".
type access struct {
	*Handler
	token string
}

// authorize gets a token that lets nodes read a repository on behalf of this machine for a few
// minutes, if the administrator has configured credentials for it. Objects that the machine already has
// are served without waiting for an unreachable registry.
func (h *Handler) authorize(ctx context.Context, o api.ImageObject) access {
	if p, _ := h.memory.part(o.URL()); p.Granted && h.cfg.Mirror.Has(api.Content{SHA256: o.SHA256(), Size: p.Size}) {
		return access{Handler: h}
	}
	ask, cancel := ctx, func() {}
	if _, known := h.memory.tag(o.URL()); known {
		ask, cancel = context.WithTimeout(ctx, registryWait)
	}
	defer cancel()
	return access{h, h.registries.Token(ask, o)}
}
