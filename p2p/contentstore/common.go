package contentstore

import "os"

// commonSuffix names an empty file that marks content as common.
const commonSuffix = ".common"

// SetCommon records that content is common: the cluster has delivered it, and would have delivered it to any machine.
// Failures are ignored: the content then counts as this machine's own.
func (s *Store) SetCommon(sha256 string) { _ = os.WriteFile(s.path(sha256+commonSuffix), nil, 0o600) }

// IsCommon returns what SetCommon has recorded.
func (s *Store) IsCommon(sha256 string) bool {
	_, err := os.Stat(s.path(sha256 + commonSuffix))
	return err == nil
}
