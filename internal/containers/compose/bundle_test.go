package compose

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"redflag/agent/host/system"
	"redflag/api"
)

// write makes a directory with files.
func write(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return dir
}

func byDigest(_ context.Context, image string) (string, error) {
	if !strings.Contains(image, ":") {
		return "", api.Errorf(api.CodeInvalid, "%q is not an image", image)
	}
	return strings.Split(image, ":")[0] + "@sha256:1", nil
}

// TestBundleHasTheServicesOfDockerCompose publishes projects as people write them.
func TestBundleHasTheServicesOfDockerCompose(t *testing.T) {
	t.Setenv("TAG", "7")
	t.Setenv("WHOLE_IMAGE", "db:1")
	for name, c := range map[string]struct {
		files    map[string]string
		file     string // what is published; empty for the directory
		images   map[string]string
		services string // in the plan
	}{
		"anchors and extends": {
			files:    map[string]string{"docker-compose.yml": "version: '3'\nx-app: &app {image: 'app:1'}\nservices:\n  web: {<<: *app}\n  worker: {extends: web, command: run}\n"},
			images:   map[string]string{"web": "app@sha256:1", "worker": "app@sha256:1"},
			services: "services='web worker'",
		},
		"override, include and a tag of the shell": {
			files: map[string]string{
				"compose.yaml": "include: [db/compose.yaml]\nservices: {web: {image: 'web:${TAG}'}}\n", "compose.override.yaml": "services: {db: {image: 'db:2'}}\n",
				"db/compose.yaml": "services: {db: {image: 'db:1', volumes: ['./data:/data']}}\n",
			},
			images:   map[string]string{"web": "web@sha256:1", "db": "db@sha256:1"},
			services: "files='compose.yaml|compose.override.yaml'",
		},
		"files and profiles of .env": {
			files: map[string]string{
				".env":        "COMPOSE_FILE=a.yaml:prod/b.yaml\nCOMPOSE_PROFILES=backup\nIMAGE=app:1\n",
				"a.yaml":      "name: shop\nservices: {web: {image: '${IMAGE}'}, dump: {image: 'dump:1', profiles: [backup]}, debug: {image: 'debug:1', profiles: [debug]}}\n",
				"prod/b.yaml": "services: {web: {restart: always}}\n",
			},
			images:   map[string]string{"web": "app@sha256:1", "dump": "dump@sha256:1", "debug": "debug@sha256:1"},
			services: "project='shop'\nfiles='a.yaml|prod/b.yaml'\nservices='dump web'\nvolumes=''\nprofiles='backup'",
		},
		"ports and volumes of each machine, and an image of the shell": {
			files: map[string]string{"compose.yaml": `services:
  web: {image: 'web:${TAG:?}', ports: ['${PORT_OF_SHOP:?}:80'], volumes: ['${REDFLAG_LABEL_disk}:/a', '${DISK:?name one}:/b'], depends_on: {db: {condition: service_completed_successfully}}}
  db: {image: '${WHOLE_IMAGE}'}
  seed: {image: 'db:1', restart: 'no'}
`},
			images:   map[string]string{"web": "web@sha256:1", "db": "db@sha256:1", "seed": "db@sha256:1"},
			services: "pinned='TAG'\nkinds='db=job seed=once web=server'",
		},
		"an included file that uses a directory beside its own": {
			files:  map[string]string{"compose.yaml": "include: [db/compose.yaml]\n", "db/compose.yaml": "services: {db: {image: 'db:1', volumes: ['../data:/data', '${PWD}/x:/x', '~/y:/y']}}\n"},
			images: map[string]string{"db": "db@sha256:1"},
		},
		"one file, built elsewhere, with a value of each machine": {
			files:    map[string]string{"shop.yaml": "services: {web: {build: ., image: 'web:1', environment: ['SITE=${REDFLAG_LABEL_site}', 'KEY=${KEY:?}']}}\nvolumes: {a: {}, b: {name: c}, d: {external: true}}\n"},
			file:     "shop.yaml",
			images:   map[string]string{"web": "web@sha256:1"},
			services: "project='my_shop'\nfiles='shop.yaml'\nservices='web'\nvolumes='+a c'",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, Bundle(t.Context(), "My.Shop", filepath.Join(write(t, c.files), c.file), dir, byDigest))
			var pins struct{ Services map[string]pinnedService }
			b, err := os.ReadFile(filepath.Join(dir, filePins))
			require.NoError(t, err)
			require.NoError(t, yaml.Unmarshal(b, &pins))
			got := map[string]string{}
			for service, s := range pins.Services {
				got[service] = s.Image
				require.Equal(t, "My.Shop", s.Labels[labelArtifact])
			}
			require.Equal(t, c.images, got)
			plan, err := os.ReadFile(filepath.Join(dir, filePlan))
			require.NoError(t, err)
			require.Contains(t, string(plan), c.services)
			info, err := os.Stat(filepath.Join(dir, "install"))
			require.NoError(t, err)
			require.NotZero(t, info.Mode()&0o100, "agents run it")
		})
	}
}

