# shellcheck shell=bash
# Sourced by start-db.sh and start-ic-db.sh. Files, Raft membership and schemas are the job of ovnloom.central.databases.
export DB_DIR=${DB_DIR:-/etc/ovn} RUN_DIR=${RUN_DIR:-/run/ovn} SCHEMA_DIR=${SCHEMA_DIR:-/usr/share/ovn}

databases() { python3 -m ovnloom.central.databases "$@" "${TLS[@]}"; } # databases STEP DATABASE ARGUMENT
