package health

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/events"
	"redflag/trust"
	"redflag/trust/pki"
)

// expiry is when a certificate, token or metadata file expires, and how to renew it.
type expiry struct {
	what, advice string
	at           time.Time
	// kind and name identify the expiry in events.
	kind events.Expiring
	name string
	// automatic says that the runs of a policy renew it.
	automatic bool
}

// urgent reports whether an operator must act now.
func (e expiry) urgent(now time.Time) bool {
	left := e.at.Sub(now)
	return left <= 0 || left < alarms[len(alarms)-1] && !e.harmless()
}

// harmless reports whether the end leaves the cluster itself working.
func (e expiry) harmless() bool { return e.what == ownCertificate || e.isCredential() }

// isCredential reports whether e is a key or API token other than the last admin's.
func (e expiry) isCredential() bool {
	return strings.HasPrefix(e.what, tokenOf) || strings.HasPrefix(e.what, keyOf)
}

// lapsed reports whether e is a credential that has expired.
func (e expiry) lapsed(now time.Time) bool { return e.isCredential() && !e.at.After(now) }

// critical reports whether e makes the node's check critical. A credential that has expired is a critical event, but
// does not harm the node.
func (e expiry) critical(now time.Time) bool { return e.urgent(now) && !e.isCredential() }

const (
	tokenOf        = "the API token of "
	keyOf          = "the key of "
	ownCertificate = "this node's certificate"
	day            = 24 * time.Hour
)

// alarms lists how long before an expiry operators are warned. The last warning is critical. The
// first is the default of the setting for the health check.
var alarms = []time.Duration{30 * day, 7 * day, day}

func checkCertificates(mon *Monitor, v *healthView) Finding {
	ends, err := mon.expiries()
	if err != nil {
		return Critical("a certificate cannot be read: "+err.Error(), "restore the identity directory of the data directory from a backup")
	}
	slices.SortFunc(ends, func(a, b expiry) int { return a.at.Compare(b.at) })
	mon.logAlarms(ends, v.now)
	for _, theft := range mon.replica.State().Thefts() {
		if len(theft.Left) > 0 {
			return Critical(fmt.Sprintf("node %s was stolen, and the cluster still uses keys that it had: %s", theft.Node, joined(theft.Left)),
				strings.Replace(adviceFor(StateNodeStolen), "NODE", theft.Node, 1))
		}
	}
	near := v.settings.Duration(api.SettingHealthExpiry)
	var due []string
	for _, e := range ends {
		switch left := e.at.Sub(v.now); {
		case left <= 0:
			due = append(due, fmt.Sprintf("%s expired on %s", e.what, e.at.Format(time.DateOnly)))
		case left < near:
			due = append(due, fmt.Sprintf("%s expires in %s, on %s", e.what, leftText(left), e.at.Format(time.DateOnly)))
		}
	}
	// An expired credential can stay for years, and must hide neither another warning nor its advice.
	pressing := slices.IndexFunc(ends, func(e expiry) bool { return e.at.Sub(v.now) < near && !e.lapsed(v.now) })
	access, urgent := mon.accessProblem(v.now)
	first := ends[0]
	ended := mon.replica.State().RevokedWithRenewer()
	critical := slices.IndexFunc(ends, func(e expiry) bool { return e.critical(v.now) })
	_, lacking := mon.replica.State().RequiresSignatures(v.now)
	detail := strings.Join(due, "; ")
	switch {
	case critical >= 0 && len(due) > 0:
		return Critical(detail, ends[critical].advice)
	case urgent:
		return access
	case pressing >= 0:
		return Warn(detail, ends[pressing].advice)
	case len(mon.cfg.Presence.Copied()) > 0:
		p := mon.cfg.Presence.Copied()[0]
		return Warn(fmt.Sprintf("several processes poll as agent %s, from %s: its data directory was copied", p.AgentID, strings.Join(p.Copies, " and ")),
			"give the copy an identity of its own: stop its agent, run redflag agent reset-identity there, and start it with a token and another ID").
			withReason(api.ReasonAgentCloned)
	case len(lacking) > 0:
		return Warn("these operators have an API token of an earlier version: "+strings.Join(lacking, ", ")+". Until they have keys, one stolen node can change everything",
			"redflag operator upgrade --credential FILE, with the file of each; or revoke them: redflag operator revoke "+lacking[0])
	case mon.signed(v).crowded != Finding{}:
		return mon.signed(v).crowded
	case access != Finding{}:
		return access
	case len(ended) > 0:
		return Warn("these credentials were revoked with the person who had renewed them: "+strings.Join(ended, ", "),
			"create each again with redflag operator create, and give it to its program; if nothing needs it: redflag operator revoke "+ended[0])
	case len(due) == 0:
		return OK(nextRenewal(ends, mon.operators()))
	default:
		return Warn(detail, first.advice)
	}
}

