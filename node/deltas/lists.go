package deltas

import (
	"errors"
	"io"
	"os"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/distro/sources/bounded"
	"redflag/payload/delta"
)

// writeUnpacked creates the file path, a patch between the contents of two lists of packages. No program compresses a
// list to the distribution's bytes again, but the signed index also names the SHA-256 of its content.
func (d *Deltas) writeUnpacked(path string, base, result api.Content) error {
	from, to := path+".base", path+".result"
	if err := d.unpack(from, base); err != nil {
		return baseError(err)
	}
	if err := d.unpack(to, result); err != nil {
		return err
	}
	return create(path, func(w io.Writer) error { return delta.MakeFiles(w, from, to, level) })
}

func (d *Deltas) unpack(path string, list api.Content) error {
	packed, err := d.cfg.Mirror.Content(list)
	if err != nil {
		return err
	}
	defer packed.Close()
	plain, done, err := bounded.Unpack(packed)
	if err != nil {
		return err
	}
	defer done()
	return create(path, func(w io.Writer) error {
		_, err := io.Copy(w, bounded.Reader(plain, "the list", deltaproto.MaxList))
		return err
	})
}

func create(path string, fill func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(fill(f), f.Close())
}
