package web

import (
	"context"

	"redflag/api"
)

// Sight says what a route shows to an operator who may read about some agents only.
type Sight int

// The sights. A route is closed until it says otherwise.
const (
	Closed Sight = iota
	Common       // the answer has no facts about the fleet
	Scoped       // the handler narrows its answer, with SelectorOf or package view
)

type scopeKey struct{}

// WithScope returns the context of a request whose answer must be about the agents of a scope only.
func WithScope(ctx context.Context, scope *api.Selector) context.Context {
	return context.WithValue(ctx, scopeKey{}, scope)
}

// ScopeOf returns the agents that the answer to a request may be about, or nil for all.
func ScopeOf(ctx context.Context) *api.Selector {
	scope, _ := ctx.Value(scopeKey{}).(*api.Selector)
	return scope
}
