<?php
// php mediawiki.php plant | use: fill a wiki with personal data, or work with its masked copy.
use MediaWiki\MediaWikiServices;

require_once getenv('MW_INSTALL_PATH') . '/maintenance/Maintenance.php';

class MaskTest extends Maintenance {
    private function api(User $user, array $request): array {
        $context = RequestContext::getMain();
        $context->setUser($user);
        if (isset($request['token'])) {
            $request['token'] = $user->getEditToken('', $context->getRequest());
        }
        $call = new DerivativeContext($context);
        $call->setRequest(new DerivativeRequest($context->getRequest(), $request, true));
        $api = new ApiMain($call, true);
        $api->execute();
        DeferredUpdates::doUpdates();
        return $api->getResult()->getResultData(null, ['Strip' => 'all']);
    }

    private function change(User $user, string $action, array $request): void {
        $this->api($user, ['action' => $action, 'token' => ''] + $request);
    }

    private function plant(): void {
        $admin = User::newFromId(1);
        $options = MediaWikiServices::getInstance()->getUserOptionsManager();
        for ($n = 0; $n < 24; $n++) {
            $mail = "planted$n@mail.example";
            $user = User::createNew("Planted$n", ['email' => $mail, 'real_name' => 'Al Planted']);
            $options->setOption($user, 'nickname', 'planted');
            $options->saveOptions($user);
            $this->change($user, 'edit', ['title' => "Planted case $n", 'summary' => 'planted',
                'text' => "$mail [[User:Planted$n]] {{Planted}} [[Category:Planted]] " .
                    "https://planted.example/$n {{DEFAULTSORT:planted}}"]);
            $this->change($user, 'edit', ['title' => 'Planted case 0', 'appendtext' => " ~~~~"]);
        }
        $about = ['reason' => 'Planted reason'];
        $this->change($admin, 'move', ['from' => 'Planted case 1', 'to' => 'Planted 1'] + $about);
        $this->change($admin, 'delete', ['title' => 'Planted case 2'] + $about);
        $this->change($admin, 'block', ['user' => 'Planted3'] + $about);
        $this->change($admin, 'protect',
            ['title' => 'Planted case 4', 'protections' => 'edit=sysop'] + $about);
    }

    private function work(): void {
        $admin = User::newFromId(1);
        $list = ['action' => 'query', 'list' => 'allpages|recentchanges|logevents|allusers|blocks'];
        $pages = $this->api($admin, $list + ['aplimit' => 99])['query']['allpages'];
        foreach ($pages as $page) {
            $this->api($admin, ['action' => 'parse', 'page' => $page['title']]);
            $this->api($admin, ['action' => 'query', 'prop' => 'revisions', 'rvlimit' => 99,
                'titles' => $page['title'], 'rvprop' => 'user|comment|content', 'rvslots' => '*']);
        }
        $this->change($admin, 'edit', ['title' => $pages[0]['title'], 'appendtext' => 'More']);
        $this->change($admin, 'delete', ['title' => $pages[1]['title']]);
        foreach (['RecentChanges', 'Log', 'ListUsers', 'BlockList', 'Preferences'] as $name) {
            $title = SpecialPage::getTitleFor($name);
            RequestContext::getMain()->setTitle($title);
            MediaWikiServices::getInstance()->getSpecialPageFactory()
                ->executePath($title, RequestContext::getMain());
        }
        $this->output('an administrator reads ' . count($pages) . " pages, edits and deletes\n");
    }

    public function __construct() {
        parent::__construct();
        $this->addArg('step', 'plant or use');
    }

    public function execute() {
        $this->getArg(0) == 'plant' ? $this->plant() : $this->work();
    }
}

$maintClass = MaskTest::class;
require_once RUN_MAINTENANCE_IF_MAIN;
