#!/bin/bash
# soak: only by name
# undo on twelve incidents in Debian's Request Tracker 5 and Tryton 6, which undo wasn't designed
# on: see undo_unseen_incidents.sh. undo_measure.sh has the outcomes and the options.
#
#     APPS=DIR, into which these are unpacked by `apt-get download` and `dpkg -x`, with all that
#     `apt-get install -s --no-install-recommends` lists for them: request-tracker5 rt5-standalone
#     rt5-db-postgresql tryton-server tryton-modules-account-invoice tryton-proteus python3-psycopg2
#     The first run leaves dumps of the empty installations there, which are slow to make.
# shellcheck disable=SC2034,SC2154 # undo_measure.sh declares and reads the variables
. "$(dirname "$0")/../sh/lib.sh"
test -d "${APPS-}/usr/share/request-tracker5" || skip_all 'needs APPS: see the top of this file'
. "$(dirname "$0")/undo_server.sh"
. "$(dirname "$0")/undo_measure.sh"
. "$(dirname "$0")/undo_unseen_incidents.sh"

libraries=$APPS/usr/lib/$(uname -m)-linux-gnu
modules=$APPS/usr/share/request-tracker5/lib:$APPS/usr/share/perl5:$(echo "$libraries"/perl5/5*)
rt_driver=(env "LD_LIBRARY_PATH=$libraries" "PERL5LIB=$modules" "RT_SITE_CONFIG=$T/rt.pm"
    "RT_SITE_CONFIG_DIR=$T/none" perl "$top/tests/soak/rt_steps.pl")
cat >"$T/rt.pm" <<'PERL'
Set($DatabaseType, 'Pg'); Set($DatabaseHost, ''); Set($DatabaseUser, 'postgres');
Set($DatabaseName, 'rt'); Set($Timezone, 'UTC'); Set(@LexiconLanguages, 'en');
Set($LogToSyslog, undef); Set($LogToSTDERR, 'warning'); Set($MailCommand, sub { 1 });
Set($CorrespondAddress, 'rt@example.org'); Set($CommentAddress, 'comment@example.org');
Set(%GnuPG, Enable => 0); Set(%SMIME, Enable => 0);
1;
PERL
rt_install() {
    "${rt_driver[@]}" rt-setup-database-5 --action init --skip-create --dba postgres \
        --dba-password none
}
tear[rt]="update tickets set priority = 3 where subject = 't10'"
breakage[rt]='delete from cachedgroupmembers where groupid <> immediateparentid'

python=(env "LD_LIBRARY_PATH=$libraries" "PYTHONPATH=$APPS/usr/lib/python3/dist-packages"
    DB_NAME=tryton TRYTOND_DATABASE__URI=postgresql:// "TRYTONPASSFILE=$T/password" python3 -B)
tryton_driver=("${python[@]}" "$top/tests/soak/tryton_steps.py")
tryton_install() {
    echo only-for-this-test >"$T/password"
    "${python[@]}" "$APPS/usr/bin/trytond-admin" -d tryton -u account_invoice \
        --activate-dependencies --email admin@example.org
}
tear[tryton]="update party_address set city = 'Nowhere'"
breakage[tryton]='update ir_sequence_strict set number_next_internal = number_next_internal - 1'

measure 9 rt tryton
done_testing
