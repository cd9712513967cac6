package api

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzCredentialFile(f *testing.F) {
	f.Add([]byte(`{"servers":["https://node.example/"],"token":"t"}`))
	f.Add([]byte(`{"servers":["x"],"key":"rfk.c.ada.s","authorities":"x"}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		client, err := readClient(bytes.NewReader(file), "operator.json")
		if err != nil {
			require.Equal(t, CodeInvalid, CodeOf(err))
			return
		}
		require.NotEmpty(t, client.Servers)
	})
}
