#!/bin/bash
# tier: full
# pagefs ha needs no configuration: it lets its standbys into a cluster that is as initdb left it,
# and makes one on an empty branch.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

untouched=yes
hosts_up a b || bail 'no cluster'
locally() { as_postgres "$PGBIN/psql" -h "$T/$1.run" -XAtqc "$2"; }
has_role() { [[ $(pagefs ha status "$T/$1") = "$1: $2"* ]] || ! sleep 0.2; }
becomes() { wait_for 120 has_role "$@" || hosts_fail "$1 doesn't become $2"; }
replicates() {
    test "$(locally "$1" 'select distinct usename from pg_stat_replication')" = pagefs_replicator
}
access() {
    locally a "select count(*), current_setting('listen_addresses') from pg_roles
        where rolname ~ 'pagefs'"
}
stop() { end_process TERM "${agent[$1]}"; }

agent_start a --manual-access && becomes a primary
is "$(access)" '0|localhost' 'with --manual-access, nothing is changed'
stop a
agent_start a && becomes a primary
is "$(access)" '0|localhost' '... nor in a cluster that such an agent, or an older one, has run'
like "$(<"$T/a.log")" "touch $T/a/data/pagefs.access" '... until the user asks for it'
touch "$T/a/data/pagefs.access"
stop a

# The role's commit must not wait for the standby that needs it.
echo 'only the hosts know this' >"$T/secret" && echo "secret = $T/secret" >"$T/client.conf"
export PAGEFS_CLIENT_CONF=$T/client.conf
synchronous=(--set 'synchronous_standby_names=*' --set log_statement=ddl)
agent_start a --initdb "${synchronous[@]}" && wait_for 180 locally a 'table acked'
agent_start b "${synchronous[@]}" && becomes b 'standby, streaming' && becomes a primary
ok 'a standby gets in, by a role of its own' replicates a
is "$(locally a "select rolsuper from pg_roles where rolname = 'pagefs_replicator'")" f \
    '... which is no superuser'
is "$(locally a 'select distinct ssl from pg_stat_replication join pg_stat_ssl using (pid)')" t \
    '... over TLS'
fails 2 'pg_hba.conf|password' '... and nobody else does' ask a 'select 1'
is "$(stat -c '%U %a' "$T/a/.pagefs-replication")" 'root 600' "... its file is root's"
passfile=$(grep -o "/run/pagefs/replication-[0-9a-f]*" "$T/b/data/postgresql.auto.conf")
password=$(cut -d: -f5 "$passfile")
like "$password" '^[0-9a-f]{32}$' '... the standby has its password'
not_ok '... but no log does, nor the volume' \
    grep -lF "$password" "$T"/[ab].log "$T"/[ab]/data/*.{conf,log} "$T/a/.pagefs-replication"
locally a 'insert into acked values (1)'
signal_part KILL a host
agent_start a "${synchronous[@]}" && becomes b primary && becomes a 'standby, streaming'
ok 'after a fail-over, the same the other way' replicates b
is "$(grep -c pagefs_replicator "$T/b/data/pg_hba.conf")" 1 '... by the same rule'
stop a && stop b
unset PAGEFS_CLIENT_CONF

# A host has died in its initdb.
quietly pagefs branch create -V "$v" new && elsewhere new branch=new &&
    rm -r "$T/new/.pagefs-replication" && mv "$T/new/data" "$T/new/.pagefs-initdb" &&
    umount_vol "$T/new" || bail 'no empty branch'
first=(--branch new --original --initdb --initdb-option=--wal-segsize=1)
agent_start a "${first[@]}" && becomes a primary
is "$(locally a "select to_regclass('acked'), current_setting('server_encoding'),
    current_setting('wal_segment_size')")" '|UTF8|1MB' '--initdb on an empty branch'
locally a "create role app login password 'x'"
PGUSER=app PGPASSWORD=x outputs '... clients get in by a password' 1 ask a 'select 1'
PGPASSWORD=x fails 2 'password authentication failed' '... and not without' ask a 'select 1'
PGUSER=app PGPASSWORD=x PGSSLMODE=disable fails 2 'no pg_hba.conf entry' '... nor without TLS' \
    ask a 'select 1'

# An older release has taken the role's password from the volume alone.
locally a "create role pagefs_replicator login replication
    password '$(cut -d' ' -f1 "$T/a/.pagefs-replication")'"
stop a && : >"$T/client.conf"
export PAGEFS_CLIENT_CONF=$T/client.conf
agent_start a "${first[@]}" && becomes a primary
is_locked() {
    test "$(locally a "select rolpassword is null from pg_authid where rolname ~ 'pagefs'")" = t
}
ok 'without a secret, nothing in the volume lets anybody replicate' wait_for 60 is_locked
agent_start b "${first[@]}"
needs_secret() { [[ $(pagefs ha status "$T/b") = *'need a secret'* ]]; }
ok "... and a standby's status says what to do" wait_for 120 needs_secret
echo "secret = $T/secret" >"$T/client.conf"
becomes b 'standby, streaming'
ok '... after which it gets in, without a restart' replicates a
stop b && stop a
done_testing
