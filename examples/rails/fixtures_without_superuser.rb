# Require this file in test/test_helper.rb. It needs Postgres 15 or later.
#
# Rails loads fixtures with ALTER TABLE ... DISABLE TRIGGER ALL, which only a superuser may run on a
# table with foreign keys. The role of a pagefs database may set session_replication_role instead.
require "active_record/connection_adapters/postgresql_adapter"

module FixturesWithoutSuperuser
  def disable_referential_integrity
    before = select_value("SHOW session_replication_role")
    execute("SET session_replication_role = replica")
    yield
  ensure
    # In a transaction that has failed, the rollback does this.
    if before && raw_connection.transaction_status != PG::PQTRANS_INERROR
      execute("SET session_replication_role = #{quote(before)}")
    end
  end
end

ActiveRecord::ConnectionAdapters::PostgreSQLAdapter.prepend(FixturesWithoutSuperuser)
