package imported

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestStore(t *testing.T) {
	const text = "the charts of the North Sea"
	s, c := In(t.TempDir()), api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(text))), Size: int64(len(text))}
	require.True(t, IsDamage(s.Add(c, strings.NewReader(text[1:]))))
	require.True(t, s.Empty())

	require.NoError(t, s.Add(c, strings.NewReader(text)))
	require.NoError(t, os.WriteFile(s.path("partial.1"), nil, 0o600))
	require.NoError(t, s.RemovePartial())
	require.NoFileExists(t, s.path("partial.1"))
	require.NoError(t, s.Expire(time.Now().Add(Life-time.Hour)))
	require.True(t, s.Renew(c))
	require.NoError(t, s.Expire(time.Now().Add(Life+time.Hour)))
	require.False(t, s.Renew(c))

	require.NoError(t, os.WriteFile(s.path(c.SHA256), []byte(strings.ToUpper(text)), 0o600))
	require.True(t, IsDamage(s.Copy(io.Discard, c.SHA256)))
	require.Zero(t, s.Size(c.SHA256), "a file that has gone bad is not offered again")
}
