package payloads

import (
	"redflag/api"
	"redflag/consensus/state"
)

// levelWrappers is the level from which nodes read targets metadata in which an MSI names its product.
const levelWrappers = 10

// checkLevel refuses an install that some node of a cluster at this level cannot read. That node
// would refuse the whole targets metadata, and with it every later publication.
func checkLevel(how *api.Install, level int) error {
	const hint = "upgrade all nodes first: redflag nodes"
	switch kind := how.Kind(); {
	case (kind.IsSetup() || kind.UsesSlots()) && level < state.LevelPlatforms:
		return api.Errorf(api.CodeInvalid, "some nodes are too old for payloads of type %s", kind).WithHint(hint)
	case kind == api.InstallMSI && how.Product != "" && level < levelWrappers:
		return api.Errorf(api.CodeInvalid, "some nodes are too old for payloads of type msi with --product").WithHint(hint)
	default:
		return nil
	}
}
