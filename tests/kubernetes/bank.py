"""bank.py CONNINFO CLIENT FILE: moves money for ever, and connects again after errors.

FILE gets a line for each commit that was acknowledged: the transfer's name, the time, and the
server's address. The client waits for an answer as long as the server's machine is there.
"""
import itertools
import random
import sys
import time

import psycopg

ACCOUNTS = 2000
PAUSE_S = 0.02
TIMEOUTS = dict(connect_timeout=2, keepalives_idle=1, keepalives_interval=1, tcp_user_timeout=5000)
TRANSFER = """
    update account set money = money - {money} where id = {a};
    update account set money = money + {money} where id = {b};
    insert into moved values ('{name}')"""


def main(conninfo, client, path):
    numbers = itertools.count()
    with open(path, "a", buffering=1) as acked:
        while True:
            try:
                with psycopg.connect(conninfo, autocommit=True, **TIMEOUTS) as conn:
                    for n in numbers:
                        a, b = sorted(random.sample(range(1, ACCOUNTS + 1), 2))
                        name = f"{client}-{n}"
                        conn.execute(TRANSFER.format(money=random.randint(-99, 99), a=a, b=b,
                                                     name=name))
                        print(name, time.time(), conn.info.hostaddr, file=acked)
                        time.sleep(PAUSE_S)
            except psycopg.Error as error:
                print(time.time(), str(error).partition("\n")[0], flush=True)
                time.sleep(5 * PAUSE_S)


main(*sys.argv[1:])
