package boot

import (
	"strings"
	"testing"
)

func FuzzTokens(f *testing.F) {
	f.Add(`{"tokens": {"0": {"type": "systemd-tpm2", "tpm2-pin": true}}}`)
	f.Fuzz(func(_ *testing.T, header string) {
		parseTokens(strings.NewReader(header))
		parseTokens(strings.NewReader(luks2Magic + strings.Repeat("\x00", luks2JSON-len(luks2Magic)) + header))
	})
}
