package apt

import (
	"context"
	"path/filepath"
	"strings"
	"sync"

	"redflag/agent/fetch/local"
	"redflag/agent/host/process"
	"redflag/agent/packages/dpkg"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
)

// bases finds the installed packages that apt's downloads replace, from which the agent may rebuild them. Without
// one the agent fetches the whole file, so errors count as no answer.
type bases struct {
	database  dpkg.Database
	installed func() []pkgbase.Package
	files     func() map[aptVersion]aptFile
}

// newBases returns the bases of the machine that apt's configuration describes. It runs programs when first used.
func newBases(ctx context.Context, config Message, agent *local.Agent) *bases {
	admin := filepath.Dir(config.path("Dir", "Dir::State", "Dir::State::status"))
	root, usual := strings.CutSuffix(admin, "var/lib/dpkg")
	if !usual {
		root = "/"
	}
	return basesIn(ctx, dpkg.Database{Args: []string{"--root=" + root, "--admindir=" + admin}}, agent)
}

func basesIn(ctx context.Context, database dpkg.Database, agent *local.Agent) *bases {
	b := &bases{database: database}
	b.installed = sync.OnceValue(func() (list []pkgbase.Package) {
		all, _ := b.database.Packages(ctx)
		for _, p := range all {
			if p.Status.Complete() {
				list = append(list, pkgbase.Package{Name: p.Name, Version: p.Version, Arch: p.Arch})
			}
		}
		return list
	})
	b.files = sync.OnceValue(func() map[aptVersion]aptFile {
		if !agent.UsesDeltas(ctx) {
			return nil
		}
		return stillOffered(ctx, b.installed())
	})
	return b
}

// request returns the request for content that apt saves under this name.
func (b *bases) request(c api.Content, file string) local.Request {
	wanted, ok := versionOf(filepath.Base(file))
	if b == nil || !ok || !strings.HasSuffix(file, ".deb") {
		return local.Request{Content: c}
	}
	return b.requestFor(api.PatchPackage{Name: wanted.name, Version: wanted.version, Arch: wanted.arch, Content: c})
}

// requestFor returns the request for a package.
func (b *bases) requestFor(wanted api.PatchPackage) local.Request {
	r := local.Request{Content: wanted.Content}
	if wanted.Size < deltaproto.LeastSize {
		return r
	}
	p, ok := pkgbase.Package{Name: wanted.Name, Version: wanted.Version, Arch: wanted.Arch}.BaseAmong(b.installed())
	if !ok {
		return r
	}
	r.Installed = &pkgbase.Installed{Package: p, Root: b.database.Root(), Admin: b.database.Dir()}
	f := b.files()[aptVersion{p.Name, p.Arch, p.Version}]
	if old := (api.Content{SHA256: f.SHA256, Size: f.Size, Origins: []string{f.URL}}); old.Validate() == nil {
		r.InstalledFile = old
	}
	return r
}

// stillOffered returns the files of those installed versions that a source has. apt-get names none unless it has
// all that it is asked for, so apt-cache selects them first.
func stillOffered(ctx context.Context, installed []pkgbase.Package) map[aptVersion]aptFile {
	ask := func(argv ...string) string {
		out, _ := process.Ask(ctx, process.Question{Argv: argv, Codes: []int{aptFailed}})
		return out
	}
	spec := func(p pkgbase.Package) string { return p.Name + ":" + p.Arch + "=" + p.Version }
	var all, offered []string
	for _, p := range installed {
		all = append(all, spec(p))
	}
	for stanza := range strings.SplitSeq(ask(append([]string{"apt-cache", "show"}, all...)...), "\n\n") {
		field := func(name string) string {
			_, rest, _ := strings.Cut("\n"+stanza, "\n"+name+": ")
			value, _, _ := strings.Cut(rest, "\n")
			return value
		}
		if field("Filename") != "" {
			offered = append(offered, spec(pkgbase.Package{Name: field("Package"), Version: field("Version"), Arch: field("Architecture")}))
		}
	}
	if len(offered) == 0 {
		return nil
	}
	files, _ := parseFiles(strings.NewReader(ask(append([]string{"apt-get", "download", "--print-uris", "-o", "Acquire::ForceHash=sha256"}, offered...)...)))
	return files
}
