package publish

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestPlatformPayloads(t *testing.T) {
	exe := api.Install{Type: api.InstallEXE, Product: "7-Zip *", Args: "/S"}
	for _, c := range []struct {
		file, content string
		how           api.Install
		os, refused   string
	}{
		{"Setup 1.EXE", "MZ", exe, "windows", ""},
		{"a.raucb", "hsqs", api.Install{Type: api.InstallRAUC}, "linux", ""},
		{"setup", "MZ", exe, "", "ends in .exe"},
		{"a.msi", "<html>Not found", api.Install{Type: api.InstallMSI}, "", "not a Windows Installer package"},
		{"a.exe", "MZ", api.Install{Type: api.InstallEXE, Product: "*"}, "", "name of its product"},
		{"a.msi", "", api.Install{Type: api.InstallMSI, ProductVersion: "1"}, "", "name of its product"},
		{"a.raucb", "hsqs", api.Install{Type: api.InstallRAUC, Args: "-d"}, "", "takes no --args"},
		{"a.swu", "070702", api.Install{Type: api.InstallSWUpdate, Slots: map[string]string{"s,a": "root=1"}}, "", "two slots"},
		{"a.swu", "070702", api.Install{Type: api.InstallSWUpdate, Slots: map[string]string{"s,a": "root=1", "s,b": "root=1"}}, "", "two slots"},
	} {
		path, p := filepath.Join(t.TempDir(), c.file), &Publisher{}
		require.NoError(t, os.WriteFile(path, []byte(c.content), 0o600))
		err := cmp.Or(c.how.Validate(), p.checkFormat(path, &c.how))
		if c.refused != "" {
			require.ErrorContains(t, err, c.refused)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, []string{c.os}, p.For.OS)
	}
}
