package fleet

import (
	"strings"

	"redflag/api"
)

// reasonOfCheck returns the reason of a health check's result. Nodes up to 1.1.0 send only the text.
func reasonOfCheck(c api.Check) api.Reason {
	switch {
	case c.Reason != "":
		return c.Reason
	case strings.HasPrefix(c.Detail, "several processes poll as agent"):
		return api.ReasonAgentCloned
	case c.Detail == "redflag backup has not been used in this cluster":
		return api.ReasonNoBackup
	}
	return ""
}
