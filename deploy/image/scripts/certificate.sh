# shellcheck shell=bash disable=SC2034
# Sourced by start-ovs.sh: by what the southbound database knows this node.
#
# OWN     where the node's own key and certificate are, which outlive the pod: `ovnloom certificate` makes and renews them
# FORMER  what all nodes had in common in older versions; there only in a cluster that had it, and used until the node has its own
# IN_USE  a link to either: ovn-controller reads the files again when they change
OWN=$C IN_USE=/run/tls FORMER=${FORMER_TLS_DIR:-/var/run/former-tls}
TLS=()
[ "$PROTOCOL" = tcp ] || TLS=("--private-key=$IN_USE/node.pem" "--certificate=$IN_USE/node.pem" "--ca-cert=$IN_USE/ca.pem")

# ovn-controller tries them in a random order. That spreads the nodes, and lets the number of relays change while they run.
southbound() { # its addresses; with a certificate of its own a node is let in at another port (nodes.sh)
  if [ "$PROTOCOL" = tcp ]; then remotes 6642 "${RELAY_PORTS[@]}"
  elif [ $IN_USE -ef /run/tls-of-all ]; then remotes 6642
  else remotes 6649 "${RELAY_PORTS[@]}"; fi
}
use() { ln -sfn "$1" $IN_USE.new && mv -T $IN_USE.new $IN_USE && show_certificates; }
show_certificates() { # without the key: kube-ovn-cni tells when they expire
  local shown=/run/ovn/node
  if [ "$PROTOCOL" = ssl ] && openssl x509 -in $IN_USE/node.pem -out $shown.crt.new 2>/dev/null && openssl x509 -in $IN_USE/ca.pem -out $shown-ca.crt.new 2>/dev/null
  then mv $shown.crt.new $shown.crt && mv $shown-ca.crt.new $shown-ca.crt
  else rm -f $shown.crt* $shown-ca.crt*; fi
}
choose_certificate() {
  if [ "$PROTOCOL" = tcp ] || [ -s $OWN/node.pem ] || [ ! -r "$FORMER/key" ]; then
    use $OWN
    return
  fi
  log "this node has no certificate of its own yet: it takes the former one of all nodes"
  mkdir -p /run/tls-of-all
  (umask 077 && cat "$FORMER/key" "$FORMER/cert" >/run/tls-of-all/node.pem) && cat "$FORMER/cacert" >/run/tls-of-all/ca.pem && use /run/tls-of-all
}
certified() { [ "$PROTOCOL" = tcp ] || [ -s $IN_USE/node.pem ]; }
refused() { # the authority of nodes is another one than when this node was given its certificate: it was deleted and made again
  local remote said
  for remote in $(remotes 6649 | tr , ' '); do
    said=$(ovsdb-client "${TLS[@]}" -t 5 list-dbs "$remote" 2>&1) && return 1
    [[ $said != *"certificate verify failed"* ]] || return 0
  done
  return 1
}
keep_certificate() { # for ever, in the background
  local next again=()
  trap 'kill $! 2>/dev/null; exit' TERM
  ! [ $IN_USE/node.pem -ef $OWN/node.pem ] || ! refused || again=(--renew)
  while :; do
    if next=$(ovnloom certificate $OWN --chassis "$(cat $C/system-id.conf)" "${again[@]}"); then
      again=()
      use $OWN
      vsctl set Open_vSwitch . external_ids:ovn-remote="\"$(southbound)\""
    fi
    pause "${next:-30}"
  done
}
