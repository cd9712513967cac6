# Makes the files that the examples publish.
set -e
mkdir feature clean
for step in feature/install feature/verify feature/rollback clean/run; do
  printf '#!/bin/sh\ntouch /run/$REDFLAG_NAME-$REDFLAG_VERSION-$REDFLAG_STEP\n' >$step
  chmod +x $step
done
tar -C clean -cf clean.tar .
echo firmware | tee sensor.bin >none.bin
echo '{"containers": ["registry.example/shop:7"]}' >shop.json

# The pages only publish these, which reads their first bytes. make test-platforms installs real ones.
printf '\320\317\021\340' >till.msi
printf MZ >7z2409-x64.exe
printf hsqs >gateway-8.raucb
printf 070702 >gateway-8.swu
