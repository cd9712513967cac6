package state

// RequestOf returns what an entry changes, in a few words, and the correlation id
// of the request behind it. Both are "" for entries without a request, and for the
// frequent ones that polls cause.
func RequestOf(entry []byte) (what, correlation string) {
	switch TypeOfEntry(entry) {
	case TypeCreateRollout, TypeEditSettings, TypeSigned:
	default:
		return "", ""
	}
	_, b, err := decodeEntry(entry)
	if err != nil {
		return "", ""
	}
	if s, ok := b.(signed); ok {
		b = s.change
	}
	switch e := b.(type) {
	case CreateRollout:
		return "rollout " + e.ID, e.CorrelationID
	case EditSettings:
		return "settings", e.CorrelationID
	default:
		return "", ""
	}
}
