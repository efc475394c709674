#!/bin/sh
# fetch-ovn.sh LIST ARCHITECTURE FOLDER [MIRROR…]: puts the packages of LIST for that architecture into FOLDER, and checks their SHA-256.
#
# A line of LIST has a checksum and a package: a URL, a file beside LIST, or a path in Debian's pool. The last is looked for on each MIRROR,
# and then in the archive of the line "archive URL", which keeps what Debian has replaced. Downloads use apt's proxies and trust.
# The line "unpin PACKAGE" lets that package install beside another version of ovn-common.
set -eu
list=$1 architecture=$2 folder=$3
shift 3
[ -r "$list" ] || { echo "$list: there is no such list of OVN's packages" >&2 && exit 1; }
lines=$(sed 's/#.*//; s/\r$//' "$list")
archive=$(echo "$lines" | sed -n 's/^archive  *//p')

fetch() { # fetch SOURCE CHECKSUM TARGET
  case $1 in
  *://*) /usr/lib/apt/apt-helper -qq -o APT::Sandbox::User=root download-file "$1" "$3" "SHA256:$2" ;;
  *) cp "$1" "$3" ;;
  esac && echo "$2  $3" | sha256sum --check --quiet
}

mkdir -p "$folder"
echo "$lines" | grep -E "_($architecture|all)[.]deb *$" | while read -r checksum package; do
  target=$folder/${package##*/}
  case $package in
  pool/*) sources=$(for mirror in "$@" $archive; do echo "${mirror%/}/$package"; done) ;;
  *://* | /*) sources=$package ;;
  *) sources=$(dirname "$list")/$package ;;
  esac
  while read -r source; do
    fetch "$source" "$checksum" "$target" </dev/null && continue 2
    rm -f "$target" "$target.FAILED"
  done <<END
$sources
END
  echo "$list: $package is nowhere to be had with the checksum $checksum" >&2
  exit 1
done
ls "$folder"/*.deb >/dev/null 2>&1 || { echo "$list has no package for $architecture" >&2 && exit 1; }

for name in $(echo "$lines" | sed -n 's/^unpin  *//p'); do
  for package in "$folder/$name"_*.deb; do
    dpkg-deb --raw-extract "$package" "$folder/unpinned"
    sed -i '/^Depends:/s/ovn-common ([^)]*)/ovn-common/' "$folder/unpinned/DEBIAN/control"
    dpkg-deb --root-owner-group -Znone --build "$folder/unpinned" "$package" >/dev/null
    rm -r "$folder/unpinned"
  done
done
