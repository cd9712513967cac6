package snapshots

import (
	"reflect"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// revived returns the commands that revoke again what a restored state accepts and the present one does not. A restore
// does not run them: the present state may be the work of a thief, or of the mistake that it is to undo.
func revived(restored, present *state.Machine) (commands []string) {
	restored.EachAgent(func(a *api.Agent) {
		if present.Revoked(a.KeyID) {
			commands = append(commands, "redflag agents revoke "+a.ID)
		}
	})
	for _, op := range restored.Operators() {
		if now, ok := present.Operator(op.ID); ok && op.Live(time.Now()) && !now.RevokedAt.IsZero() {
			commands = append(commands, "redflag operator revoke "+op.ID)
		}
	}
	before := restored.People()
	for _, person := range present.People() {
		if !person.RevokedAt.IsZero() && slices.ContainsFunc(before, func(p api.Operator) bool { return p.ID == person.ID && !p.RevokedAt.Equal(person.RevokedAt) }) {
			commands = append(commands, "redflag operator revoke "+person.ID)
		}
	}
	for _, p := range restored.Providers() {
		if now, ok := present.Provider(p.Name); !ok || now.Issuer != p.Issuer || !reflect.DeepEqual(now.Rules, p.Rules) {
			commands = append(commands, "redflag provider remove "+p.Name)
		}
	}
	for _, token := range restored.Tokens() {
		if now, ok := present.Token(token.ID); ok && now.Revoked && !token.Revoked {
			commands = append(commands, "redflag token revoke "+token.ID)
		}
	}
	for _, theft := range present.Thefts() {
		if before, ok := restored.Theft(theft.Node); !ok || before.RemovedAt.Before(theft.RemovedAt) {
			commands = append(commands, "redflag nodes remove "+theft.Node+" --stolen")
		}
	}
	return commands
}
