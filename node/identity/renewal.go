package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// renewInvalid renews a certificate that expired while the node was off, or that is not
// yet valid because the clock was ahead when it was signed. The node signs the new one
// with its sealed copy of the CA's key: if all nodes were off for that long, no node has a
// valid certificate with which it could ask another.
func (i *Identity) renewInvalid() error {
	now := time.Now()
	if now.Before(i.creds.ValidFrom()) {
		// If this clock is behind instead, the node can start: the clock may still be corrected.
		if err := i.selfRenew(); err != nil {
			i.log.Warn("own certificate not yet valid and not renewed: check the clock", telemetry.KeyError, err)
		}
		return nil
	}
	if now.Before(i.creds.ValidUntil()) {
		return nil
	}
	return i.selfRenew()
}

// selfRenew signs this node's next certificate with the saved key of the CA.
func (i *Identity) selfRenew() error {
	sealed, err := i.creds.SavedIssuer()
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeUnauthenticated, "this node's certificate is valid from %s to %s only",
			i.creds.ValidFrom().UTC().Format(time.RFC3339), i.creds.ValidUntil().UTC().Format(time.RFC3339)).
			WithHint("check the clock, or let the node join again: --join HOST:PORT --token TOKEN with an empty --data-dir")
	}
	if err != nil {
		return err
	}
	csr, err := i.creds.CSR()
	if err != nil {
		return err
	}
	cert, err := i.selfSign(sealed, csr, i.creds.Identity())
	if err != nil {
		return fmt.Errorf("renew expired certificate: %w", err)
	}
	i.log.Info("certificate renewed: the old one was not valid at this time")
	return i.creds.Renew(cert, nil)
}

// selfSign returns a certificate for this node, signed with the sealed key of the CA.
func (i *Identity) selfSign(sealed, csr []byte, id pki.Identity) ([]byte, error) {
	key, err := i.sealing.Open(sealed, replica.SealCA)
	if err != nil {
		return nil, err
	}
	authority, err := pki.ParseIssuer(i.creds.Authorities(), key)
	if err != nil {
		return nil, err
	}
	return authority.Sign(csr, id, replica.CertificateLife(api.Settings{}), time.Now())
}

// ReplaceKey gives the node whose files were unpacked from a backup into dataDir a new key and certificate.
// If the node was removed after the backup, agents refuse its old key.
func ReplaceKey(dataDir string) (err error) {
	i := New(Config{Self: replica.Self{DataDir: dataDir}})
	dir := i.cfg.Path("identity")
	if i.creds, err = pki.LoadCredentials(dir); err != nil {
		return err
	}
	if i.sealing, err = LoadSealingKeys(dir); err != nil {
		return err
	}
	sealed, err := i.creds.SavedIssuer()
	if err != nil {
		return err
	}
	if err := os.Remove(i.cfg.Path("identity", pki.KeyFile)); err != nil {
		return err
	}
	csr, _, err := i.newCSR()
	if err != nil {
		return err
	}
	cert, err := i.selfSign(sealed, csr, i.creds.Identity())
	if err != nil {
		return err
	}
	return pki.SaveCredentials(dir, cert, i.creds.Authorities())
}
