package cli

import (
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"redflag/api"
)

// Do connects and sends one request, as api.Client.Do does. A change gets a correlation ID.
func Do(cmd *cobra.Command, method, path string, in, out any) error {
	client, err := Connect(cmd)
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	if method != http.MethodGet {
		ctx = api.WithCorrelation(ctx, "")
	}
	return client.Do(ctx, method, path, in, out)
}

// Print prints v as JSON if --json is set, and otherwise calls forPeople with it.
func Print[T any](cmd *cobra.Command, v T, forPeople func(T) error) error {
	if WantsJSON(cmd) {
		return PrintJSON(cmd.OutOrStdout(), v)
	}
	return forPeople(v)
}

// Send sends a request, and prints the answer as Print does.
func Send[T any](cmd *cobra.Command, method, path string, in any, forPeople func(T) error) error {
	var answer T
	if err := Do(cmd, method, path, in, &answer); err != nil {
		return err
	}
	return Print(cmd, answer, forPeople)
}

// Show is Send for a GET request.
func Show[T any](cmd *cobra.Command, path string, forPeople func(T) error) error {
	return Send(cmd, http.MethodGet, path, nil, forPeople)
}

// ShowList is Show for a listing that the API returns as a whole. It applies --limit.
func ShowList[T any](cmd *cobra.Command, path string, forPeople func([]T) error) error {
	var all []T
	if err := Do(cmd, http.MethodGet, path, nil, &all); err != nil {
		return err
	}
	return Print(cmd, FirstOf(cmd, all), forPeople)
}

// ShowPages is ShowList for a paginated listing.
func ShowPages[T any](cmd *cobra.Command, path string, query url.Values, forPeople func([]T) error) error {
	client, err := Connect(cmd)
	if err != nil {
		return err
	}
	all, err := api.List[T](cmd.Context(), client, path, query, LimitOf(cmd))
	if err != nil {
		return err
	}
	return Print(cmd, all, forPeople)
}

// Connected returns the RunE of a command that begins by connecting.
func Connected(run func(cmd *cobra.Command, client *api.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		client, err := Connect(cmd)
		if err != nil {
			return err
		}
		return run(cmd, client, args)
	}
}
