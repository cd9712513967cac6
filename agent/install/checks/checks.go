// Package checks runs health checks on this machine: programs, services, ports and URLs.
//
// It must never change the machine, nor decide what a failed check means.
package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"redflag/api"
)

// timeout limits one check.
const timeout = 10 * time.Second

// Run runs all checks once, and returns the errors of those that do not pass. out gets what
// programs print.
func Run(ctx context.Context, all []api.HealthCheck, out io.Writer) error {
	var errs []error
	for _, c := range all {
		if err := once(ctx, c, out); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c, err))
		}
	}
	return errors.Join(errs...)
}

func once(ctx context.Context, c api.HealthCheck, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch c.Kind {
	case api.CheckCommand:
		return runLine(ctx, c.Target, out)
	case api.CheckUnit:
		return serviceRuns(ctx, c.Target, out)
	case api.CheckTCP:
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", c.Target)
		if err != nil {
			return err
		}
		return conn.Close()
	case api.CheckHTTP:
		return get(ctx, c.Target)
	default:
		return fmt.Errorf("this agent does not know the check %q", c.Kind)
	}
}

// client follows no redirect to another place and uses no proxy: the check
// asks this machine's service.
var client = &http.Client{
	Transport:     &http.Transport{DisableKeepAlives: true, Proxy: nil},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func get(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("it answers %s", resp.Status)
	}
	return nil
}
