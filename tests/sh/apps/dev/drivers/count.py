"""count.py DRIVER URL: count the orders, switch to the previous git branch, and count again."""
import asyncio
import subprocess
import sys
from importlib import import_module

name, url = sys.argv[1:]
driver = import_module(name)
SQL = "select count(*) from orders"

if name == "asyncpg":
    run = asyncio.new_event_loop().run_until_complete
    connection = run(driver.connect(url))
elif name == "sqlalchemy":
    engine = driver.create_engine(url)
else:
    connection = driver.connect(url)


def count():
    if name == "asyncpg":
        return run(connection.fetchval(SQL))
    if name == "sqlalchemy":
        with engine.begin() as pooled:
            return pooled.scalar(driver.text(SQL))
    cursor = connection.cursor()
    cursor.execute(SQL)
    connection.commit()
    return cursor.fetchone()[0]


print(count())
subprocess.run(["git", "switch", "-q", "-"], check=True)
print(count())
