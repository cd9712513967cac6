package apt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
)

// Files in the directory of a job.
const (
	fileConfig   = "apt.conf"
	dirLists     = "lists"
	dirArchives  = "archives"
	dirMethods   = "methods"
	filePins     = "preferences" // apt reads it before the directory with the administrators' preferences
	fileOpenPins = "preferences.open"
	fileFrozen   = "frozen.json"
	fileCache    = "lists.bin"
)

// machineConfig is the part of the machine's own configuration that a job needs.
type machineConfig struct {
	methods     string   // directory of apt's transports
	lists       []string // directories in which the machine and the agent have lists
	preferences []byte   // text of the file with the preferences
	sourceList  string   // the file with package sources
	sourceParts string   // the directory with more of them
	kinds       []string // kinds of indexes other than lists of packages
}

// configure writes apt's configuration for this job. The machine's own configuration is
// read first, so its sources, keys and proxies stay in force.
func (j *job) configure(ctx context.Context) (err error) {
	for _, dir := range []string{dirLists + "/partial", dirArchives + "/partial", dirMethods} {
		if err := os.MkdirAll(filepath.Join(j.Dir, dir), 0o755); err != nil {
			return fmt.Errorf("make directory for apt: %w", err)
		}
	}
	if j.own, err = j.readConfig(ctx); err != nil {
		return err
	}
	config := j.config()
	if j.newSources != nil {
		more, err := j.newSources.Copy(j.Dir)
		if err != nil {
			return err
		}
		config = append(config, more...)
		j.own.preferences = j.newSources.Preferences()
	}
	if err := durable.WriteFile(filepath.Join(j.Dir, filePins), j.own.preferences, 0o644); err != nil {
		return err
	}
	if j.Confined {
		if err := j.confineSources(); err != nil {
			return fmt.Errorf("copy apt's list of repositories: %w", err)
		}
	}
	transport := Transport{Binary: j.Binary, Socket: j.Socket, PatchSet: filepath.Join(j.Dir, fileFrozen), Own: j.own.methods}
	if err := durable.WriteJSON(transport.PatchSet, j.Frozen()); err != nil {
		return err
	}
	if err := transport.Write(filepath.Join(j.Dir, dirMethods)); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(j.Dir, fileConfig), config, 0o644)
}

// writeListsConfig writes the configuration with which apt fetches only the lists of packages, through the
// agent, into dir.
func (own machineConfig) writeListsConfig(b *strings.Builder, dir string) {
	set := func(key, value string) { fmt.Fprintf(b, "%s %q;\n", key, value) }
	for _, scheme := range Schemes {
		set("Dir::Bin::Methods::"+scheme, filepath.Join(dir, dirMethods, scheme))
	}
	set("Dir::State::Lists", filepath.Join(dir, dirLists))
	set("APT::Sandbox::User", "root")       // only root may enter the agent's directory
	set("Acquire::Retries::Delay", "false") // apt 2.6 can hang forever after a delayed retry of a dead source
	set("Acquire::Languages", "none")
	set("Acquire::IndexTargets::deb-src::Sources::DefaultEnabled", "false")
	set("Acquire::PDiffs", "false") // their index alone is larger than a delta
	for _, other := range own.lists {
		set(optionOtherLists+"::", other)
	}
	b.WriteString("Acquire::CompressionTypes::Order { \"xz\"; \"gz\"; \"zst\"; \"bz2\"; };\n") // the formats that nodes keep
	for _, kind := range own.kinds {                                                           // apt ignores a whole source if one index is missing
		set("Acquire::IndexTargets::deb::"+kind+"::DefaultEnabled", "false")
	}
	// These hooks would mark the machine's own lists as fresh, and on Ubuntu download outside the mesh.
	for _, hook := range []string{"Pre-Invoke", "Post-Invoke", "Post-Invoke-Success"} {
		fmt.Fprintf(b, "#clear APT::Update::%s;\n", hook)
	}
}

// config returns the text of apt's configuration.
func (j *job) config() []byte {
	var b strings.Builder
	j.own.writeListsConfig(&b, j.Dir)
	set := func(key, value string) { fmt.Fprintf(&b, "%s %q;\n", key, value) }
	set("Dir::Cache::Archives", filepath.Join(j.Dir, dirArchives))
	set("Dir::Cache::pkgcache", "")
	if j.Set.Upgrade != nil { // it follows the machine's rule for recommendations: a release moves features into new packages
		set("Dir::Cache::srcpkgcache", filepath.Join(j.Dir, fileCache))
	} else {
		set("Dir::Cache::srcpkgcache", "")
		set("APT::Install-Recommends", "false") // only what the approved packages need
	}
	set("Dir::Etc::Preferences", filepath.Join(j.Dir, filePins))
	set("Acquire::Check-Valid-Until", "false")             // the patch set names the SHA-256 of each index
	set("Acquire::Check-Date", "false")                    // the machine's clock does not matter for a frozen index
	set("APT::Get::Always-Include-Phased-Updates", "true") // the operator's waves replace the distribution's phases
	set("APT::Solver", "internal")                         // apt 3's solver does not say why it adds a package
	for _, option := range []string{"Install-Suggests", "Get::AllowUnauthenticated", "Get::AutomaticRemove", "Get::AutomaticRemove::Kernels", "Get::Purge", "Get::Fix-Missing"} {
		set("APT::"+option, "false") // override what administrators have set for their own apt calls
	}
	if j.Confined {
		j.writeConfinedConfig(set)
	}
	if j.Back {
		set("APT::Get::allow-downgrades", "true")
		j.writeSavedConfig(&b)
	}
	set("DPkg::Lock::Timeout", fmt.Sprint(int(patchset.LockTime.Seconds())))
	b.WriteString("Dpkg::Options { \"--force-confdef\"; \"--force-confold\"; };\n")
	return []byte(b.String())
}

// readConfig reads the machine's own configuration.
func (m *Manager) readConfig(ctx context.Context) (own machineConfig, err error) {
	ask := func(args ...string) (string, error) {
		text, err := process.Ask(ctx, process.Question{Argv: slices.Concat([]string{"apt-config"}, m.Apt, args), Env: env})
		return text, wrap("read apt's configuration", err)
	}
	paths, err := ask("shell", "METHODS", "Dir::Bin::Methods/d", "LISTS", "Dir::State::Lists/d", "PREFERENCES", "Dir::Etc::Preferences/f",
		"SOURCES", "Dir::Etc::SourceList/f", "PARTS", "Dir::Etc::SourceParts/d")
	if err != nil {
		return own, err
	}
	values := shellValues(paths)
	own.methods, own.lists = values["METHODS"], []string{values["LISTS"]}
	own.sourceList, own.sourceParts = values["SOURCES"], values["PARTS"]
	own.preferences, err = durable.ReadFile(values["PREFERENCES"], api.MaxPatchSet)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return own, fmt.Errorf("read apt's preferences: %w", err)
	}
	if m.AgentLists != "" {
		own.lists = append(own.lists, filepath.Join(m.AgentLists, dirLists))
	}
	all, err := ask("dump", "--format", "%f%n")
	if err != nil {
		return own, err
	}
	for line := range strings.Lines(all) {
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), "Acquire::IndexTargets::deb::")
		if kind, _, _ := strings.Cut(rest, "::"); ok && kind != "" && kind != "Packages" && !slices.Contains(own.kinds, kind) {
			own.kinds = append(own.kinds, kind)
		}
	}
	return own, nil
}
