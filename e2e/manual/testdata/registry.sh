# registry.sh NAME... serves the images of the examples under these host names, with the certificate
# registry.crt. Each image has the programs of busybox.
set -e
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout registry.key -out registry.crt \
  -subj /CN=registry -addext "subjectAltName=$(printf 'DNS:%s,' "$@")DNS:localhost"
cat >registry.yml <<END
version: 0.1
storage: {filesystem: {rootdirectory: $PWD/images}}
http: {addr: ":443", tls: {certificate: registry.crt, key: registry.key}}
END
docker-registry serve registry.yml >registry.log 2>&1 &
export SSL_CERT_FILE="$PWD/registry.crt"
until curl -fs https://localhost/v2/; do sleep 0.1; done

install -D "$(command -v busybox)" layer/bin/busybox
chroot layer /bin/busybox --install -s /bin
tar -C layer -czf layer.tgz .
for image in library/busybox:1.37 library/nginx:1.29 example/shop:2.1; do
  skopeo --insecure-policy copy --quiet tarball:layer.tgz docker://localhost/$image
done
