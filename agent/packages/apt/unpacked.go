package apt

import (
	"bytes"
	"context"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/deltaproto"
)

// apt asks for a list in one compressed form after the other, and at last for the unpacked one. The signed index names
// the SHA-256 of each. So if the agent can get the unpacked list without a download of the whole, the transport refuses
// the other forms, and apt checks what it gets as always.

// readySuffix names an unpacked list that waits for apt's request. Once the other forms are refused, nothing may fail.
const readySuffix = ".redflag-list"

// serveList answers a request for a list that the agent can get unpacked, and reports whether it has.
func (m *method) serveList(ctx context.Context, msg Message, c api.Content) bool {
	file, c := listInstead(msg.Get("Filename"), c)
	if !m.unpacks || msg.Get("Index-File") != "true" || m.frozen == nil && m.private(c.Origins[0]) {
		return false
	}
	wanted, form, ok := wantedList(file, c)
	if !ok {
		return false
	}
	ready := strings.TrimSuffix(file, form) + readySuffix
	if sum, _ := m.unpacked.Load(ready); sum != wanted.plain.SHA256 {
		if _, tried := m.tried.LoadOrStore(file+c.SHA256, true); tried || m.getList(ctx, wanted, m.earlier.lists(file, form, wanted.plain), ready) != nil {
			return false
		}
		m.unpacked.Store(ready, wanted.plain.SHA256)
	}
	if form != "" {
		m.fail(msg, "RedFlag has this list unpacked")
		return true
	}
	if m.unpacked.Delete(ready); os.Rename(ready, file) != nil {
		return false
	}
	(&transfer{method: m, request: msg, size: c.Size}).done()
	return true
}

// needsLogin returns a function that reports whether apt may log in at the host of an address. Neighbours must not get the
// lists of such a source.
func needsLogin(config Message) func(address string) bool {
	files, _ := filepath.Glob(filepath.Join(config.path("Dir", "Dir::Etc", "Dir::Etc::netrcparts"), "*")) // a malformed pattern matches nothing
	var logins []byte
	for _, file := range append(files, config.path("Dir", "Dir::Etc", "Dir::Etc::netrc")) {
		text, _ := durable.ReadFile(file, maxMessage) // apt cannot read it either
		logins = append(logins, text...)
	}
	hasCertificate := config.sets(clientCertificate)
	return func(address string) bool {
		u, err := url.Parse(address)
		return err != nil || hasCertificate && u.Scheme == "https" || bytes.Contains(logins, []byte(u.Hostname()))
	}
}

var clientCertificate = regexp.MustCompile(`(?i)^Acquire::https?::.*SslCert`)

// getList saves an unpacked list to a file. The agent gets it with the help of the first of the machine's versions that is intact.
func (m *method) getList(ctx context.Context, wanted list, versions []list, file string) error {
	how := local.List{Packed: wanted.packed}
	for _, base := range versions {
		same := base.plain.SHA256 == wanted.plain.SHA256
		if !same && (wanted.packed.Size < deltaproto.LeastSize || base.packed.Validate() != nil) || base.give(ctx, m.agent) != nil {
			continue
		}
		how.Base, how.BasePacked = base.plain, base.packed
		if folder, ok := strings.CutSuffix(wanted.packed.Origins[0], "/"+wanted.packed.SHA256); ok { // a source keeps earlier lists by their hash for some days
			how.BasePacked.Origins = []string{folder + "/" + base.packed.SHA256}
		}
		break
	}
	wanted.plain.Origins = wanted.packed.Origins // they name it in logs
	return m.agent.GetLink(ctx, local.Request{Content: wanted.plain, List: &how, Direct: m.isDirect(wanted.packed)}, file)
}

// getIndex saves the index of a patch set as file. It comes whole unless the machine has it, or another version.
func (m *method) getIndex(ctx context.Context, index api.Content, file string) error {
	kept := m.earlier.index(file, index)
	if base := kept.content(); base.Size > 0 && m.agent.GiveFile(ctx, base, kept.path) == nil {
		how := &local.List{Packed: index, Base: base, BasePacked: base}
		if m.agent.GetUpdate(ctx, local.Request{Content: index, List: how, Direct: m.isDirect(index)}, file, func(int64) {}) == nil {
			return nil
		}
	}
	return m.agent.GetUpdate(ctx, local.Request{Content: index, Direct: m.isDirect(index)}, file, func(int64) {})
}
