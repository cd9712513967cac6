package apt

import (
	"context"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/fetch/local"
	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
)

// fetch downloads the packages of the plan into the job's own directory, and plans again without those that their source
// refuses, lacks or has wrong. It needs no lock: apt would wait for that of dpkg, and then hold it for all the hours of a download.
func (j *job) fetch(ctx context.Context, out io.Writer) error {
	for len(j.plan.Changes) > 0 { // each round adds to j.refused
		j.plan.Files = j.chosenFiles(ctx)
		if err := j.MayFetch(ctx, j.plan, basesIn(ctx, j.database(), local.New(j.Socket)).requestFor); err != nil {
			return err
		}
		output := &process.Tail{Keep: maxOutput}
		err := j.apt(ctx, io.MultiWriter(out, output), j.upgrade(j.plan.Changes, "--download-only", "-o", "Debug::NoLocking=true")...)
		if err == nil {
			return nil
		}
		kept := j.keepRefused(ctx, output.String())
		if kept == 0 {
			_, reason := j.Cause(output.String())
			return j.unrepaired(ctx, api.Failf(j.classOfFetch(output.String()), "fetch packages: %s (%w)", reason, err))
		}
		if err := j.planWithoutRefused(ctx); err != nil {
			return j.unrepaired(ctx, err)
		}
	}
	return nil
}

// classOfFetch returns the class of a download that has failed, and has kept nothing back. A wrong file is then
// the link's fault, unless the job needs all of its packages.
func (j *job) classOfFetch(output string) api.ErrorClass {
	class := classOf(output, api.ErrorNetwork)
	if class == api.ErrorVerify && len(refusedFiles(output)) > 0 && !j.needsAll() {
		return api.ErrorNetwork
	}
	return class
}

// needsAll reports whether the job is a rollback or a release upgrade, which can keep no package back.
func (j *job) needsAll() bool { return j.Back || j.Set.Upgrade != nil }

// chosenFiles returns Plan.Files. It asks apt only if the set has several files of a version.
func (j *job) chosenFiles(ctx context.Context) (sums []string) {
	versions := map[aptVersion]bool{}
	for _, p := range j.Set.Packages {
		versions[aptVersion{p.Name, p.Arch, p.Version}] = true
	}
	if len(versions) == len(j.Set.Packages) {
		return nil
	}
	for _, f := range j.plannedFiles(ctx) {
		sums = append(sums, f.SHA256)
	}
	return sums
}

func (j *job) plannedFiles(ctx context.Context) map[aptVersion]aptFile {
	argv := j.argv(j.upgrade(j.plan.Changes, quiet, "--print-uris", "-o", "Debug::NoLocking=true", "-o", "Acquire::ForceHash=sha256", "-o", "Dir::Cache::archives=/nonexistent/")...)
	out, _ := process.Ask(ctx, process.Question{Argv: argv, Env: env}) // the download reports an error
	files, _ := parseFiles(strings.NewReader(out))
	return files
}

// failedFetch matches the line with the address of a file, and either the status with which its server has answered or
// apt's verdict on its content.
var failedFetch = regexp.MustCompile(`(?m)^E: (Failed to fetch (\S+)  (?:(\d{3})\b|Hash Sum mismatch|File has unexpected size|Size mismatch).*)`)

// refusal is apt's complaint about a file.
type refusal struct {
	words string
	// denied says that the source does not give the file to this machine. Otherwise it is missing or wrong there.
	denied bool
}

// refusedFiles returns the files that a source has answered for without delivering them, by name.
func refusedFiles(output string) map[string]refusal {
	found := map[string]refusal{}
	for _, m := range failedFetch.FindAllStringSubmatch(output, -1) {
		status, _ := strconv.Atoi(m[3]) // it has three digits, or none
		if status == 0 || sources.Refuses(status) || sources.Lacks(status) {
			found[path.Base(plainPath(webAddress(m[2])))] = refusal{secreturl.Redact(m[1]), sources.Refuses(status)}
		}
	}
	return found
}

// keepRefused keeps back the packages that a download's output shows to be refused, and returns their number.
func (j *job) keepRefused(ctx context.Context, output string) (kept int) {
	refusals := refusedFiles(output)
	if j.needsAll() || len(refusals) == 0 {
		return 0
	}
	files := j.plannedFiles(ctx)
	for _, c := range j.plan.Changes {
		file := files[aptVersion{c.Name, c.Arch, c.Version}]
		why, refused := refusals[path.Base(plainPath(file.URL))]
		if file.URL == "" || !refused || patchset.Has(j.refused, c) {
			continue
		}
		if !why.denied && !j.nodesLack(ctx, file) {
			break
		}
		j.plan.KeepBack(c, api.KeptSource, why.words)
		j.refused = append(j.refused, c)
		kept++
	}
	return kept
}

// nodesLack reports whether a node says that it cannot get a file either. During an outage, the nodes may have a file that
// its source has replaced, and a wrong file may be the login page of a hotspot.
func (j *job) nodesLack(ctx context.Context, file aptFile) bool {
	probe := filepath.Join(j.Dir, "probe")
	err := local.New(j.Socket).Get(ctx, api.Content{SHA256: file.SHA256, Size: file.Size, Origins: []string{file.URL}}, probe, func(int64) {})
	_ = os.Remove(probe)
	return local.NodesLack(err)
}

// planWithoutRefused replaces the plan. apt keeps back the updates that need a refused package.
func (j *job) planWithoutRefused(ctx context.Context) error {
	j.plan.Kernels, j.plan.Unneeded, j.plan.Undo = nil, nil, nil
	if err := j.settle(ctx, j.withoutRefused(j.taken)); err != nil {
		return err
	}
	if err := j.planUnused(ctx); err != nil {
		return err
	}
	return j.noteUndo(ctx)
}

func (j *job) withoutRefused(take []choice) []choice {
	return slices.DeleteFunc(take, func(c choice) bool { return patchset.Has(j.refused, c.PackageChange) })
}