func joined(keys []api.TheftKey) string {
	texts := make([]string, len(keys))
	for i, k := range keys {
		texts[i] = string(k)
	}
	return strings.Join(texts, ", ")
}

func leftText(left time.Duration) string {
	if left >= 2*day {
		return fmt.Sprintf("%d days", left/day)
	}
	return left.Round(time.Hour).String()
}

// logAlarms logs each warning about an expiry once, and again after a restart of the node.
func (mon *Monitor) logAlarms(ends []expiry, now time.Time) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	if mon.alarmed == nil {
		mon.alarmed = map[string]time.Duration{}
	}
	for _, e := range ends {
		key := e.what + e.at.String()
		reached := alarmOf(e.at.Sub(now))
		last, alarmed := mon.alarmed[key]
		if reached == 0 || (alarmed && reached >= last) || e.what == ownCertificate {
			continue
		}
		mon.alarmed[key] = reached
		log := mon.log.Warn
		if reached == alarms[len(alarms)-1] {
			log = mon.log.Error
		}
		log("expires soon", "what", e.what, "at", e.at.UTC().Format(time.RFC3339), "days", int(reached/day), "next", e.advice)
	}
}

// alarmOf returns the last warning that is due when the given time is left, 0 for none.
func alarmOf(left time.Duration) (reached time.Duration) {
	for _, a := range alarms {
		if left <= a {
			reached = a
		}
	}
	return reached
}

// expiriesOf returns the expiries for the API, the next first.
func (mon *Monitor) expiriesOf() []api.Expiry {
	ends, err := mon.expiries()
	if err != nil {
		return nil // checkCertificates reports the error
	}
	out := make([]api.Expiry, len(ends))
	for i, e := range ends {
		out[i] = api.Expiry{What: e.what, At: e.at.UTC()}
	}
	slices.SortFunc(out, func(a, b api.Expiry) int { return a.At.Compare(b.At) })
	return out
}

// expiries lists everything that operators must renew, with the time when it expires. Snapshot,
// timestamp and this node's certificate are renewed automatically: they are included only if that is
// late.
func (mon *Monitor) expiries() ([]expiry, error) {
	own, err := os.ReadFile(mon.replica.Path("identity", "cert.pem"))
	if err != nil {
		return nil, err
	}
	now, key := mon.cfg.Clock(), expiryInputs{mon.replica.State().Applied(), string(own), string(mon.creds.Authorities())}
	ends, err := mon.ends.Get(key, now, func() ([]expiry, error) { return mon.readExpiries(own, now) })
	return slices.Clone(ends), err
}

// expiryInputs is what the result of expiries depends on, apart from the time.
type expiryInputs struct {
	applied          uint64
	own, authorities string
}

