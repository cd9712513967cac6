package images

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
)

// mirrorsKey is the list of mirrors for Docker Hub in daemon.json.
const mirrorsKey = "registry-mirrors"

// enableDocker makes Docker use the agent for Docker Hub and, if Docker uses containerd's image store,
// for other registries too. The older image store ignores the files for those registries.
func enableDocker(root, addr string, registries []string) (Plan, error) {
	path := filepath.Join(root, dockerFile)
	if docker := runningDocker(root); docker != nil && slices.ContainsFunc(docker.args, func(a string) bool { return strings.HasPrefix(a, "--registry-mirror") }) {
		return Plan{}, api.Errorf(api.CodeConflict, "Docker is started with --registry-mirror, and would not start with an entry in %s", path).
			WithHint("remove that flag, or add --registry-mirror=http://%s to it", addr)
	}
	p, err := changeDocker(path, func(mirrors []string) []string {
		if slices.Contains(mirrors, "http://"+addr) {
			return mirrors
		}
		return append([]string{"http://" + addr}, mirrors...)
	})
	if err != nil {
		return p, err
	}
	err = p.add(dockerHosts(root, addr, registries))
	return p, err
}

// dockerHosts writes the files for registries other than Docker Hub. Docker no longer applies
// insecure-registries to a registry with a mirror, so those get no file, and lose that of an earlier run.
func dockerHosts(root, addr string, registries []string) (p Plan, err error) {
	certs, insecure := filepath.Join(root, dockerCerts), insecureRegistries(root)
	earlier, err := removeHosts(certs)
	if err != nil {
		return p, err
	}
	p.Changes = slices.DeleteFunc(earlier.Changes, func(c Change) bool { return !isInsecure(insecure, filepath.Base(filepath.Dir(c.Path))) })
	var others []string
	for _, r := range registries {
		switch {
		case r == api.DockerHub:
		case isInsecure(insecure, r):
			p.leave(r, "Docker would no longer treat it as an insecure registry")
		default:
			others = append(others, r)
		}
	}
	err = p.add(perRegistry([]string{certs}, hosts(addr, asksForReferrers(root)), others))
	return p, err
}

func disableDocker(root, addr string) (Plan, error) {
	p, err := changeDocker(filepath.Join(root, dockerFile), func(mirrors []string) []string {
		return slices.DeleteFunc(slices.Clone(mirrors), func(m string) bool { return strings.TrimSuffix(m, "/") == "http://"+addr })
	})
	if err != nil {
		return p, err
	}
	err = p.add(removeHosts(filepath.Join(root, dockerCerts)))
	return p, err
}

// member is a key of a JSON object, with its value as it was written.
type member struct {
	key   string
	value json.RawMessage
}

// changeDocker changes the mirrors in daemon.json, and keeps everything else in its order.
func changeDocker(path string, change func([]string) []string) (Plan, error) {
	old, err := read(path)
	if err != nil {
		return Plan{}, err
	}
	members, err := parseObject(old)
	var mirrors []string
	at := slices.IndexFunc(members, func(m member) bool { return m.key == mirrorsKey })
	if err == nil && at >= 0 {
		err = json.Unmarshal(members[at].value, &mirrors)
	}
	if err != nil {
		return Plan{}, api.Errorf(api.CodeConflict, "%s is not understood: %v", path, err).WithHint("correct the file first")
	}
	next := change(mirrors)
	if slices.Equal(next, mirrors) {
		return Plan{}, nil
	}
	value, err := json.Marshal(next)
	if err != nil {
		return Plan{}, err
	}
	var p Plan
	switch {
	case len(next) == 0:
		members[at].value = value
		p.emptied = []Change{{Path: path, Text: formatObject(members)}}
		members = slices.Delete(members, at, at+1)
	case at >= 0:
		members[at].value = value
	default:
		members = append(members, member{mirrorsKey, value})
	}
	p.Changes = []Change{{Path: path, Text: formatObject(members)}}
	if target, _ := os.Readlink(path); len(members) == 0 && target == "" { // a symlinked file is not deleted
		p.Changes[0].Text = nil
	}
	return p, nil
}

// parseObject returns the members of a JSON object; none for an empty file.
func parseObject(b []byte) ([]member, error) {
	if len(bytes.TrimSpace(b)) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(b, &map[string]json.RawMessage{}); err != nil { // the whole file is one object
		return nil, err
	}
	var members []member
	dec := json.NewDecoder(bytes.NewReader(b))
	if _, err := dec.Token(); err != nil {
		return nil, err
	}
	for dec.More() {
		key, err := dec.Token()
		if err != nil {
			return nil, err
		}
		m := member{}
		m.key, _ = key.(string)
		if err := dec.Decode(&m.value); err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}

func formatObject(members []member) []byte {
	var out bytes.Buffer
	out.WriteString("{\n")
	for i, m := range members {
		key, _ := json.Marshal(m.key) // a string
		out.WriteString("  ")
		out.Write(key)
		out.WriteString(": ")
		out.Write(m.value)
		if i < len(members)-1 {
			out.WriteByte(',')
		}
		out.WriteByte('\n')
	}
	out.WriteString("}\n")
	return out.Bytes()
}
