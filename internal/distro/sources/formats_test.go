package sources

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// A row that lacks a function would crash a node at the first scan of a machine with that format. A row that
// shares a name with another row would never be chosen.
func TestEveryFormatIsComplete(t *testing.T) {
	for _, f := range Formats {
		row := reflect.ValueOf(*f)
		for i := range row.NumField() {
			if field := row.Field(i); field.Kind() != reflect.Bool {
				require.False(t, field.IsZero(), "%s has no %s", f.Kind, row.Type().Field(i).Name)
			}
		}
		require.Same(t, f, OfKind(f.Kind))
		require.Same(t, f, OfIndex("https://packages.example.org/stable/"+f.Index))
		for _, manager := range f.Managers {
			require.Same(t, f, OfManager(manager))
			require.Contains(t, f.Programs, manager)
		}
		require.True(t, f.Older("1.9-1", "1.10-1"), f.Kind)
		require.False(t, f.IsKey([]byte("no key")), f.Kind)
	}
}
