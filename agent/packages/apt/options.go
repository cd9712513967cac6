package apt

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/durable"
)

const kibibyte = 1024

// option returns a value in the message with apt's configuration, or "".
func (m Message) option(key string) string { return append(m.options(key), "")[0] }

// options returns the values of a key. That of a list ends with "::".
func (m Message) options(key string) (values []string) {
	for _, f := range m.Fields {
		if name, value, _ := strings.Cut(f.Value, "="); strings.EqualFold(name, key) {
			value, _ = url.PathUnescape(value) // a malformed value counts as empty
			values = append(values, value)
		}
	}
	return values
}

// sets reports whether apt's configuration has a key that matches.
func (m Message) sets(key *regexp.Regexp) bool {
	return slices.ContainsFunc(m.Fields, func(f Field) bool {
		name, _, _ := strings.Cut(f.Value, "=")
		return key.MatchString(name)
	})
}

var (
	// ownForms matches a list of the forms that apt asks for, which may lack the unpacked one.
	ownForms = regexp.MustCompile(`(?i)^Acquire::IndexTargets::.*::CompressionTypes`)
	// ownWay matches the options that change how apt reaches an origin, or whom it trusts there.
	ownWay = regexp.MustCompile(`(?i)^Acquire::(ForceIPv|https?::.*(Proxy|CaInfo|CaPath|CrlFile|IssuerCert|Ssl|Verify-|No-Cache|No-Store|Max-Age))`)
)

// path returns a path of apt's configuration. Each option is absolute, or relative to the one before.
func (m Message) path(keys ...string) string {
	path := "/"
	for _, key := range keys {
		if part := m.option(key); filepath.IsAbs(part) {
			path = part
		} else {
			path = filepath.Join(path, part)
		}
	}
	return path
}

// configure applies apt's configuration, and returns it for apt's own transport. If apt has a download
// limit, the agent adopts it. Otherwise apt's own transport gets the agent's limit, divided among the
// schemes that the sources use.
func (m *method) configure(ctx context.Context, msg Message) Message {
	m.disabled = disabled(ctx, msg, m.cfg.Scheme)
	m.bases, m.earlier, m.private = newBases(ctx, msg, m.agent), newEarlier(msg), needsLogin(msg)
	m.unpacks, m.ordinary = !msg.sets(ownForms), !msg.sets(ownWay) && os.Getenv("http_proxy")+os.Getenv("https_proxy") == ""
	limit, key := m.limit(), "Acquire::"+m.cfg.Scheme+"::Dl-Limit"
	if own, _ := strconv.ParseInt(cmp.Or(msg.option(key), msg.option("Acquire::http::Dl-Limit")), 10, 32); own > 0 {
		m.direct = m.agent.Silent() || m.agent.Slow(ctx, api.Rate(own*kibibyte*8)) != nil
		return msg
	}
	if limit == 0 {
		return msg
	}
	share := int64(limit.BytesPerSecond()) / int64(max(1, len(schemesInUse(ctx))))
	return msg.with(fmt.Sprintf("Config-Item: %s=%d", key, max(1, share/kibibyte)))
}

// configName matches the files that apt reads in its configuration directory.
var configName = regexp.MustCompile(`^([\w:-]+|[\w:.-]+\.conf)$`)

// disabled reports whether an administrator has switched a scheme off. The same option also starts this
// transport, so apt-config reads the administrators' files again, after ours.
func disabled(ctx context.Context, config Message, scheme string) bool {
	dir := config.path("Dir", "Dir::Etc", "Dir::Etc::parts")
	files, _ := filepath.Glob(filepath.Join(dir, "*")) // a malformed pattern matches nothing
	argv := []string{"apt-config"}
	for _, file := range append(files, filepath.Join(filepath.Dir(dir), fileConfig)) {
		name := filepath.Base(file)
		if name == filepath.Base(configFile) || !configName.MatchString(name) {
			continue
		}
		if text, _ := durable.ReadFile(file, maxMessage); bytes.Contains(bytes.ToLower(text), []byte("methods")) && bytes.Contains(text, []byte("false")) {
			argv = append(argv, "--config-file", file)
		}
	}
	if len(argv) == 1 {
		return false
	}
	text, _ := process.Ask(ctx, process.Question{Argv: append(argv, "shell", "METHOD", "Dir::Bin::Methods::"+scheme)})
	return strings.TrimSpace(text) == "METHOD='false'"
}
