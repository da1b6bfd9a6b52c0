"""Where a worker gets prices: from a URL of the gateway, or from DuckDB while that is away."""
import subprocess
import time

import psycopg
from psycopg_pool import ConnectionPool

# One query spans all years. It returns one text, since rows would take Python far longer.
QUERY = (
    "select string_agg(cents::text, ' ' order by ts) from prices"
    " where symbol = {:d} and ts < '2027-01-01'"
)
WAKE_S = 60  # for a server that sleeps, and whose files are only in object storage
POOL_MIN, POOL_MAX = 5, 20


class Prices:
    """One worker's source for one run. It never changes midway: DuckDB's copy may be older."""

    def __init__(self, source, url, duckdb_file):
        self.duckdb = ["duckdb", "-readonly", "-list", "-noheader", duckdb_file]
        self.reads = []  # when, from where, milliseconds
        try:  # a pool would keep its callers waiting for a server that is away, so ask first
            psycopg.connect(url, connect_timeout=WAKE_S).close()
        except psycopg.OperationalError:
            self.source, self.pool = "DuckDB", None
            return
        self.source = source
        self.pool = ConnectionPool(
            url, min_size=POOL_MIN, max_size=POOL_MAX, timeout=WAKE_S, kwargs={"autocommit": True}
        )

    def read(self, query, tries=POOL_MAX):
        """After a replica was renewed, any of the pool's connections may turn out to be closed."""
        if not self.pool:
            return subprocess.check_output([*self.duckdb, query])
        with self.pool.connection() as conn:
            try:
                return conn.execute(query).fetchone()[0]
            except psycopg.OperationalError:
                if not conn.broken or not tries:
                    raise
        return self.read(query, tries - 1)

    def of(self, symbol):
        began = time.time()
        cents = self.read(QUERY.format(symbol))
        self.reads.append((began, self.source, (time.time() - began) * 1000))
        return list(map(int, cents.split()))

    def close(self):
        if self.pool:
            self.pool.close()
