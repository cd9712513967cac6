// Package dashboard tests the dashboard in a browser, with a real cluster behind it.
package dashboard
