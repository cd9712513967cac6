package outbound

import (
	"net/url"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpproxy"
)

func prepare(t *testing.T, value string) (warnings []string) {
	t.Helper()
	for _, name := range []string{"HTTPS_PROXY", "http_proxy", "HTTP_PROXY", "no_proxy", "NO_PROXY"} {
		t.Setenv(name, "")
	}
	t.Setenv("https_proxy", value)
	PrepareProxies(func(text string) { warnings = append(warnings, text) })
	return warnings
}

func TestProxyPasswordsAsPeopleWriteThem(t *testing.T) {
	for written, meant := range map[string]string{
		"ops:pa#ss": "ops:pa#ss", "ops:12/3?4": "ops:12/3?4", `CORP\ops:p%40ss`: `CORP\ops:p@ss`, "ops:100%": "ops:100%",
		"ops@corp:p@s:s": "ops@corp:p@s:s", "ops:a b+ü": "ops:a b+ü", "ops:#%41": "ops:#%41",
	} {
		for _, value := range []string{"http://" + written + "@proxy:3128/\r", written + "@proxy:3128"} {
			require.Empty(t, prepare(t, value))
			proxy, err := httpproxy.FromEnvironment().ProxyFunc()(&url.URL{Scheme: "https", Host: "example.org"})
			require.NoError(t, err)
			password, _ := proxy.User.Password()
			require.Equal(t, meant+" proxy:3128", proxy.User.Username()+":"+password+" "+proxy.Host)
		}
	}
}

func TestMalformedProxyIsNamed(t *testing.T) {
	for _, value := range []string{"http://ops:hunter2", "http://ops:hunter2@", "http://ops:hunter2@proxy:port", "http://http://proxy", "http=a:80;https=b:80 c"} {
		warnings := prepare(t, value)
		require.Len(t, warnings, 1, value)
		require.NotContains(t, warnings[0], "hunter2")
		require.Empty(t, os.Getenv("https_proxy"))
	}
}
