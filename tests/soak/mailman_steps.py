"""Mailman 3 for undo_apps.t. It is slow to start, so one process serves all databases.

Each line of input is "DATABASE step; step…", and each step is committed. The answer ends with
"done" or "failed". No runner is started, so no mail leaves the queue.
"""
import datetime
import email
import importlib
import os
import site
import sys
import traceback

site.addsitedir(os.environ["APPS"] + "/usr/lib/python3/dist-packages")

from mailman.app.lifecycle import create_list, remove_list
from mailman.config import config
from mailman.core.initialize import initialize
from mailman.interfaces.bans import IBanManager
from mailman.interfaces.bounce import IBounceProcessor
from mailman.interfaces.domain import IDomainManager
from mailman.interfaces.listmanager import IListManager
from mailman.interfaces.member import DeliveryMode
from mailman.interfaces.usermanager import IUserManager
from sqlalchemy import create_engine, pool, text
from zope.component import getUtility

HOME = sys.argv[1]
os.makedirs(HOME)
with open(HOME + "/mailman.cfg", "w") as file:
    file.write(f"""[mailman]
layout: here
[paths.here]
var_dir: {HOME}
[database]
class: mailman.database.postgresql.PostgreSQLDatabase
url: postgresql:///mailman
[mta]
incoming: mailman.mta.null.NullMTA
""")
initialize(HOME + "/mailman.cfg")
lists = getUtility(IListManager)
users = getUtility(IUserManager)
engines = {}


def address(who):
    return f"{who}@example.net"


def mlist(name):
    return lists.get(f"{name}@example.org")


def member(name, who):
    return mlist(name).members.get_member(address(who))


def command(name, *arguments):
    module = importlib.import_module(f"mailman.commands.cli_{name}")
    getattr(module, name).main(list(arguments), standalone_mode=False)


def with_file(name, list_name, people):
    with open(HOME + "/people", "w") as file:
        file.writelines(f"{who.title()} <{address(who)}>\n" for who in people)
    command(name, "-W", HOME + "/people", f"{list_name}@example.org")


class Steps:
    def domain():
        getUtility(IDomainManager).add("example.org")

    def create(name, owner):
        create_list(f"{name}@example.org", [address(owner)]).description = f"All about {name}"

    def remove(name):
        remove_list(mlist(name))

    def join(name, *people):
        with_file("addmembers", name, people)

    def sync(name, *people):
        with_file("syncmembers", name, people)

    def leave(name, who):
        command("delmembers", "-G", "-l", f"{name}@example.org", "-m", address(who))

    def digest(name, who):
        member(name, who).preferences.delivery_mode = DeliveryMode.mime_digests

    def rename(who, name):
        users.get_address(address(who)).display_name = name

    def ban(name, who):
        IBanManager(mlist(name)).ban(address(who))

    def bounce(name, who, days_ago):
        processor = getUtility(IBounceProcessor)
        message = email.message_from_string(f"Message-ID: <{name}.{who}.{days_ago}@x>\n\n")
        event = processor.register(mlist(name), address(who), message)
        event.timestamp -= datetime.timedelta(days=int(days_ago))
        processor.process_event(event)

    def show():
        for each in lists:
            print("list", each.list_id, each.description, [b.email for b in IBanManager(each).bans])
        for m in users.members:
            print("member", m.list_id, m.address.email, m.role.name, m.delivery_mode.name,
                  m.delivery_status.name, m.moderation_action, "bounces", m.bounce_score)
        for a in users.addresses:
            print("address", a.email, a.display_name, bool(a.verified_on), bool(a.user))
        for user in users.users:
            print("user", sorted(a.email for a in user.addresses), user.display_name)
        for row in config.db.store.execute(text("""
                select 'orphan', list_id from (select list_id from member
                    union all select list_id from ban) r
                where list_id not in (select list_id from mailinglist)
                union all select 'duplicate', list_id || ' ' || email
                from member join address a on a.id = address_id
                group by list_id, email, role having count(*) > 1""")):
            print("BROKEN", *row)


for line in sys.stdin:
    database, steps = line.split(maxsplit=1)
    if database not in engines:
        engines[database] = create_engine(
            f"postgresql:///{database}", poolclass=pool.NullPool, future=True)
    config.db.sessionmaker.remove()
    config.db.engine.dispose()
    config.db.sessionmaker.configure(bind=engines[database])
    try:
        for step in filter(None, map(str.split, steps.split(";"))):
            getattr(Steps, step[0])(*step[1:])
            config.db.commit()
        print("done", flush=True)
    except Exception:
        traceback.print_exc()
        config.db.abort()
        print("failed", flush=True)
