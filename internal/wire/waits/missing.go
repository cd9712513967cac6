package waits

import "redflag/api"

// MissingAdvice says how to replace a file of a version that no node and no machine has.
func MissingAdvice(artifact, version string, isImage bool) string {
	switch {
	case isImage:
		return "push the image to its registry again, or publish a version with another image"
	case artifact == api.PatchesArtifact:
		return "approve the updates again under a new name: redflag patches approve NAME"
	}
	return "publish the same file again: redflag publish FILE --name " + artifact + " --version " + version
}
