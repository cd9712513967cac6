package compose

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusalsNameTheLimit(t *testing.T) {
	const web = "services: {web: {image: 'web:1'}}\n"
	doubling := func(times int) string { return "GROW=x\n" + strings.Repeat("GROW=$GROW$GROW\n", times) }
	for want, files := range map[string]map[string]string{
		".env: the variable GROW is larger than 131072 bytes": {".env": doubling(24)},
		"db/.env: the variable GROW":                          {"compose.yaml": "include: [db/c.yaml]", "db/c.yaml": web, "db/.env": doubling(24)},
		"values: the variable GROW":                           {"compose.yaml": "include: [{path: c.yaml, env_file: [values]}]", "c.yaml": web, "values": doubling(24)},
		".env: the variables expand to more than 16777216":    {".env": doubling(17) + strings.Repeat("B=$GROW\n", 200)},
		"expand to more than 16777216":                        {".env": doubling(17), "compose.yaml": web + "x-a: " + strings.Repeat("$GROW", 200)},
		"more than 100 variables with a default":              {".env": "A=" + strings.Repeat("${B:-", 200) + strings.Repeat("}", 200)},
		".env is larger than 1048576 bytes":                   {".env": strings.Repeat("#\n", 1<<20)},
		"compose.yaml is larger than 4194304 bytes":           {"compose.yaml": web + strings.Repeat("\n", maxFile)},
		"more than 1000 files":                                {"compose.yaml": "include: [compose.yaml]"},
		"save it as UTF-8":                                    {".env": "\xff\xfeA\x00=\x001\x00"},
		"unterminated quoted value":                           {".env": `PASSWORD="hunter2`},
		"base/b.yaml is larger than 4194304 bytes": {
			"compose.yaml": "services: {app: {extends: {file: base/a.yaml, service: a}}}",
			"base/a.yaml":  "services: {a: {extends: {file: a.yaml, service: b}}, b: {extends: {file: b.yaml, service: web}}}",
			"base/b.yaml":  web + strings.Repeat("\n", maxFile),
		},
	} {
		if files["compose.yaml"] == "" {
			files["compose.yaml"] = web
		}
		err := Bundle(t.Context(), "shop", write(t, files), t.TempDir(), byDigest)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func FuzzEnv(f *testing.F) {
	f.Add([]byte("A=x\nexport B=\"${A:-y}$A\" # two\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if found := map[string]string{}; parseEnv(b, ".env", nil, found) == nil {
			for _, value := range found {
				require.LessOrEqual(t, len(value), maxVariable)
			}
		}
	})
}
