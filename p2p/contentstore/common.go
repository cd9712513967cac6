package contentstore

import "os"

// commonSuffix is the suffix of an empty marker file. The marker says that the cluster would deliver the content to
// any machine.
const commonSuffix = ".common"

// SetCommon marks content as common, which means that the cluster would deliver it to any machine. Errors are
// ignored: without the marker, the content counts as private to this machine.
func (s *Store) SetCommon(sha256 string) { _ = os.WriteFile(s.path(sha256+commonSuffix), nil, 0o600) }

// IsCommon reports whether SetCommon has marked the content as available to any machine.
func (s *Store) IsCommon(sha256 string) bool {
	_, err := os.Stat(s.path(sha256 + commonSuffix))
	return err == nil
}
