package node

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/textproto"
	"os"
	"runtime"
	"strings"

	"redflag/api"
	"redflag/internal/base/telemetry/otlp"
	"redflag/internal/base/textfile"
	"redflag/node/replica"
)

// maxHeadersFile is the maximum size of the file of --otlp-headers in bytes.
const maxHeadersFile = 64 << 10

// openExport creates the exporter to an OpenTelemetry collector. It exports nothing until the
// settings name a collector.
func (n *Node) openExport() error {
	cfg := otlp.Config{
		Target: n.exportTarget, Metrics: n.metrics.Gather, Logger: n.log.Named("otlp"),
		Changed: func() <-chan struct{} { return n.replica.Cluster.Changed() }, // the replica is opened later
		Service: replica.ServiceNode, Instance: n.cfg.ID,
		Attributes: map[string]string{"service.version": n.cfg.Version, "redflag.region": n.cfg.Region},
	}
	var err error
	if n.cfg.OTLPHeaders != "" {
		if cfg.Headers, err = readHeaders(n.cfg.OTLPHeaders); err != nil {
			return err
		}
	}
	if n.cfg.OTLPCA != "" {
		pem, err := textfile.Read(n.cfg.OTLPCA, textfile.MaxSize)
		if err != nil {
			return fmt.Errorf("read --otlp-ca: %w", err)
		}
		cfg.CAs = x509.NewCertPool()
		if !cfg.CAs.AppendCertsFromPEM(pem) {
			return api.Errorf(api.CodeInvalid, "%s contains no PEM certificate", n.cfg.OTLPCA).WithHint("pass the CA that has signed the collector's certificate: --otlp-ca FILE")
		}
	}
	n.export = otlp.New(cfg)
	n.metrics.FollowExport(n.export)
	return nil
}

// readHeaders reads a file with lines of the form "Name: value". Its errors never contain the
// values, because they are secrets.
func readHeaders(path string) (http.Header, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read --otlp-headers: %w", err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 {
		return nil, api.Errorf(api.CodeInvalid, "other users may read %s, which contains secrets", path).WithHint("chmod 600 %s", path)
	}
	b, err := textfile.Read(path, maxHeadersFile)
	if err != nil {
		return nil, fmt.Errorf("read --otlp-headers: %w", err)
	}
	headers, number := http.Header{}, 0
	for line := range strings.Lines(string(b)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, value, ok := strings.Cut(line, ":")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if !ok || name == "" || strings.ContainsAny(name, " \t") || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return nil, api.Errorf(api.CodeInvalid, "line %d of %s is not a header", number, path).WithHint("write one header per line, such as Authorization: Bearer TOKEN")
		}
		headers.Add(textproto.CanonicalMIMEHeaderKey(name), value)
	}
	return headers, nil
}

// exportTarget returns where and what to export, as the settings say now.
func (n *Node) exportTarget() otlp.Target {
	s := n.replica.Settings()
	t := otlp.Target{Endpoint: s.Get(api.SettingOTLPEndpoint), Interval: s.Duration(api.SettingOTLPInterval)}
	for name := range strings.SplitSeq(s.Get(api.SettingOTLPSignals), ",") {
		t.Signals = append(t.Signals, otlp.Signal(strings.TrimSpace(name)))
	}
	return t
}
