//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"redflag/bench/row"
	"redflag/internal/testing/netlab"
)

// siteSize is the size of the payload for sites, in bytes.
const siteSize = 32 << 20

// siteLink is the link of a site: a thin one, as shops and ships have.
var siteLink = netlab.Link{Up: 2_000_000, Down: 8_000_000}

// sites are shops, ships or branch offices. Each has several machines behind one NAT router,
// and the machines share the router's link.
type sites struct {
	count, machines int
	link            netlab.Link
}

// parseSites reads a list such as 3x4,1x8. An empty list is not an error.
func parseSites(list string) (all []sites, err error) {
	for text := range strings.SplitSeq(list, ",") {
		if text == "" {
			continue
		}
		s := sites{link: siteLink}
		if n, err := fmt.Sscanf(text, "%dx%d", &s.count, &s.machines); n != 2 || err != nil || s.count < 1 || s.machines < 1 || s.count*s.machines > 200 {
			return nil, fmt.Errorf("%q does not describe sites: 3x4 are 3 sites of 4 machines", text)
		}
		all = append(all, s)
	}
	return all, nil
}

func (s sites) String() string { return fmt.Sprintf("%d × %d", s.count, s.machines) }

// bound returns the time that one copy of size bytes takes over the link of a site.
func (s sites) bound(size int64) time.Duration {
	return time.Duration(float64(size) / s.link.Down.BytesPerSecond() * float64(time.Second))
}

// crossing counts the bytes that have crossed the link of a site, including frame headers.
type crossing struct{ down, up int64 }

func (f *field) traffic() ([]crossing, error) {
	all := make([]crossing, len(f.sites))
	for i, s := range f.sites {
		var err error
		if all[i].down, all[i].up, err = s.Counters(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// measureSites measures each layout of sites, and for comparison one HTTP server that serves all machines.
func (o options) measureSites(ctx context.Context) error {
	if len(o.sites) == 0 {
		return nil
	}
	fmt.Println("way    sites × machines  MiB  bound s  time s  / bound  copies down  copies up  waste %  cpu %  complete")
	for _, s := range o.sites {
		r, err := o.raceSites(ctx, waySwarm, s, siteSize)
		if err != nil {
			return err
		}
		goal := "≤ 1.15"
		if s.count > 4 { // many connections run at once, and a late piece delays its whole site
			goal = "≤ 1.20"
		}
		err = errors.Join(
			row.Add(fmt.Sprintf("time / bound, %s machines", s), r.ofBound, "", goal),
			row.Add("copies down the link of a site", r.down, "", "≤ 1.08"),
			row.Add("copies up", r.up, "", "≤ 0.05"),
		)
		if err != nil {
			return err
		}
		if !o.http {
			continue
		}
		// With a single server neither figure depends on the size.
		if r, err = o.raceSites(ctx, wayHTTP, s, plainSize); err != nil {
			return err
		}
		err = errors.Join(
			row.Add("one HTTP server instead: time / bound", r.ofBound, "", ""),
			row.Add("one HTTP server instead: copies down", r.down, "", ""),
		)
		if err != nil {
			return err
		}
	}
	fmt.Println()
	return nil
}

func (o options) raceSites(ctx context.Context, way string, s sites, size int64) (r result, err error) {
	f, err := newField(o.dir, ground{sites: s}, size, o.copies)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	if r, err = f.race(ctx, way); err != nil {
		return r, err
	}
	n := s.count * s.machines
	fmt.Printf("%-6s %-17s %3d  %7.1f %7.1f %8.2f %12.3f %10.3f %8.1f %6.0f  %d/%d\n",
		way, s, size>>20, f.bound.Seconds(), r.makespan.Seconds(), r.ofBound, r.down, r.up, r.waste*100, r.cpu*100, r.complete, n)
	if r.complete < n {
		return r, fmt.Errorf("%d of %d agents are complete", r.complete, n)
	}
	return r, nil
}
