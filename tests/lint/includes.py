#!/usr/bin/env python3
"""Check that includes follow the floors of ARCHITECTURE.md. Embedded files count as includes.

A file belongs to the innermost module whose folder contains it. Other subfolders only group files.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
MAY_INCLUDE: dict[str, set[str]] = {}


def module(name: str, below: str = "") -> None:
    """The module may include those named in `below`, and whatever they may include."""
    MAY_INCLUDE[name] = {name}.union(*(MAY_INCLUDE[other] for other in below.split()))


module("base")
module("wal", "base")
module("net", "base")
module("consensus", "wal")
module("consensus/link", "consensus net")
module("consensus/client", "consensus/link")
module("consensus/safekeeper", "consensus/client")
module("objstore", "net")

# The core of the filesystem doesn't use the network itself.
MAY_INCLUDE["fs/store"] = {"fs/store", "base", "wal", "objstore"}
MAY_INCLUDE["fs/tree"] = {"fs/tree", "base", "wal", "fs/store"}
module("fs/volume", "fs/store fs/tree consensus")
MAY_INCLUDE["fs/postgres"] = MAY_INCLUDE["fs/tree"] | {"fs/postgres", "fs/volume"}
module("fs/postgres/redo", "fs/postgres")
# Objects and the pageserver's protocol deal with keys and versions, and know nothing about files.
module("fs/layout", "fs/volume consensus/client")
MAY_INCLUDE["fs/layout"] -= {"fs/tree", "consensus/link"}
module("fs/serve", "fs/volume consensus/client")
MAY_INCLUDE["fs/serve"] -= {"fs/tree"}
module("fs/publish", "fs/layout")
module("fs/registry", "fs/layout")
module("fs/repair", "fs/registry")
module("fs/remote", "fs/repair fs/publish")
module("fs/backup", "fs/remote")
module("fs/node", "fs/backup fs/serve fs/postgres/redo")
module("fs/api", "fs/node")
module("fs/mount", "fs/api")
module("fs/client", "fs/mount")

module("pg/wire", "net")  # only the protocol: it knows neither volumes nor libpq
module("pg/cluster", "pg/wire fs/client")
module("pg/sandbox", "pg/cluster")
module("pg/sql", "pg/cluster")
module("pg/config", "pg/sql")
module("pg/process", "pg/config pg/sandbox")
module("pg/scratch", "pg/process")
module("pg/roles", "pg/process")
module("pg/policy", "pg/scratch")
module("pg/replica", "pg/policy")
module("pg/instance", "pg/replica")
module("pg/copy", "pg/instance")
module("pg/wake", "pg/copy")
module("pg/import", "pg/copy")
module("pg/logical", "pg/import")
module("pg/history", "pg/logical")

module("apps/cli", "pg/roles pg/wake pg/history")
for app in TOP.glob("apps/*/"):
    module(f"apps/{app.name}", "apps/cli")
module("tools", " ".join(MAY_INCLUDE))

# All includes between apps: the app, and the files of other apps that it uses.
BETWEEN_APPS: dict[str, list[str]] = {
    "dev": ["servers/cmd_pg.h",  # dev init imports a dump
            "upgrade/conversion.h",  # dev upgrade
            "mask/mask_extensions.sql"],
    "gateway": ["rehearse/commands/rehearsal_command.h",  # db rehearse
                "mask/mask.h"],
    "servers": ["follow/follow.h",
                "ha/promotion.h"],  # pg promote
    "upgrade": ["ha/maintenance.h", "ha/renewal_permit.h", "ha/standby_hosts.h",
                "mistakes/commands/cmd_pg_log.h"],
    "follow": ["undo/undo.h"],
    "mask": ["undo/data_model.sql"],
    "undo": ["mistakes/commands/cmd_pg_log.h"],
}

# Libraries that not every program may link, and the one module that uses each.
LIBRARIES = {"fuse": "fs/mount", "libpq": "pg/sql", "curses": "tools", "curl": "net",
             "gnutls": "net", "nghttp2": "net"}

INCLUDE = re.compile(r'(?:^\s*#\s*include\s*|PFS_EMBED\w*\(\w+,\s*)(["<])([^">]+)', re.M)


def module_of(file: str) -> str:
    """The folders in migrate/ are named after the modules that they belong to."""
    folders = Path(file.removeprefix("migrate/")).parents
    return next((str(folder) for folder in folders if str(folder) in MAY_INCLUDE), "")


def list_faults() -> Iterator[str]:
    listed = {(f"apps/{app}", f"apps/{file}") for app in BETWEEN_APPS for file in BETWEEN_APPS[app]}
    used = set()
    floors = {name.split("/")[0] for name in MAY_INCLUDE} | {"migrate"}
    for path in sorted(path for floor in floors for path in (TOP / floor).rglob("*.[ch]")):
        file = str(path.relative_to(TOP))
        own = module_of(file)
        if not own:
            yield f"{file}: its folder is no module; add it to tests/lint/includes.py"
            continue
        for bracket, name in INCLUDE.findall(path.read_text()):
            used.add((own, name))
            if bracket == "<":
                yield from (f"{file}: only {user} may use {library}"
                            for library, user in LIBRARIES.items()
                            if name.startswith(library) and own != user)
            elif not (TOP / name).is_file():
                yield f'{file}: "{name}" is not a path from the root of the repository'
            elif module_of(name) not in MAY_INCLUDE[own] and (own, name) not in listed:
                yield f"{file}: {own} may not include {name}"
    for user, name in sorted(listed - used):
        yield f"{user} no longer includes {name}; remove it from BETWEEN_APPS"


if __name__ == "__main__":
    if faults := list(list_faults()):
        sys.exit("\n".join(faults))
    print("include order: right")
