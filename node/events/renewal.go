package events

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/trust"
)

// yearlyRenewal extends all that a standing policy needs.
const yearlyRenewal = "on the computer with the signing keys: redflag keys renew"

// CredentialAdvice says what to do about a key or API token that expires.
func CredentialAdvice(op *api.Operator) string {
	renew := op.RenewCommand() + ", and replace the old one wherever it is used"
	if state.CanExtend(op, time.Now()) {
		renew = yearlyRenewal
	}
	if op.Role == api.OperatorAdmin && op.Scope == nil && !op.Live(time.Now()) {
		return renew + "; without any admin: redflag operator recover"
	}
	return renew + "; if nobody needs it any more: redflag operator revoke " + op.ID
}

// MetadataAdvice says what to do about the metadata of a role that expires.
func MetadataAdvice(role string, delegations []trust.Delegation) string {
	hasPolicy := slices.ContainsFunc(delegations, func(d trust.Delegation) bool { return d.PatchSetsOnly })
	switch {
	case role == state.RoleSnapshot || role == state.RoleTimestamp:
		return "read in the log of the leading node why it has not renewed this"
	case hasPolicy && (role == state.RoleRoot || role == state.RoleTargets):
		return yearlyRenewal
	case role == state.RoleRoot:
		return "redflag keys renew root"
	case role == state.RoleTargets:
		return "redflag keys renew targets" // and the root with it, if that has expired
	case RenewedByPolicy(role, delegations):
		return "the runs of its policy renew it, so see why they have stopped: systemctl status redflag-patches.timer redflag-patches; " +
			"if there is no timer: redflag keys renew " + role
	}
	return "publish anything of it, or: redflag keys renew " + role
}

// RenewedByPolicy reports whether the runs of a policy renew the metadata of a role.
func RenewedByPolicy(role string, delegations []trust.Delegation) bool {
	return slices.ContainsFunc(delegations, func(d trust.Delegation) bool { return d.PatchSetsOnly && d.Role == role })
}

// delegations returns the delegated roles of the current targets metadata.
func delegations(st *state.Machine) []trust.Delegation {
	targets, _ := st.TrustFile(fmt.Sprintf("%d.%s.json", st.TrustVersions()[state.RoleTargets], state.RoleTargets))
	all, _ := trust.Delegations(targets) // it fails only while there is no such metadata
	return all
}

// renewalAdvice returns the advice for the subject of an expiry, or "" if its wording has it.
func renewalAdvice(st *state.Machine, subject string) string {
	what, name, _ := strings.Cut(subject, "/")
	if Expiring(what) == ExpiringMetadata {
		return MetadataAdvice(name, delegations(st))
	}
	if op, known := st.Operator(name); known && Expiring(what) == ExpiringOperator {
		return CredentialAdvice(&op.Operator)
	}
	return ""
}
