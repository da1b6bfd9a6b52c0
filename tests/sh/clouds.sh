# shellcheck shell=bash
# Stand-ins for Azure and Google, and what the tests of both check. Sourced instead of lib.sh. The
# test gets a network of its own, so that no mistake can reach a real cloud. Secrets have "s3cret"
# in them, by which a test can tell that none is shown.
if test -z "${PAGEFS_NETWORK-}" && unshare -n ip link set lo up 2>/dev/null; then
    # shellcheck disable=SC2016 # for the inner shell
    PAGEFS_NETWORK=yes exec unshare -n sh -c 'ip link set lo up && exec bash "$0"' "$0"
fi
# shellcheck source=tests/sh/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
test -n "${PAGEFS_NETWORK-}" || skip_all 'needs network namespaces'
need python3 curl jq openssl
python3 -c 'import jwt.algorithms as a; a.RSAAlgorithm' || skip_all 'needs python3-jwt'
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
objload=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/objload

listens() { (: <"/dev/tcp/127.0.0.1/$1"); }

# serve NAME PORT COMMAND…: its output is in $T/NAME.log
serve() {
    "${@:3}" >"$T/$1.log" 2>&1 &
    adopt "$!"
    at_end+=("wait $! 2>/dev/null") # so that its processor time counts as the test's
    wait_for 120 listens "$2" || bail "$1 doesn't start: $(<"$T/$1.log")"
}

# ---- Azure ---------------------------------------------------------------------------------------

account_key=s3cretKeyOfTheAccount0123456789+/w==

# account_sas PERMISSIONS: a shared access signature for the whole account.
account_sas() {
    local key signature end=2099-01-01T00:00:00Z
    key=$(base64 -d <<<"$account_key" | od -An -v -tx1 | tr -d ' \n')
    signature=$(printf '%s\n' account "$1" b sco '' "$end" '' https,http 2019-12-12 |
        openssl dgst -sha256 -mac HMAC -macopt "hexkey:$key" -binary | base64)
    echo "sv=2019-12-12&ss=b&srt=sco&sp=$1&se=$end&spr=https,http&sig=$(jq -rn --arg s \
        "$signature" '$s | @uri')"
}

# azure_put PATH QUERY [OPTION of curl…]: a request of somebody else.
azure_put() {
    curl -sSf -X PUT "${@:3}" "$AZURE_STORAGE_SERVICE_ENDPOINT/$1?$2&$(account_sas rcwdl)"
}

# need_azure http|https: Azurite, with the container "plain". It takes tokens only by HTTPS, and
# then has the certificate $T/azurite.pem.
need_azure() {
    local port options=() trust=()
    azurite=${POSTGRES_DIR:-/var/cache/pagefs-tests}/azurite/node_modules/azurite/dist/src/blob
    test -e "$azurite/main.js" || skip_all 'needs tests/fetch-azurite.sh'
    port=$(free_port)
    if test "$1" = https; then
        quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a \
            -addext subjectAltName=IP:127.0.0.1 -keyout "$T/azurite.key" -out "$T/azurite.pem"
        options=(--oauth basic --cert "$T/azurite.pem" --key "$T/azurite.key")
        trust=(--cacert "$T/azurite.pem")
    fi
    AZURITE_ACCOUNTS=account:$account_key serve "azurite-$port" "$port" "${NODE-node}" \
        "$azurite/main.js" --blobHost 127.0.0.1 --blobPort "$port" --disableTelemetry --silent \
        --inMemoryPersistence "${options[@]}"
    export AZURE_STORAGE_SERVICE_ENDPOINT=$1://127.0.0.1:$port/account
    export AZURE_STORAGE_KEY=$account_key
    azure_put plain restype=container "${trust[@]}" || bail 'no container'
}

rules() { echo "{$1}" >"$T/rules.new" && mv "$T/rules.new" "$T/rules"; } # see fakeazure.py

# need_accounts: sets $azure to the address of fakeazure.py. The environment has no keys, and names
# the account "company".
need_accounts() {
    local port
    port=$(free_port)
    azure=http://127.0.0.1:$port
    rules ''
    serve azure "$port" python3 "$top/tests/tools/fakeazure.py" "$port" "$T/rules"
    unset "${!AWS_@}" AZURE_CONFIG_DIR
    export HOME=$T AWS_EC2_METADATA_DISABLED=true AZURE_STORAGE_SERVICE_ENDPOINT=$azure/company
    export AZURE_POD_IDENTITY_AUTHORITY_HOST=$azure AZURE_AUTHORITY_HOST=$azure/public
}

