package demo

import (
	"context"
	"time"
)

// chapterLimit bounds each chapter. A busy machine needs far less.
const chapterLimit = 5 * time.Minute

// chapter is a part of the story. run adds what it has measured to the summary.
type chapter struct {
	title string
	run   func(context.Context, *Summary) error
}

// Tell runs the chapters of the story. It stops after a chapter whose result is not OK.
func (m *Mesh) Tell(ctx context.Context) (Summary, error) {
	chapters := []chapter{
		{"Twelve machines share one download, under rate limits", m.rollOut},
		{"The next version travels as a delta", m.update},
		{"The leader dies, and the other nodes carry on", m.loseLeader},
		{"A bad version stops at the canary, and is rolled back", m.stopBadVersion},
	}
	var s Summary
	for i, c := range chapters {
		m.Heading("%d of %d: %s", i+1, len(chapters), c.title)
		limited, cancel := context.WithTimeout(ctx, chapterLimit)
		err := c.run(limited, &s)
		cancel()
		if err != nil || !s.OK(m.Chaos) {
			return s, err
		}
	}
	m.Heading("Afterwards: the state of the fleet")
	return s, m.conclude(ctx, &s)
}

// conclude follows the chapters. The data cap comes last, because it slows the polls down.
func (m *Mesh) conclude(ctx context.Context, s *Summary) error {
	ctx, cancel := context.WithTimeout(ctx, chapterLimit)
	defer cancel()
	scanned := !m.NoScan && m.scanHost(ctx)
	if m.Stays {
		m.prepareVisit(ctx, scanned)
	}
	return m.showSites(ctx, s)
}
