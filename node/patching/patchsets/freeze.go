package patchsets

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/sources"
	"redflag/internal/sources/repomd"
)

// errUpdating is returned for a mirror whose index is newer than its lists.
var errUpdating = api.Errorf(api.CodeUnavailable, "the mirror is being updated: it lacks a list that its index names. Try again in some minutes")

// signatureSuffix is that of the signature of a repository's index. Not all have one.
const signatureSuffix = ".asc"

// freeze fetches the signed index of a package source and its lists of packages. It skips lists
// that the source lacks, unless it lacks all: mirrors leave out architectures, and a list that one
// machine names must not take the source away from the others.
func (p *PatchSets) freeze(ctx context.Context, url string, s *source) (out api.FrozenIndex, skipped []api.SkippedSource, err error) {
	if repository, ok := strings.CutSuffix(url, repomd.IndexPath); ok {
		out, err = p.freezeRepository(ctx, repository)
		return out, nil, err
	}
	base := url[:strings.LastIndexByte(url, '/')+1]
	if out, err = p.release(ctx, url, base); err != nil {
		return out, nil, err
	}
	r, err := p.Mirror.Content(out.Content)
	if err != nil {
		return out, nil, err
	}
	defer r.Close()
	release, err := sources.ReadRelease(r)
	if err != nil {
		return out, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(s.lists)) {
		list, problem := p.keepFirst(ctx, release.Forms(base, name))
		if out.Lists = append(out.Lists, list...); problem != nil {
			skipped, err = append(skipped, api.SkippedSource{URL: base + name, Reason: problem.Error(), Agents: s.lists[name]}), problem
		}
	}
	if len(out.Lists) == 0 {
		return out, nil, err
	}
	return out, skipped, nil
}

// keepFirst fetches the first form of a list that the source has, and returns that one alone.
func (p *PatchSets) keepFirst(ctx context.Context, forms []api.Content) (_ []api.Content, err error) {
	for form := range slices.Chunk(forms, 1) {
		if err = p.keepLists(ctx, form); err == nil {
			return form, nil
		}
	}
	return nil, err
}

// release fetches the index for apt. Sources without an InRelease have a Release, mostly with a
// signature of its own, as apt knows them.
func (p *PatchSets) release(ctx context.Context, url, base string) (out api.FrozenIndex, err error) {
	if out.Content, err = p.Mirror.Latest(ctx, url); api.CodeOf(err) != api.CodeNotFound {
		return out, err
	}
	release, problem := p.Mirror.Latest(ctx, base+"Release")
	if problem != nil {
		return out, err
	}
	out.Content = release
	signature, err := p.Mirror.Latest(ctx, base+"Release.gpg")
	if api.CodeOf(err) == api.CodeNotFound {
		return out, nil
	}
	out.Signature = &signature
	return out, err
}

func (p *PatchSets) keepLists(ctx context.Context, lists []api.Content) error {
	for _, l := range lists {
		err := p.Mirror.Keep(ctx, l)
		if api.CodeOf(err) == api.CodeNotFound {
			return errUpdating
		}
		if err != nil {
			return fmt.Errorf("%s: %w", l.Origins[len(l.Origins)-1], err)
		}
	}
	return nil
}

// freezeRepository fetches the metadata of a repository for dnf, as far as dnf needs it. base
// is the repository's URL, with a slash at the end.
func (p *PatchSets) freezeRepository(ctx context.Context, base string) (out api.FrozenIndex, err error) {
	url := base + repomd.IndexPath
	if out.Content, err = p.Mirror.Latest(ctx, url); err != nil {
		return out, err
	}
	r, err := p.Mirror.Content(out.Content)
	if err != nil {
		return out, err
	}
	defer r.Close()
	index, err := repomd.ReadIndex(r)
	if err != nil {
		return out, err
	}
	files := index.Used()
	if files == nil {
		return out, fmt.Errorf("%w: it has no list of packages", repomd.ErrIndex)
	}
	for _, f := range files {
		out.Lists = append(out.Lists, f.At(base))
	}
	if err := p.keepLists(ctx, out.Lists); err != nil {
		return out, err
	}
	if signature, err := p.Mirror.Latest(ctx, url+signatureSuffix); err == nil {
		out.Lists = append(out.Lists, signature)
	}
	return out, nil
}
