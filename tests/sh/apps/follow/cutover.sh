# shellcheck shell=bash disable=SC2034 # its variables are for the tests
# For the tests of `pagefs cutover`: the new server is at $new. Sourced after follow.sh.
new=$(free_port)
logical=('wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off')
url=postgresql://app:$secret@127.0.0.1:$port/postgres

# cutover [OPTION…]: the test ends the agent or server that it leaves.
cutover() {
    local code=0
    pagefs cutover "$m" --port "$new" --set "unix_socket_directories=$PGSOCKETS" \
        --set shared_buffers=32MB "$@" || code=$?
    test ! -e "$m.pagefs/follower" || adopt "$(agent)"
    test ! -e "$m/data/postmaster.pid" || adopt "$(head -n1 "$m/data/postmaster.pid")"
    return "$code"
}
trust_locally() { sed -i '1i local all all trust' "$m/data/pg_hba.conf"; }
# logs_in ROLE PASSWORD
logs_in() { PGPASSWORD=$2 sql "$new" 'select' -h 127.0.0.1 -U "$1"; }

# whole_dump PORT: the database by pg_dump, edited by the sed script $evened, with its lines sorted.
whole_dump() {
    PGTZ=UTC "$PGBIN/pg_dump" -p "$1" | sed -E '/^(--|\\(un)?restrict|$)/d;'"${evened-}" | sort
}
# dumps_agree [PORT]: the new server's equals that of the source, or of another server.
dumps_agree() {
    whole_dump "${1-$port}" >"$T/theirs" && whole_dump "$new" >"$T/ours" && test -s "$T/ours" &&
        diff "$T/theirs" "$T/ours" | cut -c-200 | head -n40 && cmp -s "$T/theirs" "$T/ours"
}
# agrees NAME SQL
agrees() { is "$(sql "$new" "$2")" "$(sql "$port" "$2")" "$1"; }

end_all() {
    quietly pagefs pg stop main && quietly pagefs umount "$m"
    pg_stop "$prod"
    done_testing
}
