package web

import (
	"net/http"
	"strconv"
	"time"

	"redflag/api"
)

// Moment parses a time, or a duration before now.
func Moment(s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	return api.ParseTime(s, time.Now())
}

// The sizes of a page, in rows.
const (
	defaultPage = 100
	MaxPage     = 1000
)

// NotACursor returns the error for a cursor that no page of this listing gave.
func NotACursor(after string) error {
	return api.Errorf(api.CodeInvalid, "cursor %.64q is not one of this listing", after).WithHint("use the next of the page before")
}

// Page is a part of a list, with the cursor of the next page.
type Page[T any] struct {
	Items []T    `json:"items"` // the entries of this page
	Next  string `json:"next,omitempty"`
}

// NewPage returns a page of items. It has a next page if it is full.
func NewPage[T any](items []T, limit int, id func(T) string) Page[T] {
	p := Page[T]{Items: items}
	if len(items) == limit {
		p.Next = id(items[limit-1])
	}
	if p.Items == nil {
		p.Items = []T{}
	}
	return p
}

// PageLimit reads how many rows a request wants on a page.
func PageLimit(r *http.Request) (int, error) {
	s := r.URL.Query().Get("limit")
	if s == "" {
		return defaultPage, nil
	}
	v, err := strconv.Atoi(s)
	if err != nil || v < 1 || v > MaxPage {
		return 0, api.Errorf(api.CodeInvalid, "limit %q is out of range", s).WithHint("use 1 to %d", MaxPage)
	}
	return v, nil
}

// SelectorOf parses the selector of a query, and narrows it to the reader's scope. Without terms it selects all agents.
func SelectorOf(r *http.Request) (s api.Selector, err error) {
	if terms := r.URL.Query()["select"]; len(terms) == 0 {
		s.All = true
	} else if s, err = api.ParseSelector(terms...); err != nil {
		return s, err
	}
	return s.Within(ScopeOf(r.Context()))
}

// ValidInfoHash reports whether s has the form of an info hash: 40 lower-case hex digits.
func ValidInfoHash(s string) bool {
	if len(s) != 40 {
		return false
	}
	for i := range len(s) {
		if c := s[i]; (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// Btoi returns 1 for true and 0 for false.
func Btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
