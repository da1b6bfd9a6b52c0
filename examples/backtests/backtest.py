#!/usr/bin/python3
"""Runs a backtest for each line `NAME HOURS SOURCE URL` of its input, each on a branch of its own.

Arguments: WORKERS SYMBOLS PORT, which is main's. It works in the directory of run.sh.
"""
import json
import logging
import statistics
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import psycopg

from prices import Prices

THREADS = 8  # of each worker
WORKERS, SYMBOLS = int(sys.argv[1]), int(sys.argv[2])
MAIN = f"port={sys.argv[3]} user=postgres"


def trades(cents, hours):
    """Hold one share while the price is higher than `hours` ago. Yields the gain of each sale."""
    paid = None
    for earlier, now in zip(cents, cents[hours:]):
        if paid is None and now > earlier:
            paid = now
        elif paid is not None and now < earlier:
            yield now - paid
            paid = None


def work(branch_server, hours, source, symbols):
    """One worker's share of a run."""
    prices = Prices(*source, "prices.duckdb")
    with ThreadPoolExecutor(THREADS) as threads, psycopg.connect(branch_server) as conn:
        with conn.cursor().copy("copy trades from stdin") as table:
            for symbol, cents in zip(symbols, threads.map(prices.of, symbols)):
                for gain in trades(cents, hours):
                    table.write_row((symbol, gain))
    prices.close()
    return prices.reads


def pagefs(*words):
    return subprocess.check_output(["pagefs", *words], stdin=subprocess.DEVNULL)


def run_servers():
    """By the name of their branch."""
    return {
        s["branch"]: f"port={s['port']} user=postgres"
        for s in json.loads(pagefs("pg", "list", "--json"))["servers"]
        if s["branch"].startswith("run-")
    }


def merge(branch, server):
    """Branches of a database are merged as rows, not as files. This can be repeated."""
    with psycopg.connect(MAIN) as head, psycopg.connect(server) as conn:
        rows = conn.execute("select symbol, count(*), sum(gain) from trades group by symbol")
        head.cursor().executemany(
            "insert into results values (%s, %s, %s, %s) on conflict do nothing",
            [(branch, *row) for row in rows],
        )
    pagefs("pg", "stop", branch, "--mode", "immediate")
    pagefs("branch", "delete", branch)


def run(workers, branch, hours, source):
    began = time.time()
    pagefs("branch", "create", branch, "--from", "main")
    pagefs("pg", "start", branch)
    ready, servers = time.time(), run_servers()
    shares = [
        worker.submit(work, servers[branch], hours, source, range(n, SYMBOLS, WORKERS))
        for n, worker in enumerate(workers)
    ]
    reads = [read for share in shares for read in share.result()]
    words = [f"{branch}: branch and server {ready - began:.2f} s, work {time.time() - ready:.2f} s"]
    for name in sorted({read[1] for read in reads}):
        times = [ms for _, where, ms in reads if where == name]
        words.append(f"{len(times)} reads from {name}, median {statistics.median(times):.0f} ms")
    try:
        for name, server in servers.items():
            merge(name, server)
    except psycopg.OperationalError:
        words.append("not merged yet")
    print("; ".join(words), flush=True)
    return reads


def main():
    logging.getLogger("psycopg.pool").setLevel(logging.ERROR)
    workers = [ProcessPoolExecutor(1) for _ in range(WORKERS)]
    began = time.time()
    with open("reads.tsv", "w", encoding="ascii") as log:
        for name, hours, *source in map(str.split, sys.stdin):
            for at, where, ms in run(workers, f"run-{name}", int(hours), source):
                print(f"{at - began:.3f}\t{where}\t{ms:.2f}", file=log, flush=True)
    for worker in workers:
        worker.shutdown()


if __name__ == "__main__":
    main()