func (mon *Monitor) readExpiries(own []byte, now time.Time) ([]expiry, error) {
	at, err := CertificateEnd(own)
	if err != nil {
		return nil, err
	}
	var ends []expiry
	if at.Sub(now) <= mon.replica.CertificateLife()/6 {
		ends = append(ends, expiry{
			what: ownCertificate, at: at, kind: events.ExpiringNode, name: mon.replica.ID,
			advice: "its automatic renewal is late; read why in the log of the node, and check that there is a leader: redflag nodes",
		})
	}
	authorities, err := pki.Bundle(mon.creds.Authorities())
	if err != nil {
		return nil, err
	}
	for i, a := range authorities {
		what := "the cluster's CA"
		if i > 0 {
			what = "the CA " + a.ID[:8]
		}
		ends = append(ends, expiry{
			what: what, at: a.NotAfter, kind: events.ExpiringCA, name: a.ID[:8],
			advice: "redflag ca rotate",
		})
	}
	ends = append(ends, mon.operatorEnds(now)...)
	return append(ends, mon.metadataEnds(now)...), nil
}

// operatorEnds returns when the last admin's key expires, if that is soon, and the ends of
// long-lived keys and API tokens, from their last week until they are renewed or revoked. Programs such as
// timers and Prometheus use these, and fail from that day on. Those that live for less than four weeks are
// meant to end.
func (mon *Monitor) operatorEnds(now time.Time) (ends []expiry) {
	last, soon := mon.lastAdmin(now)
	if soon {
		e := expiry{
			what: "the last admin's key (" + last.ID + ")", at: last.ExpiresAt, kind: events.ExpiringOperator, name: last.ID,
			advice: last.RenewCommand(),
		}
		if !last.Live(now) {
			e.advice = adviceFor(StateNoAdmin)
		}
		ends = append(ends, e)
	}
	for _, op := range mon.replica.State().Operators() {
		due := needsRenewing(&op.Operator) && op.ExpiresAt.Sub(now) < 7*day
		if !due || (soon && op.ID == last.ID) {
			continue
		}
		what := keyOf
		if op.Token {
			what = tokenOf
		}
		ends = append(ends, expiry{
			what: what + op.ID, at: op.ExpiresAt, kind: events.ExpiringOperator, name: op.ID,
			advice: events.CredentialAdvice(&op.Operator),
		})
	}
	return ends
}

// lastAdmin returns the admin whose key expires last, or none while the founder's key is valid.
// soon is false while more than a third of the key's validity is left.
func (mon *Monitor) lastAdmin(now time.Time) (last api.Operator, soon bool) {
	if founder, _ := mon.replica.State().Operator(api.Founder); founder.ID != "" && founder.Live(now) {
		return last, false
	}
	for _, op := range mon.replica.State().Operators() {
		if state.IsClusterAdmin(&op.Operator) && op.RevokedAt.IsZero() && op.ExpiresAt.After(last.ExpiresAt) {
			last = op.Operator
		}
	}
	return last, last.ID != "" && last.ExpiresAt.Sub(now) <= last.ExpiresAt.Sub(last.CreatedAt)/3
}

func (mon *Monitor) metadataEnds(now time.Time) (ends []expiry) {
	delegations := mon.metadata.Delegations()
	for role := range mon.replica.State().TrustVersions() {
		online := role == state.RoleSnapshot || role == state.RoleTimestamp
		topLevel := online || role == state.RoleRoot || role == state.RoleTargets
		if !topLevel && !slices.ContainsFunc(delegations, func(d trust.Delegation) bool { return d.Role == role }) {
			continue // the role was removed: agents no longer use its file
		}
		if at, found := mon.metadata.Expiry(role); found && (!online || at.Before(now)) {
			ends = append(ends, expiry{
				what: "the signed " + role + " metadata", at: at, kind: events.ExpiringMetadata, name: role,
				advice: events.MetadataAdvice(role, delegations), automatic: events.RenewedByPolicy(role, delegations),
			})
		}
	}
	return ends
}

// CertificateEnd returns when a PEM certificate expires.
func CertificateEnd(b []byte) (time.Time, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return time.Time{}, fmt.Errorf("no certificate in %d bytes", len(b))
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, err
	}
	return cert.NotAfter, nil
}
