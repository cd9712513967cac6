// Package otlp exports log lines, metrics and spans to an OpenTelemetry collector,
// by OTLP over HTTP with protobuf encoding (opentelemetry.io/docs/specs/otlp).
//
// It must never block its callers: the queues are limited, and what does not fit is
// dropped and counted. It must never write to disk, and never put the credentials
// that it sends into a log line or an error.
package otlp
