"""Reads the output of pg_waldump.

    records.py sample SEED N         the LSNs of N random records, each type being as likely
    records.py missing MAJOR FILE…   the types that fs/postgres/redo/record_kinds.c calls lazy, and none has
"""
import collections
import fileinput
import random
import re
import sys

LAZY = {
    "XLOG": "FPI FPI_FOR_HINT",
    "Heap": "INSERT INSERT+INIT DELETE UPDATE UPDATE+INIT HOT_UPDATE HEAP_CONFIRM LOCK INPLACE",
    "Heap2": "MULTI_INSERT MULTI_INSERT+INIT LOCK_UPDATED",
    "Btree": "INSERT_LEAF INSERT_UPPER INSERT_META SPLIT_L SPLIT_R INSERT_POST DEDUP DELETE "
    "UNLINK_PAGE UNLINK_PAGE_META NEWROOT MARK_PAGE_HALFDEAD VACUUM META_CLEANUP",
    "Hash": "INIT_META_PAGE INIT_BITMAP_PAGE INSERT ADD_OVFL_PAGE SPLIT_ALLOCATE_PAGE SPLIT_PAGE "
    "SPLIT_COMPLETE MOVE_PAGE_CONTENTS SQUEEZE_PAGE DELETE SPLIT_CLEANUP UPDATE_META_PAGE "
    "VACUUM_ONE_PAGE",
    "Gin": "CREATE_PTREE INSERT SPLIT VACUUM_PAGE DELETE_PAGE UPDATE_META_PAGE INSERT_LISTPAGE "
    "DELETE_LISTPAGE VACUUM_DATA_LEAF_PAGE",
    "Gist": "PAGE_UPDATE DELETE PAGE_SPLIT PAGE_DELETE",
    "Sequence": "LOG",
    "SPGist": "ADD_LEAF MOVE_LEAFS ADD_NODE SPLIT_TUPLE PICKSPLIT VACUUM_LEAF VACUUM_ROOT "
    "VACUUM_REDIRECT",
    "BRIN": "CREATE_INDEX INSERT INSERT+INIT UPDATE UPDATE+INIT SAMEPAGE_UPDATE REVMAP_EXTEND "
    "DESUMMARIZE",
    "Generic": "Generic",
    "Storage": "TRUNCATE",
}
PRUNING_BEFORE_17 = " PRUNE VACUUM FREEZE_PAGE"
PRUNING = " PRUNE_ON_ACCESS PRUNE_VACUUM_SCAN PRUNE_VACUUM_CLEANUP"
# +VM stands for a record that sets bits in the visibility map.
SETTING_MAP_BEFORE_19 = " VISIBLE"
SETTING_MAP = " PRUNE_ON_ACCESS+VM PRUNE_VACUUM_SCAN+VM PRUNE_VACUUM_CLEANUP+VM MULTI_INSERT+INIT+VM"
FIRST_PAGE_RECORDS = 340  # a WAL that ends on its checkpoint's page isn't recovered lazily


def lsns_by_type(lines):
    found = collections.defaultdict(list)
    for line in lines:
        record = re.match(r"rmgr: (\w+) .*?lsn: (\S+), .*?desc: ([\w+]+)", line)
        if record:
            found[record[1], record[3] + ("+VM" if "vm_flags" in line else "")].append(record[2])
    return found


if sys.argv[1] == "sample":
    random.seed(sys.argv[2])
    records = [line for line in sys.stdin if "RUNNING_XACTS" not in line][FIRST_PAGE_RECORDS:]
    # Recovery is plain while a transaction is prepared.
    ends = [i for i, line in enumerate(records) if re.search("desc: (COMMIT_)?PREPARE", line)]
    del records[ends[0] : ends[1] + 1]
    types = list(lsns_by_type(records).values())
    for _ in range(int(sys.argv[3])):
        print(random.choice(random.choice(types)))
else:
    major = int(sys.argv[2])
    LAZY["Heap2"] += PRUNING if major >= 17 else PRUNING_BEFORE_17
    LAZY["Heap2"] += SETTING_MAP if major >= 19 else SETTING_MAP_BEFORE_19
    if major >= 19:  # not lazy, but the skeleton must carry it
        LAZY["XLOG"] += " LOGICAL_DECODING_STATUS_CHANGE"
    seen = lsns_by_type(fileinput.input(sys.argv[3:]))
    for manager, kinds in LAZY.items():
        for kind in kinds.split():
            if (manager, kind) not in seen:
                print(manager, kind)
