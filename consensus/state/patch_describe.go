package state

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"slices"

	"redflag/api"
)

// DescribeSet tells the state what a patch set contains. Any node may propose it, because the state checks the
// signed hash. Repeating it is accepted.
type DescribeSet struct {
	Version string `cbor:"1,keyasint"`
	Payload []byte `cbor:"2,keyasint"` // compressed with DEFLATE
}

// NewDescribeSet returns the log entry that tells the replicated state what a patch set contains. payload is the signed
// file of the set.
func NewDescribeSet(version string, payload []byte) (DescribeSet, error) {
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.DefaultCompression)
	if err != nil {
		return DescribeSet{}, err
	}
	_, err = w.Write(payload)
	err = errors.Join(err, w.Close())
	return DescribeSet{Version: version, Payload: packed.Bytes()}, err
}

func (DescribeSet) entryType() EntryType { return TypeDescribeSet }

func (e DescribeSet) apply(t *tx) []*api.Error { return singleResult(e.describe(t)) }

func (e DescribeSet) describe(t *tx) *api.Error {
	x := t.machine.index
	if x.sets[e.Version] != nil {
		return nil
	}
	var signed api.Artifact
	if !t.get(artifactKey(api.PatchesArtifact, e.Version), &signed) && !t.get(withdrawnKey(api.PatchesArtifact, e.Version), &signed) {
		return api.Errorf(api.CodeNotFound, "there is no patch set %.128q", e.Version)
	}
	payload, ok := e.decompressAndVerify(&signed)
	if !ok {
		return api.Errorf(api.CodeInvalid, "this is not the payload that was signed as patch set %s", e.Version)
	}
	t.forgetUnusedSets()
	var row setRow
	t.get(idKey(keySet, e.Version), &row)
	ifExcluded := row.setContents(payload)
	row.Passes = append(row.Passes, x.blocksOverriddenByExclusion(&row, ifExcluded)...)
	t.put(idKey(keySet, e.Version), row)
	x.addSet(e.Version, row)
	t.completeBlocks(e.Version)
	for _, r := range slices.Clone(x.active) {
		if r.row.installsPatchSet() && r.row.Version == e.Version {
			// Loading the progress makes the commit of this entry evaluate the wave again. With the set's contents
			// known, the wave can choose substitute test machines (canaries).
			t.progressOf(r.row.ID)
			t.cancelUnstartedCommands(r, x.sets[e.Version].foreign)
			t.cancelMissedSets(&r.row)
		}
	}
	return nil
}

// decompressAndVerify returns the decompressed payload, and whether it has the hash that the operator signed.
func (e DescribeSet) decompressAndVerify(signed *api.Artifact) (payload []byte, ok bool) {
	length, want := signed.Content()
	payload, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(e.Payload)), min(length, maxSetBytes)+1))
	sum := sha256.Sum256(payload)
	return payload, err == nil && hex.EncodeToString(sum[:]) == want
}

// setContents fills the row from the signed payload of a patch set. If the payload is invalid or too large, the row
// gets no versions. The result lists the IDs of the blocks that the set overrides only if an operator has excluded
// their faulty package.
func (r *setRow) setContents(payload []byte) (ifExcluded []string) {
	r.Described = true
	var set api.PatchSet
	if set.Decode(payload) != nil || len(set.Packages) > maxSetPackages || len(set.Indexes) > maxSetIndexes {
		return nil
	}
	if year := set.Frozen.UTC().Year(); year > 0 && year <= 9999 { // a time outside of these years could not be decoded again
		r.Frozen = set.Frozen.UTC()
	}
	r.Policy = truncate(set.Policy, maxID)
	r.Base = truncate(set.Base, maxID)
	r.CatchUp = set.CatchUp
	if set.Upgrade != nil {
		r.UpgradeFrom = truncate(set.Upgrade.From, maxID)
	}
	r.Passes = set.Passes[:min(len(set.Passes), maxElements)]
	r.Excepted = set.Excepted[:min(len(set.Excepted), maxElements)]
	r.KnowsBlocks = set.Passes != nil || set.Policy != ""
	for i := range set.Packages {
		r.Versions = append(r.Versions, set.Packages[i].PackageVersion())
	}
	r.Releases = map[string][]string{}
	for _, index := range set.Indexes {
		if len(index.Origins) > 0 {
			r.Releases[index.Origins[0]] = index.Releases[:min(len(index.Releases), maxElements)]
		}
	}
	return set.PassesIfExcluded
}
