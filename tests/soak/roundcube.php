<?php
// Roundcube for undo_apps.t: roundcube.php 'step; step…', in the database PGDATABASE. A step is a
// function below, a user's name and more words. It calls what the web pages call.
define('INSTALL_PATH', getenv('APPS') . '/usr/share/roundcube/');
require_once INSTALL_PATH . 'program/include/clisetup.php';
$db = $rcmail->get_dbh();
$_SESSION['language'] = 'en_US';

function user($who) { return rcube_user::query($who, 'localhost'); }
function book($who) { return new rcube_contacts($GLOBALS['db'], user($who)->ID); }
function contact($who, $name) { return book($who)->search('email', "$name@example.net")->first(); }
function contacts($book) { $book->set_pagesize(1000); return $book->list_records()->records; }

function step_login($who) { (user($who) ?: rcube_user::create($who, 'localhost'))->touch(); }
function step_prefer($who, $name, $value) { user($who)->save_prefs([$name => $value]); }
function step_trash($who, $name) { book($who)->delete(contact($who, $name)['ID']); }

function step_add($who, ...$names) {
    foreach ($names as $name) {
        book($who)->insert(['name' => ucfirst($name) . ' Miller', 'firstname' => ucfirst($name),
            'surname' => 'Miller', 'email:home' => ["$name@example.net"]], true);
    }
}

// An import with "Replace the entire address book".
function step_replace($who, ...$names) {
    book($who)->delete_all(true);
    step_add($who, ...$names);
}

function step_group($who, $group, ...$names) {
    $book = book($who);
    $id = ($book->list_groups($group)[0]['ID'] ?? null) ?: $book->create_group($group)['id'];
    $book->add_to_group($id, array_map(fn($name) => contact($who, $name)['ID'], $names));
}

function step_identity($who, $field, $value) {
    user($who)->update_identity(user($who)->get_identity()['identity_id'], [$field => $value]);
}

function step_response($who, $name) {
    user($who)->insert_response(['name' => $name, 'data' => "$name, $who"]);
}

function step_deluser($who) {
    $_SERVER['argv'] = ['deluser.sh', '--host=localhost', $who];
    require INSTALL_PATH . 'bin/deluser.sh';
}

// What bin/moduserprefs.sh calls. Without a user it changes all.
function step_moduserprefs($name, $value, $who = null) {
    rcmail_utils::mod_pref($name, $value, $who ? user($who)->ID : null);
}

function step_show() {
    global $db;
    $rows = $db->query('select user_id, username from users')->fetchAll(PDO::FETCH_NUM);
    foreach ($rows as [$id, $who]) {
        $user = new rcube_user($id);
        $book = new rcube_contacts($db, $id);
        $say = fn(...$what) => print("$who " . json_encode($what) . "\n");
        $preferences = $user->get_prefs();
        ksort($preferences);
        $say('preferences', $preferences);
        foreach ($user->list_identities() as $row) {
            ksort($row);
            unset($row['identity_id'], $row['user_id'], $row['changed']);
            $say('identity', $row);
        }
        foreach (contacts($book) as $row) {
            $say('contact', $row['name'], $book->get_col_values('email', $row, true));
        }
        foreach ($book->list_groups() as $group) {
            $book->set_group($group['ID']);
            $say('group', $group['name'], array_column(contacts($book), 'name'));
        }
    }
    // Foreign keys rule out orphans, as long as they are all there.
    foreach ([
        "select 'constraint', conname, convalidated from pg_constraint where contype = 'f'",
        "select 'column', table_name, column_name, data_type, character_maximum_length
            from information_schema.columns
            where table_schema = 'public' and table_name !~ '^undo_'",
        "select username, 'stored', name, email, del from contacts join users using (user_id)",
        "select 'BROKEN duplicate', email from contacts where del = 0
            group by user_id, email having count(*) > 1",
        "select 'BROKEN duplicate', min(email) from identities where del = 0 and standard = 1
            group by user_id having count(*) > 1",
        "select username, 'response', name, data from responses join users using (user_id)",
    ] as $query) {
        $result = $db->query($query);
        while ($row = $db->fetch_array($result)) {
            echo implode(' ', $row), "\n";
        }
    }
}

foreach (explode(';', $argv[1]) as $step) {
    $words = preg_split('/\s+/', $step, -1, PREG_SPLIT_NO_EMPTY);
    if ($words) {
        ('step_' . array_shift($words))(...$words);
    }
    if ($db->is_error()) {
        exit(1);
    }
}
