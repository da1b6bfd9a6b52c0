#!/bin/bash
# tier: full
# Keys come from whom the user has named, or from nobody: what pagefs can't do is said, and never
# makes it go on as the machine that it runs on.
. "$(dirname "$0")/../../lib.sh"
need python3 curl
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)

port=$(free_ports 2)
s3=http://127.0.0.1:$port aws=http://127.0.0.1:$((port + 1))
unset "${!AWS_@}"
"$tools/fakes3.py" "$port" >"$T/requests" 2>&1 &
adopt "$!"
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret \
    "$tools/fakeaws.py" "$((port + 1))" a-role >>"$T/asked" 2>&1 &
adopt "$!"
answer() { curl -s -o "$T/answer" "$s3/" && curl -s -o "$T/answer" "$aws/"; }
wait_for 60 answer || bail "no stand-ins: $(<"$T/requests") $(<"$T/asked")"

# This machine is somebody, too.
export HOME=$T AWS_ENDPOINT_URL=$s3 AWS_ENDPOINT_URL_STS=$aws AWS_EC2_METADATA_SERVICE_ENDPOINT=$aws
mkdir "$T/.aws"
check() { pagefs objstore check -q s3://plain/x "$@"; }
# with VARIABLE=VALUE…: the same in that environment.
with() { env "$@" pagefs objstore check -q s3://plain/x; }
ok 'keys of the machine' check
: >"$T/asked"

cat >"$T/.aws/credentials" <<'END'
[half]
aws_access_key_id = bad
[others-token]
aws_access_key_id = good
aws_secret_access_key = secret
END
cat >"$T/.aws/config" <<END
[profile role]
role_arn = arn:aws:iam::1:role/r
source_profile = keys
[profile keys-and-role]
role_arn = arn:aws:iam::1:role/r
aws_access_key_id = good
aws_secret_access_key = secret
[profile session]
sso_session = x
[profile login]
login_session = x
[profile half]
aws_secret_access_key = secret
[profile others-token]
aws_session_token = bad
[profile process]
credential_process = test -n "\$HOME" && echo careful >&2 && cat '$T/my keys'
[profile failing]
credential_process = echo 'no such user' >&2; exit 3
[profile silent]
credential_process = true
[profile hanging]
credential_process = sleep 600 & wait
[profile web]
role_arn = arn:a:role/r
web_identity_token_file = $T/token
[profile unfinished]
region us-east-1
END
cat >"$T/my keys" <<'END'
{"Version": 1, "AccessKeyId": "good", "SecretAccessKey": "secret", "SessionToken": "good",
 "Expiration": "2099-01-01T00:00:00Z"}
END
printf '\xEF\xBB\xBFgood\r\n' >"$T/token"

while read -r profile why; do
    tells 1 "$why" "profile $profile" with AWS_PROFILE="$profile"
done <<'END'
role role_arn.*credential_process.=.aws.configure.export-credentials.--profile.role
keys-and-role role_arn
session sso_session
login login_session
half no.secret.access.key
misspelled no.profile.'misspelled'
failing exit.code.3.*no.such.user
silent contains.no.keys
END
tells 2 'config: line 28 is not a section' 'a line that is none' check -o profile=unfinished
# The list of users says where the home directory is.
if test -n "${PAGEFS_NAMESPACE-}"; then
    sed "/^root:/s,:[^:]*\(:[^:]*\)$,:$T\1," /etc/passwd >"$T/passwd"
    mount --bind "$T/passwd" /etc/passwd
    ok 'without HOME, as under systemd' with -u HOME AWS_PROFILE=process
    umount /etc/passwd
fi
tells 1 "didn't end in time" 'a process that hangs' check -o profile=hanging,timeout=1s
for profile in others-token process web; do
    ok "profile $profile" check -o "profile=$profile"
done
export AWS_ACCESS_KEY_ID=bad AWS_SECRET_ACCESS_KEY=secret
ok '... which counts more than the environment' check -o profile=process
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY


# Amazon's tools prefer SSO to the keys that a profile had before.
sso() {
    printf '%s\n' '[profile sso]' sso_session=x sso_account_id=1 sso_role_name=r >"$T/sso.config"
    printf '%s\n' '[sso]' aws_access_key_id=good aws_secret_access_key=secret "$1" >"$T/sso.keys"
    with AWS_CONFIG_FILE="$T/sso.config" AWS_SHARED_CREDENTIALS_FILE="$T/sso.keys" AWS_PROFILE=sso
}
tells 1 'long-term keys.*SSO.*export-credentials' "an SSO profile's old keys aren't used" sso ''
ok '... but the temporary keys that a helper has put there are' sso 'aws_session_token = good'

run with AWS_ACCESS_KEY_ID=bad AWS_SECRET_ACCESS_KEY=secret
like "$out" 'FAILED +it can be reached, and accepts the credentials' 'a failed login is called that'
unlike "$out" 'encrypted|keyring' '... and has nothing to do with encryption'

# Files as people write them.
{
    printf '\xEF\xBB\xBF'
    yes '# a long file' | head -n 9000
    printf '  [profile "of mine"]\n  AWS_ACCESS_KEY_ID: good\n'
    printf '  aws_secret_access_key : secret\n'
} >"$T/odd"
# shellcheck disable=SC2088 # as it is where no shell sees it
ok 'a long file, indented' with AWS_CONFIG_FILE='~/odd' AWS_PROFILE='of mine'
iconv -t UTF-16 "$T/.aws/config" >"$T/utf-16"
ok 'a file of UTF-16' with AWS_CONFIG_FILE="$T/utf-16" AWS_PROFILE=process
printf '[default]\naws_access_key_id = "good"\naws_secret_access_key = "secret"\n' >"$T/quoted"
tells 1 'is in quotes' 'keys in quotes' with AWS_CONFIG_FILE="$T/quoted"
tells 2 'region .eu-1 # near.' 'a region with a comment' with AWS_REGION='eu-1 # near'

export AWS_CONTAINER_CREDENTIALS_FULL_URI=$aws/container
tells 1 'keys of this container.*403.*who are you' 'a container without its token' check
ok '... and with it' with AWS_CONTAINER_AUTHORIZATION_TOKEN=inside
echo inside >"$T/inside"
ok '... in a file' with AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="$T/inside"
AWS_CONTAINER_CREDENTIALS_FULL_URI=http://keys.invalid/x
tells 1 'only taken by https' 'keys by plain HTTP from elsewhere' check
unset AWS_CONTAINER_CREDENTIALS_FULL_URI
tells 1 "AWS_ROLE_ARN isn't" 'a web identity without a role' \
    with AWS_WEB_IDENTITY_TOKEN_FILE="$T/token"
not_ok 'the machine was never asked who it is' grep latest "$T/asked"

done_testing
