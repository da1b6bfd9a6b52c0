# shellcheck shell=bash disable=SC2034,SC2154
# The incidents of undo_apps.t. They were written before undo first ran on them: don't adapt them.
#
# `both` is work that the twin gets too, `wrongly` and `wrong_sql` are mistakes, and `undo` has what
# the user types, following docs/guides/deleted.md. The twin is right unless the incident says
# otherwise. $may_skip matches the lines of the view that may differ if undo reports skipped rows.

# ---- Mailman: members and bans name their list without a foreign key, and nothing is unique ------

mailman_incidents=(list_removed members_deleted wrong_sync cleanup_script scores_reset)
mailman_fill() {
    echo "domain; create dev p1; create users p2; create news p1; create jobs p3; create old p4;
        join dev $(echo p{1..16}); join users $(echo p{9..30}); join news $(echo p{2..40..2});
        join jobs $(echo p{25..36}); join old $(echo p{3..39..6});
        digest dev p3; digest dev p12; digest users p12; digest news p20; digest jobs p30;
        ban dev troll; ban users troll; ban users spammer; ban old spammer;
        bounce dev p5 3; bounce dev p5 2; bounce users p17 2; bounce jobs p33 3; bounce jobs p33 2"
}
mailman_later='join news nina p7; rename p10 Paula; join jobs omar; digest jobs omar;
    create events p2; join events p4 p11 nina; leave jobs omar; ban news troll'
mailman_afterwards='join dev zoe; join users zoe p1; leave users p13; create last zoe'

# `mailman remove` for the wrong list.
list_removed() {
    wrongly 'remove dev'
    later 'leave users p14; digest news p6'
    undo "${xids[@]}"
}

# A DELETE lacks the list. Three people subscribe again, and must be members once.
members_deleted() {
    wrong_sql 'delete from member where role = 1'
    later 'join dev p2; join users p15 p21'
    undo "${xids[@]}"
}

# `mailman syncmembers` with another list's file. One of the strangers then joins a list herself,
# with the address that the mistake made. She must keep that, and only that.
wrong_sync() {
    wrongly "sync dev p1 p2 p25 p26 $(echo s{1..6})"
    later 'join users s3'
    may_skip='^(address|user) .*s3@'
    undo "${xids[@]}"
}

# A script unsubscribes the wrong people while others work. Then the list `old` is retired, on
# purpose, so its members must not come back.
cleanup_script() {
    wrongly 'leave dev p9; leave users p9; leave old p9'
    both 'join dev quinn; digest users p22'
    wrongly 'leave dev p15; leave users p15; leave old p15; leave dev p12'
    both 'join users rita; rename p15 Pete'
    wrongly 'leave users p12; leave news p12; leave jobs p27; leave old p27'
    later 'remove old'
    undo "${period[@]}" --touching member --making 'id is null and old.role = 1'
}

# An UPDATE to pardon one member lacks its WHERE. Bounces go on, and must add to the old scores.
scores_reset() {
    wrong_sql 'update member set bounce_score = 0, moderation_action = 4'
    later 'bounce dev p5 0; bounce users p17 0; bounce news p8 0; leave dev p16'
    undo "${xids[@]}"
}

# ---- Roundcube: foreign keys with cascades, soft deletes, and no transactions --------------------

roundcube_incidents=(user_deleted book_replaced signatures preferences migration)
roundcube_fill() {
    local i
    for i in {1..12}; do
        echo "login u$i; identity u$i signature Yours,u$i; identity u$i bcc archive$i@example.net;
            add u$i boss christopher $(echo "friend$i"{a..d}); response u$i Thanks;
            group u$i Work boss christopher; prefer u$i timezone Etc/GMT+$i;"
    done
    echo 'prefer u2 mail_pagesize 100; prefer u6 mail_pagesize 20; trash u3 friend3d'
}
roundcube_later='login u1; add u1 dora; group u1 Work dora; login u7; trash u7 friend7a;
    login nina; add nina boss; login u8; group u8 Family friend8a friend8b'
roundcube_afterwards='login zoe; add zoe boss; add u3 eve; group u3 New eve; response u3 Bye'

# bin/deluser.sh for the wrong user. Her next login makes an empty account, and she adds two
# contacts, one of which she had. She must have one account, with the old and the new.
user_deleted() {
    wrongly 'deluser u4'
    later 'login u4; add u4 boss emma'
    may_skip='^u4 '
    undo "${xids[@]}"
}

# A user imports the wrong file, replacing her address book, and then adds a contact.
book_replaced() {
    wrongly "replace u3 boss $(echo stranger{1..8})"
    later 'login u3; add u3 fred'
    undo "${xids[@]}"
}

# An UPDATE lacks its WHERE. One user writes a new signature, which must stay, and one a new name.
signatures() {
    wrong_sql "update identities set signature = 'Sales team', organization = 'Sales'"
    later 'identity u2 signature Cheers; identity u5 name Eve'
    undo "${xids[@]}"
}

# bin/moduserprefs.sh without --user, while others work. All preferences of a user are one text, so
# for u9, who saves another one later, the right result includes the wrong page size.
preferences() {
    both 'login u2; prefer u5 skin larry'
    wrongly 'moduserprefs mail_pagesize 5'
    twin 'moduserprefs mail_pagesize 5 u9'
    both 'login u6; add u6 gus'
    later 'login u9; prefer u9 skin larry'
    undo "${period[@]}" --touching users --making "preferences like '%mail_pagesize\";s:1:\"5\"%'"
}

# A migration of three transactions cuts names short, and drops what seemed unused.
migration() {
    wrong_sql 'alter table contacts alter name type varchar(12) using left(name, 12)'
    wrong_sql 'alter table identities drop bcc'
    wrong_sql 'drop table responses; drop sequence responses_seq'
    later 'identity u2 signature Cheers'
    undo "${xids[@]}"
}
