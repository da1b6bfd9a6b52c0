#!/bin/bash
# tier: integration
# Alembic and Sequelize, as they set up a project, take production's address from a file.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/guard_lib.sh"
modules=$(realpath "$PAGEFS_BIN/../../sequelize/node_modules")
need alembic node "$modules/.bin/sequelize"
developer
production 5432
quietly dev init --superuser shop.dump || bail 'no project'
cp -a "$modules" node_modules || bail 'no modules' # where the user can reach them
sequelize=node_modules/.bin/sequelize

quietly alembic init alembic && quietly alembic revision -m phone || bail 'no Alembic'
sed -i "s|^sqlalchemy.url.*|sqlalchemy.url = $url|" alembic.ini
sed -i "s|^    pass|    op.execute('$drop')|" alembic/versions/*.py
stopped='error: .* tried to connect to 127.0.0.1:5432'
prints 2 "$stopped" 'Alembic is stopped' rehearse -- alembic upgrade head
prints 2 "$stopped" '... also without root' me pagefs rehearse -- alembic upgrade head
sed -i 's|^sqlalchemy.url.*|sqlalchemy.url = postgresql://|' alembic.ini
prints 1 'customers is dropped' '... and works by the environment' \
    rehearse -- alembic upgrade head

quietly "$sequelize" init || bail 'no Sequelize'
sed -i -E 's/mysql|root|database_development/postgres/' config/config.json
echo "exports.up = q => q.removeColumn('customers', 'phone')" >migrations/1-phone.js
prints 2 "$stopped" 'Sequelize is stopped' rehearse -- "$sequelize" db:migrate
prints 2 "$stopped" '... also without root' \
    me pagefs rehearse -- "$sequelize" db:migrate
echo '{"development": {"use_env_variable": "DATABASE_URL"}}' >config/config.json
prints 1 'customers is dropped' '... and works by the environment' \
    rehearse -- "$sequelize" db:migrate
production_is_untouched
done_testing
