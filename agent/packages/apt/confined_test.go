package apt

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each ! is where an option gets another name.
var insecureSources = []string{
	"deb [!trusted=yes] http://trusted:8080/trusted=yes stable main\n",
	"deb [ arch=amd64 !allow-insecure=true\t!allow-weak=1 !Trusted=01 ] http://a ./\n",
	`deb ["!trusted=yes" !trusted="yes"] http://a ./`,
	"deb [trusted=no signed-by=/etc/apt/trusted.gpg.d/a.gpg] http://a ./\n",
	"Types: deb\r\n!TRUSTED : yes\r\n!Allow-Downgrade-To-Insecure:\r\n yes\r\nURIs: http://a\r\n\r\nTrusted: no\r\n",
}

func TestSourcesOfAConfinedSetNeedSignatures(t *testing.T) {
	for _, text := range insecureSources {
		require.Equal(t, strings.ReplaceAll(text, "!", "x-"), withoutInsecure(strings.ReplaceAll(text, "!", "")))
	}
}

func FuzzWithoutInsecure(f *testing.F) {
	for _, text := range insecureSources {
		f.Add(strings.ReplaceAll(text, "!", ""))
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !strings.Contains(text, "x") {
			require.Equal(t, text, strings.ReplaceAll(withoutInsecure(text), "x-", ""), "nothing else changes")
		}
	})
}
