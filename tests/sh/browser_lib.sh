# shellcheck shell=bash
# Drives Chromium, in Tokyo's time zone, by the steps of tests/tools/browser.py.
shots=${TEST_LOGS:-$T}

start_browser() {
    coproc env TZ=Asia/Tokyo HOME="$T" "${top:?}/tests/tools/browser.py" "$T/profile"
    to=${COPROC[1]} from=${COPROC[0]} browser=$!
}
end_browser() { exec {to}>&- && wait "$browser"; }
page() {
    local said
    (IFS=$'\t' && echo "$*") >"$T/step"
    cat "$T/step" >&"$to" && read -r -u "$from" said
    is "${said-}" ok "$(sed 's/#//g; s/pagefs_.*\|postgresql:.*/…/' <<<"$*")" ||
        { end_browser; bail 'the page does something else'; }
}
narrow() { # NAME
    local width
    for width in 360 960; do
        page width $width && page shot "$shots/web-$width-$1.png" && page fits
    done
    page width 1280
}

# web_page OPTION...: starts pagefs web, and opens its page. Sets web to the process.
web_page() {
    spawn pagefs web --listen "127.0.0.1:$(free_port)" "$@"
    web=$!
    wait_for 30 grep -q '^http' "$T/spawn.$web.log" || bail 'no server'
    page open "$(grep '^http' "$T/spawn.$web.log")"
}
# ask SQL: runs a query in the page's box.
ask() { page type '[name=sql]' "$1" && page press '#run'; }
# copy_command XID BUTTON: sets copied to what the keyboard copies left of the row's first button.
# shellcheck disable=SC2034 # copied is for the tests
copy_command() {
    page focus "$1" "$2" && page key SHIFT+TAB && page copy "$T/copied"
    copied=$(<"$T/copied")
}
