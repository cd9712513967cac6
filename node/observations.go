package node

import (
	"context"
	"errors"
	"time"

	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/conditions"
	"redflag/node/deltas"
	"redflag/node/estimates"
	"redflag/node/files"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
	"redflag/node/patching/compliance"
	"redflag/node/patching/history"
	"redflag/node/patching/inventory"
	"redflag/node/patching/patches"
	"redflag/node/patching/patchsets"
)

// observations are the parts of a node whose data is outside the replicated log.
type observations struct {
	copier     *observed.Copier
	inventory  *inventory.Inventory
	changelogs *advisories.Reader
	compliance *compliance.Compliance
	conditions *conditions.Conditions
	history    *history.History
	estimates  *estimates.Estimates
	files      *files.Files
}

// openObservations creates the observations and their readers. Call it after compose. The caller closes the store.
func (n *Node) openObservations(ctx context.Context) (*observed.Store, error) {
	store, err := observed.Open(ctx, n.self.Path("observed.db"), n.log)
	if err != nil {
		return nil, err
	}
	fixes := advisories.New(n.replica, store)
	n.copier = observed.NewCopier(store, n.nodes.Follow)
	n.inventory = inventory.New(n.replica, store, n.copier.Copied)
	n.changelogs = &advisories.Reader{Advisories: fixes, Replica: n.replica, Nodes: n.nodes, Mirror: n.mirror, Logger: n.log}
	n.compliance = &compliance.Compliance{
		Replica: n.replica, Store: store, Inventory: n.inventory, Advisories: fixes, Commands: n.rollouts.EachCommand, Logger: n.log,
		Current: n.hasObservations, Visible: n.metadata.Visible,
	}
	n.patches = patches.New(n.replica, fixes, n.compliance)
	n.events.MissingSince = n.compliance.Lacking
	n.conditions = &conditions.Conditions{Replica: n.replica, Presence: n.presence, Compliance: n.compliance, Reboots: n.metadata.Reboots, Logger: n.log}
	n.agents.Conditions = n.conditions
	n.compliance.Conditions = n.conditions
	n.events.Conditions = n.conditions.RoutineLookup
	n.sites.Conditions = n.conditions.Lookup
	var stored backoff.Signal
	store.Watch(func(observed.Record) { stored.Notify() })
	n.deltas = deltas.New(deltas.Config{
		Replica: n.replica, Nodes: n.nodes, Mirror: n.mirror, Installed: n.inventory.Each, SiteOf: n.sites.Of, Metered: n.cfg.NonVoter, Logger: n.log,
		InstalledChanges: &stored, FormOf: n.sites.FormOf,
	})
	n.mirror.KeepBases(n.deltas.IsBase)
	n.images.OnLayers(n.deltas.PrepareLayer)
	n.patchsets = patchsets.New(patchsets.Config{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Payloads: n.payloads, Mirror: n.mirror, Advisories: fixes,
		Installed: n.inventory.Newest, OnApproval: n.deltas.Prepare, Visible: n.metadata.Visible, Logger: n.log,
	})
	n.mirror.Pin(n.patchsets, n.images)
	n.search.Keep(n.payloads, n.patchsets, n.images)
	n.replica.GiveWay = append(n.replica.GiveWay, n.mirror.GiveWay, n.deltas.GiveWay)
	n.history = &history.History{
		Replica: n.replica, Changes: n.inventory.Changes, Commands: n.rollouts.EachCommand, PatchSet: n.patchsets.ApprovedVersion,
		Signed: n.metadata.SignedVersions, Current: n.hasObservations,
	}
	n.estimates = &estimates.Estimates{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Metadata: n.metadata, PatchSets: n.patchsets, Images: n.images, Deltas: n.deltas,
		Sites: n.sites.All, FormOf: n.sites.FormOf, Preview: n.rollouts.Preview,
	}
	n.files = &files.Files{Replica: n.replica, Estimates: n.estimates, Payloads: n.payloads, Mirror: n.mirror, Images: n.images}
	n.rollouts.DataCaps = n.estimates.DataCaps
	if err := errors.Join(n.inventory.Load(ctx), n.sites.Open(ctx, store)); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// hasObservations reports whether this node has caught up with as many nodes as a majority needs.
func (n *Node) hasObservations() bool {
	voters := 0
	for _, other := range n.nodes.All() {
		if other.Voter {
			voters++
		}
	}
	return n.copier.CaughtUp() >= voters/2
}

// expireObservations deletes old records once a day until ctx ends.
func (n *Node) expireObservations(ctx context.Context) error {
	for wait := time.Hour; backoff.Sleep(ctx, wait); wait = 24 * time.Hour {
		now := n.replica.State().LastTick() // so that a node that is cut off, or whose clock jumps, deletes nothing more
		n.deltas.Expire()
		err := errors.Join(n.inventory.Expire(ctx, now), n.changelogs.Advisories.Expire(ctx, now), n.compliance.Expire(ctx, now), n.sites.Expire(ctx, now))
		if err != nil && ctx.Err() == nil {
			n.log.Warn("old observations not deleted", telemetry.KeyError, err)
		}
	}
	return nil
}
