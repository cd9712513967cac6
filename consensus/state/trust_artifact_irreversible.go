package state

import "bytes"

// A version can be signed as a point of no return (api.Install.Irreversible). The state keeps that fact in a row of its
// own, because machines keep a withdrawn version, while the metadata no longer has it.

func irreversibleKey(name, version string) []byte {
	return metaKey("irreversible\x00" + name + "\x00" + version)
}

// noteIrreversible records the irreversible versions in a new signed metadata file.
func (t *tx) noteIrreversible(f roleFile) {
	if !t.hasNewRules() || !listsVersions(f.role) || !bytes.Contains(f.Bytes, []byte(`"irreversible"`)) {
		return
	}
	for _, v := range SignedVersions(f.Bytes) {
		if v.Install != nil && v.Install.Irreversible {
			t.put(irreversibleKey(v.Name, v.Version), true)
		}
	}
}

// IsIrreversible reports whether a version is or was signed as a point of no return.
func (m *Machine) IsIrreversible(name, version string) bool {
	return m.read(irreversibleKey(name, version), new(bool))
}

func (m *Machine) isIrreversibleLocked(name, version string) bool {
	return version != "" && m.readLocked(irreversibleKey(name, version), new(bool))
}
