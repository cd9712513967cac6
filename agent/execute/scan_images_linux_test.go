package execute

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/patches"
	"redflag/agent/packages"
	"redflag/api"
)

// The images of the previous version stay on the machine for a rollback.
func TestScanNamesImagesAsTheirComposeFilesDo(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "usr/bin"), 0o755))
	const engine = "#!/bin/sh\nprintf 'quay.io/a/web:<none>\\t%s\\n' sha256:1 sha256:2\n"
	require.NoError(t, os.WriteFile(filepath.Join(root, "usr/bin/podman"), []byte(engine), 0o755))
	store, err := versions.Open(t.TempDir())
	require.NoError(t, err)
	for _, version := range []string{"1", "2"} {
		image := "quay.io/a/web@sha256:" + version
		r := &versions.Record{Name: "shop", Version: version, SHA256: version, Install: &api.Install{Type: api.InstallExec, Images: []string{image}}}
		require.NoError(t, store.Put(r, func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "image-tags"), []byte(image+" v"+version+"\n"), 0o644)
		}))
		require.NoError(t, store.SwitchTo(r.Name, r.FolderName()))
	}
	e := &Executor{versions: store, engine: &install.Engine{Store: store}, system: packages.With(&system.System{Root: root})}
	e.patches = patches.Register(e.engine)
	e.settings = func() api.Settings { return api.Settings{} }
	require.Equal(t, []api.MachineImage{{Name: "quay.io/a/web:v1", Digest: "sha256:1"}, {Name: "quay.io/a/web:v2", Digest: "sha256:2"}},
		e.inventory(t.Context(), hclog.NewNullLogger()).Images)
}
