package publish

import (
	"cmp"
	"reflect"
	"strings"

	"redflag/api"
	"redflag/trust"
)

// alreadyPublished is the refusal of t, whose version is signed as old. old is empty if it cannot be read.
func alreadyPublished(old, t trust.Target) error {
	what := "different content"
	if names := differences(old, t); payloadDigest(old) == payloadDigest(t) && len(names) > 0 {
		what = "the same file, but differs in: " + strings.Join(names, ", ")
	}
	return api.Errorf(api.CodeConflict, "%s %s is already published with %s", t.Custom.Name, t.Custom.Version, what).
		WithHint("use a new version; to publish the same file again, use the same file name and flags, such as --zstd")
}

// payloadDigest returns the SHA-256 of a target's payload before compression.
func payloadDigest(t trust.Target) string {
	if t.Custom.Coding != nil {
		return t.Custom.Coding.SHA256
	}
	return t.SHA256
}

// differences names what is signed differently about one payload. It leaves out the values, which may have passwords.
func differences(a, b trust.Target) (names []string) {
	if a.Custom.FileName != b.Custom.FileName {
		names = append(names, "file name")
	}
	if a.SHA256 != b.SHA256 {
		names = append(names, "compression")
	}
	names = append(names, differentFields(a.Custom.Install, b.Custom.Install)...)
	return append(names, differentFields(a.Custom.For, b.Custom.For)...)
}

// differentFields returns the JSON names of the fields in which two structs differ. nil counts as an empty struct.
func differentFields[T any](a, b *T) (names []string) {
	x, y := reflect.ValueOf(cmp.Or(a, new(T))).Elem(), reflect.ValueOf(cmp.Or(b, new(T))).Elem()
	for i := range x.NumField() {
		if !reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface()) {
			name, _, _ := strings.Cut(x.Type().Field(i).Tag.Get("json"), ",")
			names = append(names, strings.ReplaceAll(name, "_", " "))
		}
	}
	return names
}
