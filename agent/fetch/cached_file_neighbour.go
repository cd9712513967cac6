package fetch

import (
	"cmp"
	"context"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/deltas/deltaproto"
	"redflag/p2p/contentstore"
	"redflag/p2p/plan"
)

// copyOrElectRebuilder copies the file from another machine of the site. If no machine has the file, the machines agree on
// which of them fetches a delta. Both steps are skipped if a node inside the site has the file.
func (c *cachedFile) copyOrElectRebuilder(ctx context.Context) (Source, error) {
	content := c.file.Content
	if c.file.secret || c.nodeInSiteHas(ctx, content) {
		return tryNext, nil
	}
	site := &c.inSite
	site.base = c.sticks.bestBase(ctx, content, c.file.base)
	able := site.base != nil && content.Size >= deltaproto.LeastSize
	if able {
		site.whyWhole = c.deltas.checkMayRebuild(content, site.base)
		able = site.whyWhole == nil
	}
	from, s := c.electAndCopy(ctx, able)
	site.survey = s
	swarmBringsIt := s.holder != "" && content.Size > api.SmallContent // a neighbour shares a large file through the swarm
	if from == tryNext && !swarmBringsIt {
		site.rebuilds = able
		site.askLeader = true
	}
	return from, nil
}

// electAndCopy agrees with the neighbours on which machine rebuilds the file from a delta, and copies the file if a neighbour has
// it. able says whether this machine could rebuild the file. The returned survey has the neighbours' last answers.
func (c *cachedFile) electAndCopy(ctx context.Context, able bool) (Source, survey) {
	s := c.elections.electRebuilder(ctx, c.download, c.file.Content, able, c.addToCache(ctx))
	switch {
	case s.role == roleLends:
		c.countCopy(c.file.Size)
		c.recordLinkBytes(ctx, c.file, 0)
		return Source{Neighbour, s.holder}, s
	case s.holder != "":
		return c.copySmall(ctx, s), s
	}
	return tryNext, s
}

// fromFetchingNeighbour gets the file from a neighbour that fetches it for the whole site. If this machine could not rebuild the
// file from a delta, another neighbour may rebuild it. Otherwise a small file comes from the neighbour that is responsible for
// fetching it.
func (c *cachedFile) fromFetchingNeighbour(ctx context.Context) (Source, error) {
	site := &c.inSite
	if !site.askLeader {
		return tryNext, nil
	}
	if site.rebuilds && letNeighboursRebuild(ctx, site.survey, site.whyWhole) {
		from, s := c.electAndCopy(ctx, false)
		if s.holder == "" {
			from = c.copySmall(ctx, s)
		}
		if from != tryNext {
			return from, nil
		}
	}
	if site.whyWhole != nil && ctx.Err() == nil {
		c.usage.recordNoDelta(ctx, c.file.Content, site.whyWhole)
	}
	if site.survey.holder != "" {
		return tryNext, nil
	}
	return c.copySmall(ctx, site.survey), nil
}

// letNeighboursRebuild pauses after this machine has failed to rebuild a file from a delta, so that a neighbour can offer to
// rebuild the file. It returns false without a pause if there is no neighbour, or if the neighbours would fail for the same
// reason.
func letNeighboursRebuild(ctx context.Context, s survey, failure error) bool {
	why := NoDelta(failure)
	return why.NoBase+why.Unable > 0 && len(s.answering) > 0 && backoff.Sleep(ctx, 2*rebuildPause)
}

// copySmall copies a small file from the neighbour that has the file or is responsible for fetching it. It records the copy in
// the site's statistics.
func (c *cachedFile) copySmall(ctx context.Context, s survey) Source {
	from := c.copyFromChosenNeighbour(ctx, s)
	if from != tryNext {
		c.recordLinkBytes(ctx, c.file, 0)
	}
	return from
}

// copyFromChosenNeighbour copies a small file from the neighbour that has it. If no neighbour has the file, the function asks the
// machine that is responsible for fetching it. All machines of the site derive that choice from the file's hash. The result is
// tryNext if this machine is the responsible one, or if the copy fails.
func (c *cachedFile) copyFromChosenNeighbour(ctx context.Context, s survey) Source {
	id := cmp.Or(s.holder, plan.Keeper(c.file.SHA256, append(s.answering, c.cfg.ID)))
	if c.file.Size > api.SmallContent || id == c.cfg.ID {
		return tryNext
	}
	err := c.reach.retryOverLink(ctx, c.download, func(ctx context.Context) error {
		err := c.pullFrom(ctx, s.addrs[id], c.file.Content, c.progress)
		if isInterruption(err) && c.jobs.mayWaitForLink(c.download) {
			_ = c.reach.checkLink(ctx) // wait only if this machine cannot reach a node either
		}
		return err
	})
	if err != nil {
		return tryNext
	}
	c.countCopy(c.file.Size)
	return Source{Neighbour, id}
}

// pullFrom downloads a small file from a neighbour. The neighbour may first have to fetch the file itself. pullFrom gives up once
// this machine has received no file at all for siteTime.
func (f *Fetcher) pullFrom(ctx context.Context, addr string, c api.Content, p *contentstore.Progress) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for got := int64(-1); got != f.usage.received.Load() && ctx.Err() == nil; {
			got = f.usage.received.Load()
			backoff.Sleep(ctx, siteTime)
		}
		cancel(errUndelivered)
	}()
	_, err := f.cache.store.Pull(ctx, contentstore.Source{Client: f.neighbours.client(addr), Patience: f.cfg.Swarm.Patience}, c, p)
	return err
}
