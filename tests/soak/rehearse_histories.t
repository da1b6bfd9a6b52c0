#!/bin/bash
# soak: only by name
# Strict rehearsals of consecutive real migrations: all 49 of MLflow, and the 65 that follow
# Unleash's initial schema. Each is rehearsed unmodified, by the application's own tool, and then
# applied to production. The oracle is histories_labels.tsv, and histories_data.py makes the data.
# No hazard may pass, and at most one migration in ten may be stopped needlessly.
#
#   APPS     where fetch-histories.sh has installed the applications
#   APP      mlflow or unleash, to replay only that one
#   OUT      a directory that keeps the reports, as POLICY/APP/MIGRATION.json, and verdicts.tsv
#   POLICY   one or more of these, each with a rehearsal of its own:
#              rolling   the deployment sets lock_timeout, and old code keeps running (the default)
#              stopped   the same, but old code is stopped first, and migrations may change values
#              none      there is no pagefs.conf; the result is printed but not checked
. "$(dirname "$0")/../sh/lib.sh"
test -d "${APPS-}/mlflow" -a -d "${APPS-}/unleash" || skip_all 'needs APPS: see fetch-histories.sh'
need_postgres
need jq node
python3 -c 'import psycopg' 2>/dev/null || skip_all 'needs python3-psycopg'

APPS=$(realpath "$APPS") OUT=$(realpath -m "${OUT:-$T/reports}")
export APPS PAGEFS_VOLUME MLFLOW_DISABLE_TELEMETRY=true DO_NOT_TRACK=true
soak=$top/tests/soak verdicts=$OUT/verdicts.tsv port=$(free_port)
read -ra apps <<<"${APP:-mlflow unleash}"
read -ra policies <<<"${POLICY:-rolling}"
mkdir -p "$OUT" && : >"$verdicts" || bail "can't write to $OUT"

# Each policy is a working directory.
for policy in "${policies[@]}"; do
    mkdir "$T/$policy"
    case $policy in
    none) continue ;;
    rolling) settings=('lock_timeout = 500ms') ;;
    stopped) settings=('lock_timeout = 500ms' 'old_code_runs = no' 'overwritten = warning') ;;
    *) bail "POLICY has $policy, which isn't none, rolling or stopped" ;;
    esac
    printf '%s\n' '[rehearse]' "${settings[@]}" >"$T/$policy/pagefs.conf"
done

# ---- production ----------------------------------------------------------------------------------

