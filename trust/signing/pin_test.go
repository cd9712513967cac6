package signing

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPINIsAskedForOnlyIfMissing(t *testing.T) {
	t.Setenv(pinVariable, "")
	t.Setenv("EMPTY", "")
	t.Setenv("SET", "exported")
	for _, c := range []struct{ command, typed, args, env string }{
		{"/usr/bin/pkcs11-tool --login", "1234", "--login --pin env:REDFLAG_PIN", "REDFLAG_PIN=1234"},
		{"pkcs11-tool --login", "", "--login", ""},
		{"pkcs11-tool --pin env:SET", "1234", "--pin env:SET", "SET=exported"},
		{"pkcs11-tool -p 99", "1234", "-p 99", ""},
		{"script --pin=env:EMPTY", "1234", "--pin=env:EMPTY", "EMPTY=1234"},
		{"script --login", "1234", "--login", ""},
	} {
		args, env, err := withPIN(strings.Fields(c.command), func() (string, error) { return c.typed, nil })
		require.NoError(t, err)
		require.Equal(t, c.args, strings.Join(args, " "), c.command)
		require.Equal(t, c.env, strings.Join(env[len(os.Environ()):], " "), c.command)
	}
}
