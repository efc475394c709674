#!/bin/sh
# Copies the Python package $1 from /packages, of an image or of a volume, into the folder above this script's, which the pod shares.
# `stay`: as one of the pod's main containers, which may come late and may not end.
# It runs in images that may be empty: every program is the busybox beside it.
set -eu
name=$1 source=${SOURCE:-/packages} tools=${0%/*} most=512 # MiB
shared=${tools%/*}
target=$shared/$name part=$shared/.$name.part
box() { "$tools/busybox" "$@"; }
unreadable="it cannot be read: make its files readable for everybody (chmod -R a+rX)"
refuse() {
  echo "package $name: $*; see docs/packages.md" >&2
  exit 1
}
there() { [ -e "$1" ]; } # of a pattern: whether it fits anything

if ! [ -e "$target" ]; then
  there "$source"/* || refuse "there is nothing in /packages: put wheels there, or what pip install --target wrote"
  size=$(box du -Lsm "$source") || refuse "$unreadable"
  [ "${size%%[!0-9]*}" -le "$most" ] || refuse "/packages holds more than $most MiB"
  box rm -rf "$part"
  box mkdir "$part"
  box cp -RL "$source"/* "$part/" || refuse "$unreadable"
  for wheel in "$part"/*.whl; do
    there "$wheel" || continue
    box unzip -qo "$wheel" -d "$part" || refuse "${wheel##*/} is no wheel"
    box rm "$wheel"
  done
  for folder in "$part"/*.data/purelib "$part"/*.data/platlib; do # a wheel may keep modules there
    if there "$folder"/*; then box cp -R "$folder"/* "$part/"; fi
  done
  there "$part"/*.dist-info/METADATA || refuse "/packages has no *.dist-info, by which Python finds plugins: put wheels there, or what pip install --target wrote"
  before=
  for folder in "$part"/*.dist-info; do # in order: versions of one package follow each other
    found=${folder##*/}
    [ "${found%%-*}" != "$before" ] || refuse "/packages has two versions of $before: leave only one there"
    before=${found%%-*}
  done
  box chmod -R a+rX "$part"
  box mv "$part" "$target"
  echo "package $name: copied"
fi
if [ "${2-}" = stay ]; then
  telling='' staying=''
  trap 'kill -KILL $telling $staying 2>/dev/null || :; exit 0' TERM
  "$tools/busybox" sleep 2147483647 & # no function: its shell would get the signal
  staying=$!
  : >"$shared/.arrivals" & # goes on when somebody reads, which may be never
  telling=$!
  wait $staying
fi