on_production() { DATABASE_URL=postgresql://$app@127.0.0.1:$port/$app quietly "$@"; }
generate() { on_production python3 "$soak/histories_data.py" "$1" "$app" "$step"; } # fill|write

# Production's directory is $home/data. At first that isn't on a volume.
create_production() {
    home=$T/$app-0
    pg_init "$home/data" -N || return
    printf '%s\n' autovacuum=off "timezone='UTC'" >>"$home/data/postgresql.conf"
    pg_start "$home/data" "$port" listen_addresses=127.0.0.1 &&
        sql "$port" "create role $app login" &&
        sql "$port" "create database $app owner $app" &&
        on_production "${tool[@]}" init
}

remove_home() {
    if mountpoint -q "$home"; then umount_vol "$home" || return; fi
    rm -rf "$home" "$home.volume"
}

# The replay takes minutes for what took years. On a new volume, the history has only the current
# release's writes: no bulk loading, no earlier migrations, and no writes of earlier releases.
move_to_new_volume() {
    local new=$T/$app-$step
    pg_stop "$home/data" || return
    mkvol "$new.volume" && mount_vol "$new.volume" "$new" -o branch=main || return
    cp -a "$home/data" "$new/data" && remove_home || return
    home=$new PAGEFS_VOLUME=$new
    pg_start "$home/data" "$port" listen_addresses=127.0.0.1
}

# ---- the replay ----------------------------------------------------------------------------------

# rehearse POLICY MIGRATION LABELS: adds a line to $verdicts, with the policy, application,
# migration, labels, exit status, the rules of the report's errors, and the milliseconds it took.
rehearse() {
    local report=$OUT/$1/$app/$2 code rules began=${EPOCHREALTIME/./} ms
    mkdir -p "${report%/*}"
    (cd "$T/$1" && pagefs rehearse --strict --json --database "$app" --role "$app" -- \
        "${tool[@]}" next) >"$report.json" 2>"$report.log"
    code=$? ms=$(((${EPOCHREALTIME/./} - began) / 1000))
    rules=$(jq -r '[.findings[] | select(.severity == "error") | .rule // .kind] | unique |
        join(",")' "$report.json")
    printf '%s\t' "$1" "$app" "$2" "$3" "$code" "$rules" >>"$verdicts"
    echo "$ms" >>"$verdicts"
    diag "$app $step, $1: $2 ($3): exit status $code${rules:+, $rules}"
    test "$code" -le 1 || diag "$(tail -n5 "$report.log")"
}

replay() {
    local lines line migration labels policy step=0
    mapfile -t lines < <(grep "^$app"$'\t' "$soak/histories_labels.tsv" | cut -f2,3)
    is "$(printf '%s\n' "${lines[@]}" | cut -f1)" "$("${tool[@]}" list | head -n ${#lines[@]})" \
        "the ${#lines[@]} labelled migrations of $app are consecutive" || bail 'wrong version'

    create_production || bail "no production for $app"
    for line in "${lines[@]}"; do
        read -r migration labels <<<"$line"
        step=$((step + 1))
        generate fill || bail "no data before $migration"
        move_to_new_volume || bail "no volume before $migration"
        generate write && sql "$port" checkpoint || bail "no writes before $migration"
        for policy in "${policies[@]}"; do
            rehearse "$policy" "$migration" "$labels"
        done
        on_production "${tool[@]}" next || bail "$migration fails in production"
    done
    pg_stop "$home/data" && remove_home || bail 'no shutdown'
}

for app in "${apps[@]}"; do
    case $app in
    mlflow) tool=("$APPS/mlflow/bin/python" "$soak/histories_mlflow.py") ;;
    unleash) tool=(node "$soak/histories_unleash.js") ;;
    *) bail "APP has $app, which isn't mlflow or unleash" ;;
    esac
    replay
done

# ---- the result ----------------------------------------------------------------------------------

# matching POLICY CONDITION: prints the policy's migrations that meet this condition of awk.
matching() {
    awk -F '\t' -v policy="$1" '
        $1 != policy { next }
        {
            harmful = $4 ~ /hazard/ || (policy != "stopped" && $4 ~ /old-code/)
            intended = $4 ~ /intended-loss/
            status = $5
            stopped = status != 0
        }
        '"$2"' { print "    " $2, $3, "(" $4 ")" ($6 == "" ? "" : ": " $6) }' "$verdicts"
}
count() { matching "$@" | wc -l; }
median_ms() { # POLICY APP
    grep "^$1"$'\t'"$2" "$verdicts" | cut -f7 | sort -n |
        awk '{ ms[NR] = $1 } END { print ms[int((NR + 1) / 2)] }'
}

for policy in "${policies[@]}"; do
    total=$(count "$policy" 1)
    missed=$(count "$policy" 'harmful && !stopped')
    needless=$(count "$policy" 'stopped && !harmful')
    diag "$(
        echo "policy $policy: $total migrations, $(count "$policy" stopped) stopped," \
            "$(count "$policy" harmful) hazards"
        echo "  hazards that passed: $missed"
        matching "$policy" 'harmful && !stopped'
        echo "  needless stops: $needless," \
            "of which $(count "$policy" 'stopped && !harmful && intended') are intended losses"
        matching "$policy" 'stopped && !harmful'
        for app in "${apps[@]}"; do
            echo "  $app: the median rehearsal takes $(median_ms "$policy" "$app") ms"
        done
    )"

    # All of these migrations succeed in production, so a failed rehearsal isn't a verdict.
    is "$(count "$policy" 'status > 1')" 0 "$policy: each rehearsal runs to its end"
    test "$policy" != none || continue
    is "$missed" 0 "$policy: no hazard passes"
    ok "$policy: $needless of $total migrations are stopped needlessly (goal: at most 1 in 10)" \
        test $((needless * 10)) -le "$total"
done
done_testing
