"""python3 -m forum SEED COUNT: enacts the first incidents, and prints how each has ended:

    right NAME N    N commands have repaired it, each but the first as a refusal spelled it out
    refused NAME    no command did
    wrong NAME
"""

import collections
import re
import shlex
import subprocess
import sys
import tempfile

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="test",
    INSTALLED_APPS=[f"django.contrib.{a}" for a in ("contenttypes", "auth", "admin")] + ["forum"],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"}},
    DEFAULT_AUTO_FIELD="django.db.models.AutoField",
)
django.setup()

from forum import incidents, requests
from forum.site import Site, create, query, state, use


def prepare(seed):
    create("seed", "template1")
    use("seed")
    site = Site(seed)
    site.install()
    for action in requests.USUAL * 5:
        action(site.request())
    query("update forum_topic set bounty = bounty + 0.25")


def run_beside_readers(site, command):
    """Each view of a topic writes its row."""
    with tempfile.TemporaryFile("w+") as said:
        process = subprocess.Popen(["bash", "-c", command], stdout=said, stderr=said)
        while process.returncode is None:
            try:
                process.wait(0.2)
            except subprocess.TimeoutExpired:
                title = site.random.choice(site.titles)
                for database in "spared", "real":
                    use(database)
                    views = django.db.models.F("views") + 1
                    site.Topic.objects.filter(title=title).update(views=views)
        said.seek(0)
        return process.returncode, said.read()


def advice(said):
    """The command that a refusal spells out, with the answers of someone who knows the
    application, and who keeps all later work."""
    line = re.search(r"^(?:    |Add yours to: )(pagefs undo .*)", said, re.M)
    answers = [
        f" --counter {name}" if name in requests.COUNTERS else f" --absolute {name}"
        for name in re.findall(r"^  --counter (\S+) or", said, re.M)
    ]
    answers += re.findall(r"^ ( --.*): (?:restores everything else|says that no)", said, re.M)
    return line and line[1] + "".join(answers)


def differences():
    real, spared = (collections.Counter(state(name)) for name in ("real", "spared"))
    use("real")
    return [f"+ {line}" for line in real - spared] + [f"- {line}" for line in spared - real]


def enact(incident, seed):
    for database in "real", "spared":
        create(database, "seed")
    use("real")
    query("checkpoint")
    site = Site(f"{seed} {incident.__name__}")
    incident(site)
    site.work()
    if not site.set_aside:
        site.serve(requests.remove_topic)
    site.work()
    site.titles = sorted(site.Topic.objects.values_list("title", flat=True))

    command = "pagefs undo --apply " + shlex.join(site.choice)
    for commands in range(1, 5):
        print("$", command, file=sys.stderr)
        code, said = run_beside_readers(site, command)
        if code == 0:
            break
        command = advice(said)
        if not command or commands == 4:
            print(said, file=sys.stderr)
            return f"refused {incident.__name__}"

    faults = differences()
    if site.set_aside:
        side_table = re.search(r"go to the table (\S+)", said)[1]
        assert site.set_aside in str(query(f"table {side_table}"))
    if not faults:
        Site(seed).work()  # with the earlier deployment
        faults = differences()
    if faults:
        print(said, *(re.sub(r"(\w{20})\w+", r"\1", f) for f in faults), sep="\n", file=sys.stderr)
        return f"wrong {incident.__name__}"
    return f"right {incident.__name__} {commands}"


prepare(sys.argv[1])
for chosen in incidents.ALL[: int(sys.argv[2])]:
    print(enact(chosen, sys.argv[1]), flush=True)
