package apt

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
)

// maxRelease bounds the index of a package source, in bytes.
const maxRelease = 32 << 20

// frozen has the indexes of a patch set, by the URL at which apt requests them.
type frozen struct {
	indexes map[string]api.Content
	skipped map[string]bool // sources that were skipped at approval; they are not waited for again
}

// readFrozen reads a patch set. Without a path there is none.
func readFrozen(path string) (*frozen, error) {
	if path == "" {
		return nil, nil //nolint:nilnil // documented
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	set, err := api.ReadPatchSet(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	out := &frozen{indexes: map[string]api.Content{}, skipped: map[string]bool{}}
	for _, s := range set.Skipped {
		out.skipped[plainPath(s.URL)] = true
	}
	for _, i := range set.Indexes {
		out.indexes[plainPath(i.Origins[0])] = i.Content
		if i.Signature != nil {
			out.indexes[plainPath(i.Signature.Origins[0])] = *i.Signature
		}
	}
	return out, nil
}

// serveIndex answers a request for the signed index of a package source. apt gets the one
// that the patch set names, or none: apt accepts each index that the distribution has ever
// signed, so the patch set decides which one counts. An index at another address may belong to
// a mirror; in that case the current index is fetched first, for comparison.
func (m *method) serveIndex(ctx context.Context, msg Message) {
	uri := msg.Get("URI")
	c, ok := m.frozen.indexes[plainPath(uri)]
	folder, inRelease := strings.CutSuffix(plainPath(uri), "/InRelease")
	if _, detached := m.frozen.indexes[folder+"/Release"]; !ok && inRelease && !detached && !m.frozen.skipped[plainPath(uri)] {
		m.unknown.Store(uri, msg)
		_ = m.forward(msg)
		return
	}
	m.answer(ctx, msg, c, ok)
}

func (m *method) answer(ctx context.Context, msg Message, c api.Content, ok bool) {
	uri := msg.Get("URI")
	err := error(api.Errorf(api.CodeNotFound, "%s is not part of the patch set", uri))
	if ok {
		err = m.getIndex(ctx, c, msg.Get("Filename"))
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		m.fail(msg, err.Error())
	default:
		(&transfer{method: m, request: msg, size: c.Size}).done()
	}
}

// compare answers a request for the index of a source that the set does not name, once apt's
// own transport has fetched the current index. If the set has an index of the same source, apt gets
// the set's index, and checks its signature as usual.
func (m *method) compare(ctx context.Context, answer Message) {
	value, _ := m.unknown.LoadAndDelete(answer.Get("URI"))
	msg, _ := value.(Message)
	file := answer.Get("Filename")
	b, err := durable.ReadFile(file, maxRelease)
	_ = os.Remove(file)
	if err == nil {
		sum := sha256.Sum256(b)
		for _, c := range m.frozen.indexes {
			if c.SHA256 == hex.EncodeToString(sum[:]) || m.related(ctx, file, b, c) {
				m.answer(ctx, msg, c, true)
				return
			}
		}
	}
	m.answer(ctx, msg, api.Content{}, false)
}

// related reports whether an index and a frozen index come from the same source at different times:
// at least half of the files are the same.
func (m *method) related(ctx context.Context, file string, index []byte, c api.Content) bool {
	if !strings.HasSuffix(c.Origins[0], "/InRelease") {
		return false
	}
	old := file + "." + c.SHA256[:8]
	defer os.Remove(old) //nolint:errcheck // it is in the directory of the job
	if err := m.agent.Get(ctx, c, old, func(int64) {}); err != nil {
		return false
	}
	b, err := durable.ReadFile(old, maxRelease)
	if err != nil {
		return false
	}
	have, same, all := filesOf(index), 0, 0
	for line := range filesOf(b) {
		all++
		if have[line] {
			same++
		}
	}
	return all > 0 && 2*same >= all
}

// filesOf returns the lines of an index that name a file by its SHA-256.
func filesOf(index []byte) map[string]bool {
	_, list, _ := strings.Cut(string(index), "\nSHA256:")
	files := map[string]bool{}
	for line := range strings.Lines(list[min(len(list), strings.IndexByte(list, '\n')+1):]) {
		if !strings.HasPrefix(line, " ") {
			break
		}
		if f := strings.Fields(line); len(f) == 3 && len(f[1]) > 2 { // empty lists are the same in all sources
			files[strings.Join(f, " ")] = true
		}
	}
	return files
}
