package health

import (
	"cmp"
	"fmt"
	"time"
)

const (
	adviceWitnesses = "repeat redflag provider set, with nodes that can reach the issuer as --witness, and with --issuer-ca if it has a private CA"
	adviceAPICert   = "renew the files of --api-cert and --api-key; the node reads them without a restart"
)

// accessProblem returns what keeps people from signing in, or soon will. Without a problem, the Finding is zero.
func (mon *Monitor) accessProblem(now time.Time) (_ Finding, critical bool) {
	signIn, urgent := mon.cfg.IssuerProblem()
	certificate, expired := mon.cfg.APICertProblem(now)
	signIn = cmp.Or(signIn, mon.witnessProblem())
	switch {
	case urgent:
		return Critical(signIn, adviceWitnesses), true
	case expired:
		return Critical(certificate, adviceAPICert), true
	case signIn != "":
		return Warn(signIn, adviceWitnesses), false
	case certificate != "":
		return Warn(certificate, adviceAPICert), false
	}
	return Finding{}, false
}

// witnessProblem says which provider admits nobody, or may not once its issuer has other keys.
func (mon *Monitor) witnessProblem() string {
	st := mon.replica.State()
	for _, p := range st.Providers() {
		if len(p.AcceptedKeys()) == 0 {
			return "nobody can sign in at " + p.Name + ": its witnesses agree on no key"
		}
		if lost := st.LostWitnesses(&p); len(lost) > 0 {
			return fmt.Sprintf("the witness %s of the identity provider %s is no longer a node", lost[0], p.Name)
		}
		for _, id := range p.Witnesses {
			if p.Statements[id].Number == 0 {
				return fmt.Sprintf("the witness %s has not fetched the keys of the identity provider %s", id, p.Name)
			}
		}
	}
	return ""
}
