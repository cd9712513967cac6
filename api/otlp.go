package api

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// The settings of the export to an OpenTelemetry collector. They hold no
// credentials, because every operator can read settings.
const (
	SettingOTLPEndpoint SettingKey = "otlp.endpoint"
	SettingOTLPSignals  SettingKey = "otlp.signals"
	SettingOTLPInterval SettingKey = "otlp.metrics_interval"
)

var otlpSpecs = []SettingSpec{
	{Key: SettingOTLPEndpoint, Type: SettingText, Scope: ScopeNode, Unit: "a base URL, such as https://collector.example.org:4318", Check: checkOTLPEndpoint, Description: "OpenTelemetry collector that nodes export to by OTLP/HTTP, at /v1/logs, /v1/metrics and /v1/traces below this address; plain HTTP only on the node's own host; empty for none. Pass credentials to each node with --otlp-headers"},
	{Key: SettingOTLPSignals, Type: SettingText, Default: strings.Join(otlpSignals, ","), Scope: ScopeNode, Unit: "a comma-separated list of logs, metrics and traces", Check: checkOTLPSignals, Description: "what nodes export; logs are their own lines and those of the agents that poll them"},
	{Key: SettingOTLPInterval, Type: SettingDuration, Default: "60s", Min: "1s", Max: "1h", Scope: ScopeNode, Description: "time between two exports of a node's metrics"},
}

var otlpSignals = []string{"logs", "metrics", "traces"}

func checkOTLPEndpoint(value string) error {
	if value == "" {
		return nil
	}
	u, err := url.Parse(value)
	if err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return Errorf(CodeInvalid, "the collector's address is not a URL").WithHint("for example https://collector.example.org:4318")
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return Errorf(CodeInvalid, "the collector's address holds more than a host and a path").
			WithHint("settings can be read by every operator: start the nodes with --otlp-headers instead")
	}
	if ip := net.ParseIP(u.Hostname()); u.Scheme == "http" && !strings.EqualFold(u.Hostname(), "localhost") && (ip == nil || !ip.IsLoopback()) {
		return Errorf(CodeInvalid, "plain HTTP is only allowed for a collector on the node's own host").WithHint("use https://, with --otlp-ca where its CA is your own")
	}
	return nil
}

func checkOTLPSignals(value string) error {
	for s := range strings.SplitSeq(value, ",") {
		if !slices.Contains(otlpSignals, strings.TrimSpace(s)) {
			return Errorf(CodeInvalid, "signal %.32q is not known", s).WithHint("use any of %s", strings.Join(otlpSignals, ","))
		}
	}
	return nil
}