// TestBundleRefusesWhatMachinesWouldLack checks that the error names what is missing.
func TestBundleRefusesWhatMachinesWouldLack(t *testing.T) {
	t.Setenv("PASSWORD", "secret")
	for text, reason := range map[string]string{
		"":                            "Compose",
		"services: {}":                "no services",
		"services: [":                 "Compose",
		"services: {web: {build: .}}": "service web is built on the machine",
		"services: {web: {image: 'web:1', env_file: web.env}}":                     "service web needs web.env, which is not published",
		"services: {web: {image: 'web:1', env_file: ../web.env}}":                  "needs ../web.env",
		"services: {web: {image: 'web:1', volumes: ['../data:/data']}}":            "needs ../data",
		"services: {web: {image: '${NO_SUCH_IMAGE}'}}":                             "neither an image",
		"services: {web: {image: 'web:1', environment: ['PASSWORD=${PASSWORD}']}}": "only your shell or an unpublished .env sets: PASSWORD",
		"services: {web: {image: 'web:1', environment: [PASSWORD]}}":               "only your shell or an unpublished .env sets: PASSWORD",
		"services: {web: {image: 'web:1', volumes: ['../../../x:/data']}}":         "needs ../../../x",
		"services: {web: {image: 'web:${REDFLAG_LABEL_ring:-1}'}}":                 "cannot be pinned",
		"services: {web: {image: 'web:1${NO_SUCH_SUFFIX:?}'}}":                     "cannot be pinned",
		"include: [../common.yaml]\nservices: {web: {image: 'web:1'}}":             "../common.yaml",
		"services: {web: {image: 'web:1', configs: [c]}}\nconfigs: {c: {file: c}}": "service web needs c",
	} {
		dir := t.TempDir()
		err := Bundle(t.Context(), "shop", write(t, map[string]string{"compose.yaml": text}), dir, byDigest)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), text)
		require.ErrorContains(t, err, reason, text)
		require.NotContains(t, err.Error(), dir, text)
	}
	require.ErrorContains(t, Bundle(t.Context(), "shop", t.TempDir(), t.TempDir(), byDigest), "has no Compose file")
}

func TestPublishedFilesKeepTheirPermissions(t *testing.T) {
	source, dir := write(t, map[string]string{
		"compose.yaml": "services: {web: {image: 'web:1', volumes: ['./data:/data', './site:/site:ro']}}\n",
		"data/seed":    "1", "site/run.sh": "2", "key": "3", ".git/config": "4",
	}), t.TempDir()
	require.NoError(t, os.Chmod(filepath.Join(source, "data"), 0o777))
	require.NoError(t, os.Chmod(filepath.Join(source, "key"), 0o400))
	require.NoError(t, os.Chmod(filepath.Join(source, "site/run.sh"), 0o755))
	require.NoError(t, os.Symlink("site/run.sh", filepath.Join(source, "run")))
	require.NoError(t, Bundle(t.Context(), "shop", source, dir, byDigest))
	files, err := os.ReadFile(filepath.Join(dir, fileFiles))
	require.NoError(t, err)
	var got []string
	for line := range strings.Lines(string(files)) {
		got = append(got, strings.TrimSpace(line[65:]))
	}
	require.Equal(t, []string{"f 0644 compose.yaml", "d 0644 data/seed", "u 0400 key", "u 0777 run", "f 0755 site/run.sh"}, got)
	dirs, err := os.ReadFile(filepath.Join(dir, fileDirs))
	require.NoError(t, err)
	require.Equal(t, "0777 data\n0755 site\n", string(dirs))
	info, err := os.Stat(filepath.Join(dir, dirProject, "key"))
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm(), "nobody else can read it")
	require.NoDirExists(t, filepath.Join(dir, dirProject, ".git"))
}

func TestFilesBesideTheProject(t *testing.T) {
	source := write(t, map[string]string{
		"shop/compose.yaml": "services: {web: {image: 'web:1', volumes: ['./nginx.conf:/etc/nginx.conf']}}\n", "shop/nginx.conf": "1", "common.env": "",
	})
	bundle := func(path string) error {
		return Bundle(t.Context(), "shop", filepath.Join(source, path), t.TempDir(), byDigest)
	}
	require.ErrorContains(t, bundle("shop/compose.yaml"), "needs nginx.conf", "machines would mount an empty directory")
	require.NoError(t, os.Symlink("shop", filepath.Join(source, "current")))
	require.NoError(t, bundle("current"))
	require.NoError(t, os.Symlink("../common.env", filepath.Join(source, "shop/.env")))
	require.ErrorContains(t, bundle("shop"), ".env is a link to ../common.env")
}