# mount_url URL NAME [OPTIONS]: its branch main on $T/NAME, by default without local=.
mount_url() {
    mkdir -p "$T/$2"
    mount.pagefs "$1" "$T/$2" -o "branch=main,cache_dir=$T/cache,log=$T/$2.log${3+,$3}" &&
        adopt "$(daemon_pid "$T/$2/.pagefs/local")"
}

# need_two_places: production and staging, each with an account and an endpoint of S3. Sets $s3_port
# to production's port; staging has the next.
need_two_places() {
    local port
    need_accounts
    unset AZURE_STORAGE_SERVICE_ENDPOINT
    s3_port=$(free_ports 2)
    declare -gA ports_of=([production]=$s3_port [staging]=$((s3_port + 1)))
    for port in "${ports_of[@]}"; do
        serve "s3-$port" "$port" python3 "$top/tests/tools/fakes3.py" "$port"
    done
}

# at NAME COMMAND…: with that account, or that endpoint of S3.
at() {
    AZURE_STORAGE_SERVICE_ENDPOINT=$azure/$1 AZURE_STORAGE_KEY=$account_key \
        AWS_ENDPOINT_URL=http://${host-127.0.0.1}:${ports_of[$1]} AWS_ACCESS_KEY_ID=good \
        AWS_SECRET_ACCESS_KEY=s3cret "${@:2}"
}

write_name() { echo "$2" >"$1/name" && sync "$1/name"; } # DIR TEXT

# ---- Google --------------------------------------------------------------------------------------

# need_google: sets $google to its address. The environment has the key of a service account.
need_google() {
    local port
    port=$(free_port)
    google=http://127.0.0.1:$port
    openssl genrsa -out "$T/google.key" 2048 && openssl pkey -in "$T/google.key" -pubout \
        -out "$T/google.pub" || bail 'no key'
    serve google "$port" python3 "$top/tests/tools/fakegoogle.py" "$port" "$T/google.pub"
    jq -n --rawfile key "$T/google.key" --arg url "$google/token" '{type: "service_account",
        client_email: "pagefs@project.example", private_key_id: "1", private_key: $key,
        token_uri: $url}' >"$T/account.json"
    export STORAGE_EMULATOR_HOST=$google GOOGLE_APPLICATION_CREDENTIALS=$T/account.json
}

# ---- what holds for both -------------------------------------------------------------------------

# serve_prefix PREFIX VOLUME: a pageserver and a safekeeper, with that new volume. Sets $cluster.
serve_prefix() {
    local port
    port=$(free_ports 2)
    cluster=pagefs://127.0.0.1:$((port + 1))
    serve "safekeeper-$port" "$port" pagefs-safekeeper --id 1 --data-dir "$T/safekeeper-$port" \
        --listen "127.0.0.1:$port" --reserve 64M
    serve "pageserver-$port" $((port + 1)) pagefs-pageserver --volumes "$1" \
        --listen "${cluster#*//}" -o "safekeepers=127.0.0.1:$port"
    quietly pagefs volume create "$cluster/$2" || bail "no volume: $(<"$T/pageserver-$port.log")"
}

# refuses REGEX NAME COMMAND…: it fails with this message, and shows no secret.
refuses() {
    run "${@:3}"
    [[ $code != 0 && $out$err =~ $1 && ! $out$err =~ s3cret|t0ken|sig=|PRIVATE ]] && pass "$2" ||
        { fail "$2" || diag "exit code $code: $out$err"; }
}

# conforms URL VARIABLE: the store keeps its promises, also if requests come to harm. That variable
# has its endpoint.
conforms() {
    local url=$1 endpoint=${!2#http://} port kind
    json '[.usable, .checks[].ok]' '[true,true,true,true,true,true,true]' 'pagefs objstore check' \
        pagefs objstore check --json "$url/check"
    port=$(free_port)
    serve proxy "$port" "$top/tests/tools/faultproxy.py" "$port" "${endpoint%%/*}" "$T/harm"
    local -x "$2=http://127.0.0.1:$port${endpoint#"${endpoint%%/*}"}"
    for kind in 'lose-reply 3' 'late-500 5' 'cut-reply 10' 'html 10' 'flip-request 5'; do
        echo "$kind" >"$T/harm"
        says 'done=[1-9]' "${kind% *}: everything is right" \
            "$objload" "$url/${kind% *}" timeout=30s 1 4
    done
    echo 'unconditional 1' >"$T/harm"
    fails 1 'ignores the conditions' 'a store that ignores conditions is refused' \
        mkfs.pagefs "$url/ignoring"
    fails 1 'versioning was off' 'the bucket has no versions' pagefs objstore history "$url"
    fails 1 'versioning was off' '... nor is its present taken for its past' \
        pagefs backup restore "$url" "$T/past" -o as_of=2020-01-01
}
