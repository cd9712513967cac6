// Package footprint decides in which forms a payload takes disk space on a machine. Agents make room by it, and nodes
// check the disk gate by it. It only looks at what is signed, and never at a disk.
package footprint

import "redflag/api"

// IsUnpacked reports whether a payload is an archive that its install unpacks. how may be nil.
func IsUnpacked(how *api.Install) bool {
	switch how.Kind() {
	case api.InstallArchive, api.InstallExec:
		return true
	case api.InstallModule:
		return how.UnpackedFiles > 0
	default:
		return false
	}
}

// IsPlainFile reports whether the downloaded file is the very file that is installed: it is neither compressed, nor a delta,
// nor an archive. An agent that makes hard links stores such a file only once. Both arguments may be nil.
func IsPlainFile(coding *api.Coding, how *api.Install) bool { return coding == nil && !IsUnpacked(how) }
