package install

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/agent/host/versions"
	"redflag/agent/install/streams"
	"redflag/api"
	"redflag/internal/base/durable"
)

// moduleFiles lists the payload's files for the update module, sorted by name. That is either the payload itself, or every file
// at the root of the unpacked archive.
func (m *moduleInstaller) moduleFiles(job *Job) ([]streams.File, error) {
	dir := m.Store.Files(&job.New)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []streams.File
	for _, e := range entries {
		info, err := e.Info()
		switch {
		case err != nil:
			return nil, err
		case e.Name() == versions.FileRecord, e.Name() == versions.FileList:
		case !info.Mode().IsRegular() || strings.ContainsAny(e.Name(), " \n"):
			return nil, fmt.Errorf("a module's payload holds plain files without spaces in their names, and not %q", e.Name())
		default:
			files = append(files, streams.File{Name: e.Name(), Path: filepath.Join(dir, e.Name()), Size: info.Size()})
		}
	}
	return files, nil
}

// createTree creates the directory tree that the module protocol defines, with the header files. An existing tree is replaced.
func (m *moduleInstaller) createTree(job *Job) error {
	tree := m.workDir(job)
	if err := os.RemoveAll(tree); err != nil {
		return err
	}
	for _, dir := range []string{"header", "tmp"} {
		if err := os.MkdirAll(filepath.Join(tree, dir), 0o700); err != nil {
			return err
		}
	}
	name := artifactName(job.New.Name, job.New.Version)
	current := ""
	if job.Old != nil {
		current = artifactName(job.Old.Name, job.Old.Version) + "\n"
	}
	group := job.Spec().Params["artifact_group"]
	info := map[string]any{
		"payloads":          []any{map[string]string{"type": job.Spec().Module}},
		"artifact_provides": map[string]string{"artifact_name": name, "artifact_group": group},
		"artifact_depends":  map[string][]string{"device_type": {m.host.DeviceType}},
	}
	for path, content := range map[string]any{
		"version":                "3\n",
		"current_artifact_name":  current,
		"current_artifact_group": "",
		"current_device_type":    m.host.DeviceType + "\n",
		"header/artifact_name":   name,
		"header/artifact_group":  group,
		"header/payload_type":    job.Spec().Module,
		"header/header-info":     info,
		"header/type-info":       map[string]string{"type": job.Spec().Module},
		"header/meta-data":       job.metadata(),
	} {
		text, ok := content.(string)
		if !ok {
			b, err := json.Marshal(content)
			if err != nil {
				return err
			}
			text = string(b)
		}
		err := durable.WriteSynced(filepath.Join(tree, path), 0o600, func(w io.Writer) error { _, err := io.WriteString(w, text); return err })
		if err != nil {
			return err
		}
	}
	return syncTree(tree)
}

// metadata returns the content of the module's file header/meta-data.
func (j *Job) metadata() any {
	switch how := j.Spec(); {
	case how.MetaData != "":
		return how.MetaData
	case how.Params != nil:
		return how.Params
	default:
		return map[string]string{}
	}
}

func artifactName(name, version string) string { return name + "-" + version }

// copyFiles copies the payload into the module's directory "files". It is used if the module has not read the
// payload from the pipes.
func (m *moduleInstaller) copyFiles(job *Job, files []streams.File) error {
	dir := filepath.Join(m.workDir(job), "files")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for _, f := range files {
		err := durable.WriteSynced(filepath.Join(dir, f.Name), 0o600, func(w io.Writer) error { return streams.CopyFile(w, f.Path) })
		if err != nil {
			return err
		}
	}
	return syncTree(m.workDir(job))
}

// syncTree calls fsync on dir and on every directory below it.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return durable.SyncDir(path)
	})
}

// DeviceType returns the device type that is passed to update modules: the label device_type if it is valid, and
// otherwise fallback.
func DeviceType(labels map[string]string, fallback string) string {
	if t := labels["device_type"]; t != "" && api.ValidID(t) {
		return t
	}
	return fallback
}
