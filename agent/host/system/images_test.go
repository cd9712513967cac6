package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestImagesOfTheEngines(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a", 64)
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "usr/bin"), 0o755))
	for engine, script := range map[string]string{
		"docker": "echo cannot connect >&2; exit 1",
		"podman": `printf '%s\t%s\n' docker.io/library/debian:12 ` + digest + ` 'quay.io/a/b:<none>' ` + digest + ` '<none>:<none>' ` + digest + ` localhost/x:1 '<none>'`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, "usr/bin", engine), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	s := &System{Root: root}
	images, unknown := s.Images(t.Context())
	require.Equal(t, []api.MachineImage{{Name: "docker.io/library/debian:12", Digest: digest}, {Name: "quay.io/a/b", Digest: digest}}, images)
	require.True(t, unknown, "Docker has not answered")
	require.Equal(t, []api.MachineImage{{Name: "docker.io/library/debian:12", Digest: digest}}, parseImages("debian:12\t"+digest+"\n"), "as Docker prints it")
}

func TestAnEngineThatIsExpectedMustAnswer(t *testing.T) {
	root := t.TempDir()
	t.Setenv("PATH", "")
	require.NoError(t, os.MkdirAll(filepath.Join(root, "usr/bin"), 0o755))
	for engine, script := range map[string]string{
		"docker": "echo cannot connect >&2; exit 1",
		"podman": `case $1 in ps) echo c1;; inspect) echo c1 3 db exited 128 restart=unless-stopped 42;; esac`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, "usr/bin", engine), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	s := &System{Root: root}
	found, err := s.Containers(t.Context(), "podman")
	require.NoError(t, err)
	require.Equal(t, map[string]Container{"c1": {Name: "db", Engine: "podman", Restarts: 3, Status: "exited", ExitCode: 128, HasError: true, Permanent: true}}, found)
	_, err = s.Containers(t.Context(), "docker")
	require.ErrorContains(t, err, "cannot connect")
}

func FuzzParseImages(f *testing.F) {
	f.Add("debian:12\tsha256:00\n<none>:<none>\t<none>\n")
	f.Fuzz(func(t *testing.T, out string) {
		for _, image := range parseImages(out) {
			require.LessOrEqual(t, len(image.Name), maxText)
			require.Contains(t, image.Name, "/")
		}
	})
}

func FuzzWithTags(f *testing.F) {
	f.Add("quay.io/a/b@sha256:1 2.0\nquay.io/a/b@sha256:1 \x1b[2J\nquay.io/a/b@sha256:1\n")
	f.Fuzz(func(t *testing.T, lines string) {
		images := withTags([]api.MachineImage{{Name: "quay.io/a/b", Digest: "sha256:1"}}, lines)
		require.NotEmpty(t, images)
		for _, image := range images {
			require.Regexp(t, `^quay\.io/a/b(:[\w.-]+)?$`, image.Name)
			require.Equal(t, "sha256:1", image.Digest)
		}
	})
}
