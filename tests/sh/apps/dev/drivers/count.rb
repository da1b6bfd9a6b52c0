# count.rb URL: as count.py, with Active Record.
require 'active_record'

ActiveRecord::Base.establish_connection(ARGV[0])
class Order < ActiveRecord::Base; end
puts Order.where(id: 1..9).count
system('git switch -q -', exception: true)
puts Order.where(id: 1..9).count
