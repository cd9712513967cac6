package upgrade

const (
	// previousRelease is the release before compat.Newest.
	previousRelease = "f9356806"
	// newestLevel is the log level of compat.Newest.
	newestLevel = 13
)
