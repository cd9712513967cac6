package missing

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/bringproto"
	"redflag/node/access"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// oneFile is a Keeper of one file.
type oneFile struct {
	file File
	got  []byte
}

func (k *oneFile) Files() []File { return []File{k.file} }
func (k *oneFile) Has(File) bool { return k.got != nil }

func (k *oneFile) Take(_ File, path string) (err error) {
	k.got, err = os.ReadFile(path)
	return err
}

func from(t *testing.T, agent, target string, body io.Reader) *http.Request {
	t.Helper()
	ctx := access.WithIdentity(t.Context(), pki.Identity{ID: agent, Role: pki.RoleAgent})
	return httptest.NewRequestWithContext(ctx, http.MethodPut, target, body)
}

func TestNodeKeepsOnlyTheFileThatItHasAskedFor(t *testing.T) {
	content := bytes.Repeat([]byte("signed "), 10_000)
	sum := sha256.Sum256(content)
	keeper := &oneFile{file: File{Content: api.Content{SHA256: hex.EncodeToString(sum[:]), Size: int64(len(content))}, Artifact: "app", Version: "1"}}
	key := keeper.file.key()
	s := New(Config{Replica: &replica.Replica{Self: replica.Self{ID: "n1", DataDir: t.TempDir()}}, Logger: hclog.NewNullLogger()})
	s.Keep(keeper)
	s.Lacks("a file that no version names", true)
	require.Empty(t, s.board.files)
	s.Lacks(keeper.file.SHA256, true)
	compare := func() { s.board.merge(s.board.question(), replies{began: time.Now(), complete: true}) }
	compare()
	for _, agent := range []string{"liar", "boaster", "honest"} {
		_, err := s.Offer(from(t, agent, "/", nil), bringproto.Offer{Keys: []string{key}})
		require.NoError(t, err)
	}
	compare()

	next := func(agent string) bringproto.Next {
		s.Polled(agent, time.Now().Add(time.Hour), &api.PollResponse{})
		answer, err := s.Next(from(t, agent, "/", nil))
		require.NoError(t, err)
		return answer.(bringproto.Next)
	}
	upload := func(agent string, offset int64, body []byte, length int) api.Code {
		r := from(t, agent, "/?offset="+strconv.FormatInt(offset, 10), bytes.NewReader(body))
		r.ContentLength = int64(length)
		r.SetPathValue("key", key)
		_, err := s.Receive(r)
		return api.CodeOf(err)
	}
	require.Equal(t, api.CodeConflict, upload("honest", 0, content, len(content)), "nobody has asked")

	require.Equal(t, key, next("liar").Key)
	require.Empty(t, next("honest").Key)
	require.Equal(t, api.CodeInvalid, upload("liar", 0, bytes.ToUpper(content), len(content)))
	require.Empty(t, next("liar").Key, "it is not asked again")

	require.Equal(t, key, next("boaster").Key)
	require.Equal(t, api.CodeInvalid, upload("boaster", 0, nil, 1<<40))
	require.Nil(t, keeper.got)

	require.Equal(t, bringproto.Next{Key: key}, next("honest"))
	require.Equal(t, api.CodeInvalid, upload("honest", 0, content[:1000], len(content)), "the link breaks")
	require.Equal(t, bringproto.Next{Key: key, Offset: 1000}, next("honest"))
	require.Empty(t, upload("honest", 1000, content[1000:], len(content)-1000))
	require.Equal(t, content, keeper.got)
	require.Empty(t, next("honest").Key)
}
