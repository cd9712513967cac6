package apt

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/fetch/local"
	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
)

// update has apt fetch the frozen indexes, and finds out which of the machine's package sources it
// can use. It returns an error if none is left, or if a file of the set could not be fetched.
func (j *job) update(ctx context.Context) error {
	if j.allSaved() {
		return nil
	}
	output := &process.Tail{Keep: maxOutput}
	// apt fails if any source fails. The other sources are still usable, so check the lists instead.
	if err := j.apt(ctx, output, "update"); err != nil {
		if class, reason := j.Cause(output.String()); class == api.ErrorDisk {
			return api.Failf(class, "fetch the lists of packages into %s: %s", j.Dir, reason)
		}
	}
	configured, err := j.sources(ctx, "--no-release-info")
	if err != nil {
		return err
	}
	fetched, err := j.sources(ctx)
	if err != nil {
		return err
	}
	j.plan.Used = fetched
	for _, url := range configured {
		if slices.Contains(fetched, url) {
			continue
		}
		if err := j.skip(ctx, url, output.String()); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(fetched, func(url string) bool { return strings.Contains(url, "://") }) {
		return nil
	}
	return patchset.NoSources(classOf(fmt.Sprint(j.plan.Result.Sources), api.ErrorRefused), j.plan.Result.Sources)
}

// skip notes why apt has no lists for a package source. output is the output of the update.
func (j *job) skip(ctx context.Context, url, output string) error {
	s := api.SkippedSource{URL: secreturl.Redact(url)}
	i := slices.IndexFunc(j.Set.Indexes, func(i api.FrozenIndex) bool { return plainPath(folderOf(i.Origins[0])) == plainPath(url) })
	if i < 0 {
		s.Reason = j.NotFrozen(s.URL)
	} else {
		if err := j.missing(ctx, j.Set.Indexes[i]); err != nil {
			return err
		}
		s.Reason = complaint(output, url)
	}
	if s.Reason != "" { // a source without packages has no lists either
		j.plan.Result.Sources = append(j.plan.Result.Sources, s)
	}
	return nil
}

// missing returns an error if the agent cannot get a frozen index or one of its lists.
func (j *job) missing(ctx context.Context, index api.FrozenIndex) error {
	for _, c := range append([]api.Content{index.Content}, index.Lists...) {
		probe := filepath.Join(j.Dir, "probe")
		err := local.New(j.Socket).Get(ctx, c, probe, func(int64) {})
		_ = os.Remove(probe)
		if err != nil {
			return patchset.Missing(c.Origins[0], err)
		}
	}
	return nil
}

// ofVerifier matches what apt 3 says before the words of sqv, which would otherwise not fit into a result.
var ofVerifier = regexp.MustCompile(`^.*error message is: `)

// complaint returns the first line of apt's output about a source, such as why it refuses the
// signature, or "".
func complaint(output, url string) string {
	root, suite, _ := strings.Cut(strings.TrimSuffix(strings.TrimSuffix(url, "./"), "/"), "/dists/")
	for line := range strings.Lines(output) {
		if strings.Contains(line, root+" "+suite) || strings.Contains(line, url) {
			return ofVerifier.ReplaceAllString(strings.TrimSpace(line), "OpenPGP signature verification failed: ")
		}
	}
	for line := range strings.Lines(output) { // apt uses another name for the source, such as a mirror list's
		if strings.HasPrefix(line, "E: ") {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// sources returns the directories of the indexes that the machine uses: with --no-release-info all
// that are configured, otherwise those of which apt has the lists.
func (j *job) sources(ctx context.Context, options ...string) (urls []string, err error) {
	args := append([]string{"indextargets", "--format", "$(BASE_URI)"}, options...)
	text, err := process.Ask(ctx, process.Question{Argv: j.argv(append(args, "Created-By: Packages")...), Env: env})
	if err != nil {
		return nil, fmt.Errorf("list the machine's repositories: %w", err)
	}
	for line := range strings.Lines(text) {
		if url := resolve(strings.TrimSpace(line)); !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls, nil
}

func folderOf(url string) string { return url[:strings.LastIndexByte(url, '/')+1] }

// plainPath returns a URL without escapes or empty path segments.
func plainPath(address string) string {
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok {
		return address
	}
	if plain, err := url.PathUnescape(rest); err == nil {
		rest = plain
	}
	for strings.Contains(rest, "//") {
		rest = strings.ReplaceAll(rest, "//", "/")
	}
	return scheme + "://" + rest
}

// resolve returns the address that apt tries first for a local mirror list, such as
// mirror+file:/etc/apt/mirrors/debian.list/dists/stable/. It returns other addresses unchanged.
func resolve(address string) string {
	rest, ok := strings.CutPrefix(address, "mirror+file:")
	if !ok {
		return address
	}
	rest = "/" + strings.TrimLeft(rest, "/")
	for list := filepath.Clean(rest); list != "/"; list = filepath.Dir(list) {
		info, err := os.Stat(list)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		b, err := durable.ReadFile(list, maxRelease)
		if err != nil {
			return address
		}
		for line := range strings.Lines(string(b)) {
			if f := strings.Fields(line); len(f) > 0 && !strings.HasPrefix(f[0], "#") {
				return strings.TrimSuffix(f[0], "/") + strings.TrimPrefix(rest, list)
			}
		}
	}
	return address
}
