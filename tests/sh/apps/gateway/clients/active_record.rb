# active_record.rb DIR: migrate DATABASE_URL, load its schema's dump into a test database as Rails
# does, and load the fixtures in DIR there, a child before its parent.
require "active_record"
require "active_record/fixtures"
require_relative "../../../../../examples/rails/fixtures_without_superuser"

base = ActiveRecord::Base
tasks = ActiveRecord::Tasks::DatabaseTasks
base.establish_connection(ENV.fetch("DATABASE_URL"))
ActiveRecord::Schema.define do
  create_table(:orders) { |t| t.references :person, foreign_key: true }
end

config = base.connection_db_config.configuration_hash
test = config.merge(database: "shop_test")
tasks.structure_dump(config, "#{ARGV[0]}/structure.sql")
tasks.create(test)
tasks.structure_load(test, "#{ARGV[0]}/structure.sql")
base.establish_connection(test)
ActiveRecord::FixtureSet.create_fixtures(ARGV[0], %w[orders people])
puts base.connection.select_value("select mail from orders join people p on p.id = person_id")
