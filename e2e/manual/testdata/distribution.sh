# distribution.sh PACKAGE=VERSION... adds packages to the signed source in www/, whose key is
# www/key.gpg. The version 3.0.22-1 fixes the CVE of the examples.
set -e
if ! test -d www; then
  mkdir -p www/pool www/dists/stable/main/binary-all
  gpg --quiet --batch --passphrase '' --quick-gen-key test@example.invalid ed25519 sign never
  gpg --export >www/key.gpg
fi
for package; do
  name=${package%=*} version=${package#*=}
  source=$(echo "$name" | sed s/libssl3/openssl/)
  mkdir -p "$package/DEBIAN" "$package/usr/share/doc/$name"
  printf 'Package: %s\nSource: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n' \
    "$name" "$source" "$version" >"$package/DEBIAN/control"
  test "$version" != 3.0.22-1 ||
    printf 'openssl (3.0.22-1) stable; urgency=high\n\n  * Fix CVE-2026-54874.\n\n' >"$package/usr/share/doc/$name/changelog.Debian"
  dpkg-deb -Zgzip --build "$package" www/pool
done
cd www
apt-ftparchive packages pool >dists/stable/main/binary-all/Packages
rm -f dists/stable/InRelease
o="-o APT::FTPArchive::Release"
apt-ftparchive $o::Label=Example-Security $o::Suite=stable $o::Codename=stable $o::Architectures=all $o::Components=main release dists/stable >../Release
gpg --batch --clearsign --output dists/stable/InRelease ../Release
