"""Runs MLflow's Alembic migrations one at a time, on the database in DATABASE_URL.

    histories_mlflow.py list       print the migrations, oldest first
    histories_mlflow.py init       create the schema that precedes them
    histories_mlflow.py next       apply the next one
"""
import os
import sys
from pathlib import Path

from alembic import command
from alembic.script import ScriptDirectory
from mlflow.store.db.utils import _get_alembic_config
from mlflow.store.tracking.dbmodels.initial_models import Base
from sqlalchemy import create_engine


def main(action: str) -> None:
    url = os.environ.get("DATABASE_URL", "")
    config = _get_alembic_config(url)
    if action == "list":
        for script in reversed(list(ScriptDirectory.from_config(config).walk_revisions())):
            print(Path(script.path).stem)
    elif action == "init":
        Base.metadata.create_all(create_engine(url))
    elif action == "next":
        command.upgrade(config, "+1")
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1])