func TestParametersAndImagesAreSigned(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("a", 64)
	dir := t.TempDir()
	require.NoError(t, Bundle(t.Context(), "shop", write(t, map[string]string{"compose.yaml": "services: {db: {image: 'postgres:16" + digest + "'}}"}), dir, Digest))
	how := &api.Install{Params: map[string]string{"wait": "3600"}}
	require.NoError(t, Complete(how, dir))
	require.Equal(t, []string{"docker.io/library/postgres" + digest}, how.Images)
	require.Equal(t, api.Duration(2*time.Hour), how.StepTimeout)
	for name, value := range map[string]string{"remove": "false", "takeover": "0", "wait": "5m"} {
		require.ErrorContains(t, Complete(&api.Install{Params: map[string]string{name: value}}, dir), name)
	}
}

func TestScansFindPinnedImagesByTag(t *testing.T) {
	dir := t.TempDir()
	source := write(t, map[string]string{"compose.yaml": `services:
  a: {image: 'example.org:5000/app:1.2'}
  b: {image: 'example.org:5000/app:1'}
  c: {image: 'example.org:5000/cache'}
  d: {image: 'example.org:5000/db:16@sha256:1'}
  e: {image: 'example.org:5000/edge@sha256:1'}
  f: {image: 'example.org:5000/gone:1'}
`})
	require.NoError(t, Bundle(t.Context(), "shop", source, dir, func(_ context.Context, image string) (string, error) {
		return regexp.MustCompile(`^.*/[a-z]+`).FindString(image) + "@sha256:1", nil
	}))
	images := func(digest string, names ...string) (all []api.MachineImage) {
		for _, name := range names {
			all = append(all, api.MachineImage{Name: "example.org:5000/" + name, Digest: digest})
		}
		return all
	}
	other := images("sha256:2", "app")
	require.ElementsMatch(t, append(images("sha256:1", "app:1.2", "app:1", "cache:latest", "db:16", "db:mine", "edge"), other...),
		system.WithComposeTags(append(images("sha256:1", "app", "cache", "db:mine", "edge"), other...), []string{dir, t.TempDir()}))
}

func pinsOf(t *testing.T, source string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, Bundle(t.Context(), "shop", source, dir, byDigest))
	pins, err := os.ReadFile(filepath.Join(dir, filePins))
	require.NoError(t, err)
	return string(pins)
}

// TestNewConfigurationReplacesTheContainer changes what Compose itself does not compare.
func TestNewConfigurationReplacesTheContainer(t *testing.T) {
	for name, rest := range map[string]string{
		"a file of each site":     "volumes: ['./sites/${REDFLAG_LABEL_site}.conf:/conf:ro']}}",
		"variables of each site":  "env_file: './sites/${REDFLAG_LABEL_site:?}.conf'}}",
		"a link in a directory":   "volumes: ['./enabled:/conf:ro']}}",
		"a config with a content": "configs: [c]}}\nconfigs: {c: {content: 'v${V}'}}",
	} {
		t.Run(name, func(t *testing.T) {
			version := func(v string) string {
				source := write(t, map[string]string{
					"compose.yaml": "services: {web: {image: 'web:1', " + rest, ".env": "V=" + v, "sites/berlin.conf": "V=" + v, "enabled/1": "", "enabled/2": "",
				})
				require.NoError(t, os.Symlink(v, filepath.Join(source, "enabled/default")))
				return pinsOf(t, source)
			}
			first := version("1")
			require.Equal(t, first, version("1"))
			require.NotEqual(t, first, version("2"))
		})
	}
}

func TestMountedImageKeepsItsOptions(t *testing.T) {
	pins := pinsOf(t, write(t, map[string]string{
		"compose.yaml": "services: {web: {image: 'web:1', volumes: [{type: image, source: 'site:1', target: /www, image: {subpath: public}}]}}",
	}))
	require.Contains(t, pins, "source: site@sha256:1")
	require.Contains(t, pins, "subpath: public", "an override replaces the whole volume")
}

func TestTemporaryDirectoryWithinTheProject(t *testing.T) {
	source := write(t, map[string]string{"compose.yaml": "services: {web: {image: 'web:1'}}"})
	dir := filepath.Join(source, "tmp")
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, Bundle(t.Context(), "shop", source, dir, byDigest))
	require.NoDirExists(t, filepath.Join(dir, dirProject, "tmp"))
}
