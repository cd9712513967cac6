package identity

import (
	"fmt"

	"redflag/api"
	"redflag/trust/pki"
)

// DefaultRegion is the region of a node whose configuration names none.
const DefaultRegion = "default"

// CheckName returns an error unless the configured node may use the stored identity id. A node can take another
// region, except DefaultRegion, which means that the flag was forgotten.
func (i *Identity) CheckName(id pki.Identity) *api.Error {
	if id.ID == i.cfg.ID && (id.Region == i.cfg.Region || i.cfg.Region != DefaultRegion) {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "%s belongs to node %s in region %s", i.cfg.DataDir, id.ID, id.Region).
		WithHint("start it with --id %s --region %s, or use an empty --data-dir", id.ID, id.Region)
}

// takeRegion replaces a certificate that names another region than the configuration. The running node then
// announces its region to the cluster, as it does its address.
func (i *Identity) takeRegion() error {
	id := i.creds.Identity()
	former := id.Region
	if former == i.cfg.Region {
		return nil
	}
	sealed, err := i.creds.SavedIssuer()
	if err != nil {
		return api.Errorf(api.CodeConflict, "the node cannot sign a certificate for the region %s: %v", i.cfg.Region, err).
			WithHint("first start it with --region %s, and wait until redflag nodes shows it alive", former)
	}
	csr, err := i.creds.CSR()
	if err != nil {
		return err
	}
	id.Region = i.cfg.Region
	cert, err := i.selfSign(sealed, csr, id)
	if err != nil {
		return fmt.Errorf("sign a certificate for the new region: %w", err)
	}
	if err := pki.SaveCredentials(i.cfg.Path("identity"), cert, i.creds.Authorities()); err != nil {
		return err
	}
	i.log.Warn("node moved to another region: the machines and settings of its former region have not moved", "former_region", former,
		"next", "to move the machines: redflag agents move --select region:"+former+" "+id.Region)
	return i.creds.Reload()
}
