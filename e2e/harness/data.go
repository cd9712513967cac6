package harness

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
)

// Random returns n reproducible bytes that do not compress.
func Random(seed uint64, n int) []byte {
	b := make([]byte, n)
	src := rand.NewChaCha8([32]byte{byte(seed)})
	_, _ = src.Read(b)
	return b
}

// Program is 1 MiB that changes a little from version to version: half of it
// can be packed, half cannot.
func Program(version byte) []byte {
	r := rand.NewChaCha8([32]byte{1})
	b := make([]byte, 512<<10)
	_, _ = r.Read(b)
	for i := 0; i < len(b); i += 5000 {
		b[i] ^= version
	}
	for len(b) < 1<<20 {
		b = fmt.Appendf(b, "line %d of the text of this program\n", len(b))
	}
	return b
}

// LeaveRow reports a measurement to make bench.
func LeaveRow(t *testing.T, name string, value float64, unit, goal string) {
	t.Helper()
	t.Logf("%s: %.4g %s", name, value, unit)
	require.NoError(t, row.Add(name, value, unit, goal))
}

// ReadJSON decodes a file.
func ReadJSON(path string, into any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

// Must returns the value, and panics if there is an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
