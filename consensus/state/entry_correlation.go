package state

// DescribeRequest returns a short description of what an entry changes, and the correlation ID of the request that
// caused it. Both are "" unless the entry creates a rollout or edits settings.
func DescribeRequest(entry []byte) (what, correlation string) {
	switch TypeOfEntry(entry) {
	case TypeCreateRollout, TypeEditSettings, TypeSigned:
	default:
		return "", ""
	}
	_, b, err := decodeEntry(entry)
	if err != nil {
		return "", ""
	}
	switch e := unsigned(b).(type) {
	case CreateRollout:
		return "rollout " + e.ID, e.CorrelationID
	case EditSettings:
		return "settings", e.CorrelationID
	default:
		return "", ""
	}
}
