# shellcheck shell=bash
# Sourced by raft.sh: databases get the schema of this image's OVN. A standalone file is converted before its server starts, the database of a
# cluster while it is served, once all members run this image.

change_of_schema() { # change_of_schema FROM TO: as a sentence begins
  if ovsdb-tool compare-versions "$1" ">" "$2"; then echo "a newer OVN wrote it (schema $1), this image has $2; what only the newer one knows is left out"
  else echo "schema $1 becomes $2"; fi
}
# What cannot be converted is served as it is: OVN's programs leave out what the database does not know.
convert_file() { # convert_file nb|sb FILE
  local schema from to said
  schema=$(schema_file "$1")
  [ "$(ovsdb-tool needs-conversion "$2" "$schema")" = yes ] || return 0
  from=$(ovsdb-tool db-version "$2") to=$(ovsdb-tool schema-version "$schema")
  name_backup "$2"
  if ! said=$(cp --preserve=mode,timestamps "$2" "$ASIDE" 2>&1); then
    rm -f "$ASIDE"
    log "$2 keeps its schema $from, although this image has $to: there is no room for a backup: $said"
    return 0
  fi
  # Compacted first: replaying its history under another schema's garbage collection could lose rows.
  if said=$(ovsdb-tool compact "$2" 2>&1 && ovsdb-tool convert "$2" "$schema" 2>&1); then
    log "$2: $(change_of_schema "$from" "$to"); the file before is kept as $ASIDE"
  else
    log "$2 keeps its schema $from, although this image has $to: $said"
  fi
  drop_old_backups "$2"
}

image_schema_of() { # image_schema_of nb|sb ADDRESS: the schema that the image of that member has; false if it does not answer
  local port said
  port=$(client_port "$1")
  said=$(ovsdb-client "${TLS[@]}" -t 3 query "$PROTOCOL:$(bracket "$2"):$port" \
    '["Local_Config",{"op":"select","table":"Connection","where":[],"columns":["external_ids"]}]' 2>/dev/null) || return 1
  said=${said#*'["schema","'}
  [[ $said == \[* ]] && said="" # images before this one do not say it
  echo "${said%%'"'*}"
}
other_image() { # other_image nb|sb SCHEMA: a member that answers and whose image has another schema than SCHEMA; false if there is none
  local address there
  for address in $(others); do
    there=$(image_schema_of "$1" "$address") || continue
    [ "$there" = "$2" ] && continue
    echo "$address${there:+ has $there}"
    return
  done
  return 1
}
# While members are replaced one after the other, those of the old image must be able to read what is written, and their northd works on. So the
# last new one converts: it finds no other that answers and is old.
convert_cluster() { # convert_cluster nb|sb
  ((${#MEMBERS[@]} > 1)) || return 0
  local server=unix:$RUN_DIR/ovn${1}_db.sock file=$DB_DIR/ovn${1}_db.db name schema from to other said
  name=$(schema_of "$1") schema=$(schema_file "$1")
  from=$(ovsdb-client -t 10 get-schema-version "$server" "$name") && to=$(ovsdb-tool schema-version "$schema") || return 0
  [ "$from" != "$to" ] || return 0
  if other=$(other_image "$1" "$to"); then
    log "$name keeps its schema $from until all members run this image, which has $to; not yet: $other"
    return 0
  fi
  name_backup "$file"
  if said=$({ ovsdb-client -t 60 backup "$server" "$name" >"$ASIDE"; } 2>&1 && ovsdb-client -t 60 convert "$server" "$schema" 2>&1); then
    log "$name: $(change_of_schema "$from" "$to"); what it was is kept as $ASIDE"
  else
    log "$name keeps its schema $from, although this image has $to: $said"
  fi
  drop_old_backups "$file"
}
# An old northd can work with a new schema, a new one not with an old: it would fail at each transaction and keep the old ones from working.
await_conversion() { # await_conversion nb|sb PID: returns when northd, which is PID, may work; false if it ended
  local server=unix:$RUN_DIR/ovn${1}_db.sock name to global=${1^^}_Global
  name=$(schema_of "$1")
  to=$(ovsdb-tool schema-version "$(schema_file "$1")")
  while kill -0 "$2" 2>/dev/null; do
    if ovsdb-client -t 10 wait "$server" "$name" connected 2>/dev/null; then
      [ "$(ovsdb-client -t 10 get-schema-version "$server" "$name")" != "$to" ] && other_image "$1" "$to" >/dev/null || return 0
      ovsdb-client -t 60 monitor "$server" "$name" "$global" nb_cfg >/dev/null 2>&1 # the server ends it when it converts
    fi
  done
  return 1
}
