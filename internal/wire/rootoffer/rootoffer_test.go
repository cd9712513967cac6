package rootoffer

import (
	"bytes"
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzFind uses its input as a root, which must come back unchanged, and as a stranger's certificate.
func FuzzFind(f *testing.F) {
	seed, err := certificate([]byte(`{"signed":{"_type":"root"}}`))
	require.NoError(f, err)
	f.Add(seed)
	f.Add([]byte{})
	f.Add([]byte("\xfb\xff\xfe?#%"))
	f.Fuzz(func(t *testing.T, input []byte) {
		der, err := certificate(input)
		require.NoError(t, err)
		cert, err := x509.ParseCertificate(der)
		require.NoError(t, err)
		root, ok := Find([]*x509.Certificate{{}, cert})
		require.True(t, ok)
		require.True(t, bytes.Equal(input, root))

		if cert, err := x509.ParseCertificate(input); err == nil {
			root, _ := Find([]*x509.Certificate{cert})
			require.Less(t, len(root), len(input))
		}
	})
}
