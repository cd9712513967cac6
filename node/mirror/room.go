package mirror

import (
	"context"
	"errors"

	"redflag/api"
	"redflag/node/replica"
	"redflag/p2p/contentstore"
)

// reserve makes room for content, and returns errors that say what to change.
func (m *Mirror) reserve(sha256 string, size int64) (release func(), err error) {
	if limit := m.replica.Settings().Bytes(api.SettingPayloadMax); size > limit {
		return nil, api.Errorf(api.CodeTooLarge, "the file has %s, and the limit is %s", api.Bytes(size), api.Bytes(limit)).
			WithHint("raise the setting %s", api.SettingPayloadMax)
	}
	release, err = m.store.Reserve(sha256, size)
	if !errors.Is(err, contentstore.ErrNoRoom) {
		return release, err
	}
	answer := api.Errorf(api.CodeUnavailable, "node %s: %v", m.replica.ID, err).WithReason(api.ReasonNoRoom).
		WithHint("raise the setting %s", api.SettingNodeMirror)
	if size > m.replica.FreeDisk() && size <= m.replica.Settings().Bytes(api.SettingNodeMirror) {
		answer = answer.WithHint("free space on the disk of its data directory")
	}
	return nil, causedError{contentstore.ErrNoRoom, answer}
}

// GiveWay is for replica.Replica.GiveWay. It evicts the contents that no patch set and no published version keeps.
func (m *Mirror) GiveWay(_ context.Context, size int64) { m.store.GiveWay(size) }

// FreeDisk returns how many bytes may be written, if the contents that nothing keeps give way.
func (m *Mirror) FreeDisk() int64 { return m.replica.FreeDisk() + m.store.Evictable() }

// spareDisk returns the room that old contents must not take: without it the health check warns, and the daily backup may fail.
func (m *Mirror) spareDisk() int64 {
	return replica.AmpleDisk(m.replica.Settings()) - replica.MinDiskFree
}
