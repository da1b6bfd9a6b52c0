<?php
// count.php URL: as count.py, with PDO, which takes a URL only in parts.
$url = array_map('rawurldecode', parse_url($argv[1]));
$name = substr($url['path'], 1);
$db = new PDO("pgsql:host=$url[host];port=$url[port];dbname=$name", $url['user'], $url['pass']);
$count = $db->prepare('select count(*) from orders');
$count->execute();
echo $count->fetchColumn(), "\n";
system('git switch -q -');
$count->execute();
echo $count->fetchColumn(), "\n";
